#include "membership/addons/failover/store/http_client.hpp"

#include <chrono>
#include <condition_variable>
#include <map>
#include <mutex>
#include <optional>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "membership/addons/services/checks/curl_transfer.hpp"
#include "membership/os/resolver.hpp"
#include "membership/os/text_lines.hpp"
#include "membership/os/worker.hpp"

namespace memberd::failover {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kFirstAnswer{400};
constexpr std::chrono::seconds kAskAgain{1};  // at most this often

// True for an IP literal, which needs no DNS lookup. A link-local one may end with "%interface".
bool is_numeric_host(const std::string& host) {
    return host.contains(':') || parse_ip(host);
}

}  // namespace

HostAddresses look_up_host(const std::string& host) {
    const Addresses found = resolve_by_system({host, 1});
    if (!found) {
        return found.error();
    }
    std::vector<std::string> result;
    for (const Endpoint& endpoint : *found) {
        result.push_back(ip_text(endpoint));
    }
    return result;
}

struct NameCache::State {
    struct Host {
        std::optional<HostAddresses> answer;
        Clock::time_point asked_at;
        bool is_being_asked = false;
    };

    explicit State(LookUp function) : look_up(std::move(function)) {}

    const LookUp look_up;
    std::mutex mutex;
    std::condition_variable changed;
    std::map<std::string, Host> hosts;

    // Resolves a host on its own thread, so that a slow lookup delays no other. Requires `mutex`.
    static void ask(const std::shared_ptr<State>& state, const std::string& name) {
        Host& host = state->hosts[name];
        const auto now = Clock::now();
        if (host.is_being_asked || (host.answer && now < host.asked_at + kAskAgain)) {
            return;
        }
        host.asked_at = now;
        // If no resolver thread can be started now, the next request for this host tries again.
        host.is_being_asked = Worker::do_apart([state, name] { answer(state, name); });
    }

    static void answer(const std::shared_ptr<State>& state, const std::string& name) {
        HostAddresses answer = state->look_up(name);
        const std::lock_guard lock(state->mutex);
        Host& asked = state->hosts[name];
        asked.is_being_asked = false;
        if (answer || !asked.answer || !*asked.answer) {
            asked.answer = std::move(answer);
        }
        state->changed.notify_all();
    }
};

NameCache::NameCache(const std::vector<std::string>& hosts, LookUp look_up)
    : state_(std::make_shared<State>(std::move(look_up))) {
    const std::lock_guard lock(state_->mutex);
    for (const std::string& host : hosts) {
        if (!is_numeric_host(host)) {
            State::ask(state_, host);
        }
    }
}

HostAddresses NameCache::find(const std::string& host) {
    if (is_numeric_host(host)) {
        return std::vector<std::string>{host};
    }
    std::unique_lock lock(state_->mutex);
    State::ask(state_, host);
    const State::Host& known = state_->hosts[host];
    state_->changed.wait_until(lock, known.asked_at + kFirstAnswer,
                               [&known] { return known.answer.has_value(); });
    return known.answer ? *known.answer
                        : Error{ErrorCode::Unavailable, "no name server has answered for " + host};
}

using std::chrono::steady_clock;

HttpExchange::HttpExchange(const std::string& url, const std::string& authorities) {
    set(CURLOPT_URL, url);
    if (authorities.empty()) {
        trust_system_authorities(handle);
    } else {
        set_bytes(CURLOPT_CAINFO_BLOB, authorities);
    }
    // Otherwise libcurl would look for these in the environment.
    set(CURLOPT_PROXY, "");
    set(CURLOPT_NOPROXY, "");
    set(CURLOPT_NOSIGNAL, 1);
    curl_easy_setopt(handle, CURLOPT_ERRORBUFFER, error_.data());
    curl_easy_setopt(handle, CURLOPT_PREREQFUNCTION, begin_to_send);
    curl_easy_setopt(handle, CURLOPT_PREREQDATA, this);
    curl_easy_setopt(handle, CURLOPT_WRITEFUNCTION, on_data);
    curl_easy_setopt(handle, CURLOPT_WRITEDATA, this);
}

HttpExchange::~HttpExchange() {
    curl_easy_cleanup(handle);
    curl_slist_free_all(headers_);
    curl_slist_free_all(addresses_);
}

void HttpExchange::set_bytes(CURLoption option, std::string bytes) {
    curl_blob blob{bytes.data(), bytes.size(), CURL_BLOB_COPY};
    curl_easy_setopt(handle, option, &blob);
}

