// HTTP for the back ends of the lease store, with libcurl. Calls wait for the network: give each
// client a thread of its own.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <curl/curl.h>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "detector/base/result.hpp"

namespace memberd::failover {

using HostAddresses = Result<std::vector<std::string>>;  // numeric

// Asks the operating system, which may take half a minute.
HostAddresses look_up_host(const std::string& host);

// The IP addresses of the lease store's hosts. Lookups run on their own threads, and the last good
// answer stays in use, so that a slow name server can't delay a lease renewal. Thread-safe.
class NameCache {
  public:
    using LookUp = std::function<HostAddresses(const std::string& host)>;

    // Begins to look up all hosts. `look_up` may still run when this object is gone.
    explicit NameCache(const std::vector<std::string>& hosts, LookUp look_up = look_up_host);

    // Returns the host's cached addresses, and refreshes them in the background for the next
    // connection. Blocks only for the host's first lookup, and briefly.
    [[nodiscard]] HostAddresses find(const std::string& host);

  private:
    struct State;

    std::shared_ptr<State> state_;
};

// One request and its answer. It uses no proxy unless CURLOPT_PROXY names one.
class HttpExchange {
  public:
    // `authorities` are the certificates to trust, as PEM. Empty: the system's.
    explicit HttpExchange(const std::string& url, const std::string& authorities = "");
    ~HttpExchange();
    HttpExchange(const HttpExchange&) = delete;
    HttpExchange& operator=(const HttpExchange&) = delete;

    void set(CURLoption option, long value) { curl_easy_setopt(handle, option, value); }

    void set(CURLoption option, const std::string& value) {
        curl_easy_setopt(handle, option, value.c_str());
    }

    // For an option that ends with _BLOB.
    void set_bytes(CURLoption option, std::string bytes);
    void add_header(const std::string& line);
    void set_json_body(const std::string& body);
    // Gives libcurl the host's addresses, so that the request waits for no name server.
    void set_addresses(const std::string& host,
                       const std::string& port,
                       const std::vector<std::string>& addresses);

    // Whether the server may have received the request.
    [[nodiscard]] bool has_sent() const { return heard_at_.has_value(); }

    // Of the answer. 0, or empty, if there is none.
    [[nodiscard]] int status() const;
    [[nodiscard]] std::string header(const char* name) const;

    CURL* const handle = curl_easy_init();
    bool may_repeat = true;  // When a connection breaks, libcurl may send the request again.
    std::string text;        // the body of the answer
    // May remove from `text` what has arrived. Returns false to end the exchange.
    std::function<bool()> on_text;
    // The back end's words for an error, with libcurl's `details`. Empty: the usual ones.
    std::string (*words_of_error)(CURLcode code, const char* details) = nullptr;

  private:
    friend class HttpClient;

    static int begin_to_send(void* self, char*, char*, int, int);
    static std::size_t on_data(const char* data, std::size_t, std::size_t size, void* self);
    [[nodiscard]] std::string problem(CURLcode code) const;

    curl_slist* headers_ = nullptr;
    curl_slist* addresses_ = nullptr;
    std::array<char, CURL_ERROR_SIZE> error_{};
    // The last sign of life, once the connection stands.
    std::optional<std::chrono::steady_clock::time_point> heard_at_;
};

class HttpClient {
  public:
    // `connections_max` limits the connections that stay open. 0: libcurl's default.
    explicit HttpClient(long connections_max = 0);
    ~HttpClient();
    HttpClient(const HttpClient&) = delete;
    HttpClient& operator=(const HttpClient&) = delete;

    // Sends the request and waits for the answer, or for `silence_max` of silence.
    Status carry_out(HttpExchange& exchange,
                     std::chrono::milliseconds silence_max = std::chrono::hours(24));

    // Returns early after stop().
    void pause(std::chrono::milliseconds time);

    // Aborts the request in flight, and fails all later ones. Any thread may call this.
    void stop();

    [[nodiscard]] bool is_stopped() const { return is_stopped_; }

  private:
    CURLM* const transfers_;
    std::atomic<bool> is_stopped_{false};
};

}  // namespace memberd::failover
