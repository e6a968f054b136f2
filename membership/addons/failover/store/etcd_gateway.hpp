// The JSON gateway of etcd, over one connection at a time. Calls wait for the network: give each
// gateway a thread of its own.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "membership/addons/failover/store/http_client.hpp"
#include "membership/addons/failover/store/store_address.hpp"
#include "membership/document.hpp"

namespace memberd::failover {

// Classifies etcd's replies, by the errors that etcd 3.4 and later document for memberd's requests.
// A reply of a proxy or web server in etcd's place says nothing about the lease store's state.
enum class EtcdMeaning : std::uint8_t {
    Done,
    Learner,    // The endpoint is a learner. Voting members can answer.
    Login,      // The auth token is missing, unknown to etcd, or expired.
    Transient,  // etcd can't answer now. A write may or may not have been applied.
    Refused,    // An operator must change something.
};

struct EtcdAnswer {
    int status = 0;          // of HTTP; 0: any, since it depends on etcd's version
    const char* error = "";  // a substring of etcd's error text; empty: any
    EtcdMeaning meaning = EtcdMeaning::Refused;
    const char* words = "";  // for the user; empty: those of etcd
};

// The first row that fits counts.
std::span<const EtcdAnswer> etcd_answers();

// `text` is the body of the answer.
const EtcdAnswer& etcd_answer_of(int status, const std::string& text);

// The endpoints of an etcd cluster, and which of them gets the next request. Pure.
class Endpoints {
  public:
    // `all` must not be empty. `first` is the index of the endpoint that gets the first request.
    Endpoints(std::vector<std::string> all, std::size_t first);

    [[nodiscard]] const std::string& present() const { return all_[present_]; }

    [[nodiscard]] std::size_t count() const { return all_.size(); }

    void use_next();

    // Like use_next(), but skips the present endpoint until all others have been asked twice,
    // because it is frozen or a learner.
    void avoid();

    // Records the etcd cluster id in the present endpoint's reply (empty: unknown). Unless most
    // known ids equal this one, returns an endpoint that disagrees. The caller must then distrust
    // the reply: a reinstalled etcd knows no leases, and would let a second holder acquire one.
    std::string answered(const std::string& store = "");

    [[nodiscard]] bool has_unasked() const;

    // Replaces the endpoints after etcd's members have changed. Keeps the present one if listed.
    void follow(std::vector<std::string> found);

  private:
    std::vector<std::string> all_;
    std::size_t present_;
    std::set<std::string> avoided_;
    std::set<std::string> asked_;               // at any time before the present one
    std::map<std::string, std::string> store_;  // the latest etcd cluster id of each endpoint
    std::size_t asked_count_ = 0;               // since one is avoided
};

class EtcdGateway {
  public:
    // `address` and `names` must outlive the gateway.
    EtcdGateway(const StoreAddress& address, NameCache& names);

    struct Answer {
        std::string text;         // empty: there is a problem
        std::string problem;      // with the name of the endpoint
        bool is_refused = false;  // There is an answer, but it is an error.
        EtcdMeaning meaning = EtcdMeaning::Transient;
    };

    // Gets the messages of a stream, one for each line. Returns false to end it.
    using Reader = std::function<bool(const Document& message)>;

    struct Request {
        std::string path;
        std::string body;
        std::string token;
        std::chrono::milliseconds limit;
        Reader read = nullptr;
    };

    // Sends a request to the present endpoint. Waits for at most `limit` of silence, and half of
    // that for the connection. With a reader, `text` stays empty. After a failure, the next call
    // asks another endpoint; if none answers, all may be busy, so the timeouts grow. A learner
    // refuses at once, so the same call then asks the next endpoint.
    Answer post(const Request& request);

    void use_next_endpoint();

    // Moves to the next endpoint only while some endpoint has never been asked.
    void use_unasked_endpoint();

    // Aborts the request in flight, and fails all later ones. Any thread may call this.
    void stop() { http_.stop(); }

  private:
    // The contents of the address's files. Empty: it names no such file.
    struct TlsFiles {
        std::string authorities;
        std::string certificate;
        std::string key;
    };

    enum class Connection : std::uint8_t {
        Open,  // Only one that stands already.
        New,
    };

    void accept(std::string text, Answer& answer);
    Reply ask_present(const Request& request);
    Status read_tls_files();
    std::optional<Reply> send(const Request& request, Connection connection);

    const StoreAddress& address_;
    Endpoints endpoints_;
    NameCache& names_;
    std::size_t silent_count_ = 0;  // requests in a row without any answer
    HttpClient http_{1};
    bool needs_connection_ = true;  // a new one
    TlsFiles tls_;                  // as they were for the latest connection
};

}  // namespace memberd::failover