void HttpExchange::add_header(const std::string& line) {
    headers_ = curl_slist_append(headers_, line.c_str());
    curl_easy_setopt(handle, CURLOPT_HTTPHEADER, headers_);
}

void HttpExchange::set_json_body(const std::string& body) {
    set(CURLOPT_POSTFIELDSIZE, static_cast<long>(body.size()));
    set(CURLOPT_COPYPOSTFIELDS, body);
    add_header("Content-Type: application/json");
}

void HttpExchange::set_addresses(const std::string& host,
                                 const std::string& port,
                                 const std::vector<std::string>& addresses) {
    if (addresses.front() != host) {
        const std::string line = fmt::format("{}:{}:{}", host, port, fmt::join(addresses, ","));
        addresses_ = curl_slist_append(addresses_, line.c_str());
        curl_easy_setopt(handle, CURLOPT_RESOLVE, addresses_);
    }
}

int HttpExchange::status() const {
    long result = 0;
    curl_easy_getinfo(handle, CURLINFO_RESPONSE_CODE, &result);
    return static_cast<int>(result);
}

std::string HttpExchange::header(const char* name) const {
    curl_header* found = nullptr;
    const bool has_it = curl_easy_header(handle, name, 0, CURLH_HEADER, -1, &found) == CURLHE_OK;
    return has_it ? std::string(trimmed(found->value)) : "";
}

int HttpExchange::begin_to_send(void* self, char*, char*, int, int) {
    auto* const exchange = static_cast<HttpExchange*>(self);
    const bool is_repeat = std::exchange(exchange->heard_at_, steady_clock::now()).has_value();
    return is_repeat && !exchange->may_repeat ? CURL_PREREQFUNC_ABORT : CURL_PREREQFUNC_OK;
}

std::size_t HttpExchange::on_data(const char* data, std::size_t, std::size_t size, void* self) {
    constexpr std::size_t kTextMax = 1 << 20;
    auto* const exchange = static_cast<HttpExchange*>(self);
    exchange->heard_at_ = steady_clock::now();
    exchange->text.append(data, size);
    const bool is_wanted = !exchange->on_text || exchange->on_text();
    return is_wanted && exchange->text.size() < kTextMax ? size : 0;
}

std::string HttpExchange::problem(CURLcode code) const {
    switch (code) {
        case CURLE_COULDNT_CONNECT:
            return "it accepts no connection";
        case CURLE_OPERATION_TIMEDOUT:
        case CURLE_SEND_ERROR:
        case CURLE_RECV_ERROR:
        case CURLE_GOT_NOTHING:
        case CURLE_PARTIAL_FILE:
        case CURLE_ABORTED_BY_CALLBACK:
            return "it doesn't answer";
        default:
            const std::string own = words_of_error ? words_of_error(code, error_.data()) : "";
            return own.empty() ? curl_easy_strerror(code) : own;
    }
}

HttpClient::HttpClient(long connections_max) : transfers_(new_transfers()) {
    curl_multi_setopt(transfers_, CURLMOPT_MAXCONNECTS, connections_max);
}

HttpClient::~HttpClient() {
    curl_multi_cleanup(transfers_);
}

Status HttpClient::carry_out(HttpExchange& exchange, std::chrono::milliseconds silence_max) {
    curl_multi_add_handle(transfers_, exchange.handle);
    while (!is_stopped_) {
        int running = 0;
        curl_multi_perform(transfers_, &running);
        const auto now = steady_clock::now();
        const auto left = exchange.heard_at_.value_or(now) + silence_max - now;
        if (running == 0 || left.count() <= 0) {
            break;
        }
        pause(std::chrono::ceil<std::chrono::milliseconds>(left));
    }
    int more = 0;
    const CURLMsg* const ended = curl_multi_info_read(transfers_, &more);
    const CURLcode code = ended != nullptr ? ended->data.result : CURLE_OPERATION_TIMEDOUT;
    curl_multi_remove_handle(transfers_, exchange.handle);
    if (code == CURLE_OK) {
        return {};
    }
    return Error{ErrorCode::Unavailable, is_stopped_ ? "it is ending" : exchange.problem(code)};
}

void HttpClient::pause(std::chrono::milliseconds time) {
    curl_multi_poll(transfers_, nullptr, 0, static_cast<int>(time.count()), nullptr);
}

void HttpClient::stop() {
    is_stopped_ = true;
    curl_multi_wakeup(transfers_);
}

}  // namespace memberd::failover
