// Reads and writes objects of an S3-compatible store. Calls block: use one client per thread.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

#include "detector/base/result.hpp"
#include "membership/addons/failover/store/http_client.hpp"
#include "membership/addons/failover/store/store_address.hpp"

namespace memberd::failover {

struct S3Access {
    std::string endpoint;
    std::string region;
    std::string key_id;
    std::string secret;
    std::string session_token;  // of temporary credentials; else empty
    std::string authority;      // file with the certificates to trust; empty: the system's
    std::string proxy;          // empty: none
};

// Completes `address` from its credentials file, or else from the environment. A proxy in
// the credentials file overrides that of the environment.
Result<S3Access> find_access(const S3Address& address);

// Writes only if the object has this ETag. Empty `etag`: only if the object doesn't exist.
inline ObjectRequest put_if(const std::string& name,
                            const std::string& text,
                            const std::string& etag) {
    return {"PUT", name, text, etag.empty() ? "If-None-Match: *" : "If-Match: " + etag};
}

// Classifies the replies that Amazon documents for GET, PUT and DELETE of an object, and their
// equivalents in other S3-compatible stores. A proxy's own reply says nothing about the object.
enum class S3Meaning : std::uint8_t {
    Done,
    Missing,   // there is no such object, but the bucket exists
    Outdated,  // the condition of a write doesn't hold, or another write was faster
    Busy,      // the request was throttled and had no effect: retry more slowly
    Failed,    // a write may have happened or not
    Refused,   // an operator must change something
};

struct S3Answer {
    int status = 0;         // of HTTP
    const char* code = "";  // in the answer's XML; empty: any, or none
    S3Meaning meaning = S3Meaning::Refused;
    const char* words = "";  // for the user; empty: those of the storage
    bool is_other_region = false;
};

// The first row that fits counts.
std::span<const S3Answer> storage_answers();

// `text` is the body of the answer.
const S3Answer& answer_of(int status, const std::string& text);

// The text of an element of XML that contains no others. Empty if there is none.
std::string xml_element(const std::string& text, const std::string& name);

struct ObjectReply {
    int status = 0;                       // of HTTP; 0: no answer
    std::string etag;                     // of the object, as it is now
    std::string text;                     // of the object
    std::string problem;                  // why there is no answer, or why the storage refuses
    std::chrono::seconds clock_error{0};  // of this machine; above 0 if it is fast

    bool may_ask_again = false;  // nothing has happened, because the storage is busy
    std::string region{};        // where the bucket is, if the storage names it

    [[nodiscard]] bool is_done() const { return status >= 200 && status < 300; }

    // There is no such object. The bucket exists.
    [[nodiscard]] bool is_missing() const { return status == 404 && problem.empty(); }

    // The condition of a write doesn't hold. 409: another write was faster.
    [[nodiscard]] bool is_outdated() const {
        return status == 412 || status == 409 || is_missing();
    }

    // A repeat would fail too, as without permission or over a quota. 507: the storage is full.
    [[nodiscard]] bool is_refused() const {
        return (status / 100 == 4 || status == 507) && !is_outdated() && !may_ask_again;
    }
};

class S3Client {
  public:
    // If the endpoint has several IP addresses, `server` selects the one that is tried first.
    explicit S3Client(S3Address address, std::size_t server = 0);

    ObjectReply ask(const ObjectRequest& request, std::chrono::milliseconds limit);
    // As ask(), but without retries if the object store throttles the request.
    ObjectReply ask_once(const ObjectRequest& request, std::chrono::milliseconds limit);

    // Aborts the request in flight, and fails all later ones. Any thread may call this.
    void stop() { http_.stop(); }

  private:
    Status find_addresses(HttpExchange& exchange, const std::string& endpoint);

    const S3Address address_;
    const std::size_t server_;
    NameCache names_{{}};
    HttpClient http_;
};

}  // namespace memberd::failover
