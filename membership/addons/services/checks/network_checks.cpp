#include "membership/addons/services/checks/network_checks.hpp"

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <sys/epoll.h>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

#include "detector/base/check.hpp"
#include "detector/base/number.hpp"
#include "detector/base/owned_fd.hpp"
#include "membership/addons/services/checks/curl_transfer.hpp"
#include "membership/os/connect_round.hpp"

namespace memberd::checks {
namespace {

// A check keeps only this much of a response body, so the expected text must be in that part.
constexpr std::size_t kBodyMax = std::size_t{64} << 10U;
constexpr long kRedirectsMax = 10;
// What rate limiters answer, over HTTP and over gRPC.
constexpr long kTooManyRequests = 429;
constexpr int kResourceExhausted = 8;

// Strips libcurl's " after 12 ms": each change of a check's error text is gossiped to all members.
std::string without_duration(std::string error) {
    constexpr std::string_view kBefore = " after ";
    const std::size_t begin = error.find(kBefore);
    if (begin != std::string::npos) {
        const std::size_t unit = error.find_first_not_of("0123456789", begin + kBefore.size());
        if (unit != std::string::npos && error.compare(unit, 4, " ms:") == 0) {
            error.erase(begin, unit + 3 - begin);
        }
    }
    return error;
}

int before_connect(void*, curl_socket_t socket, curlsocktype) {
    stay_unseen(socket);
    return CURL_SOCKOPT_OK;
}

// The health check has two tiny messages, which aren't worth a dependency on gRPC and protobuf.
//
// grpc.health.v1.HealthCheckRequest with the name of a service, as one message of gRPC: a flag for
// compression, the length in four bytes, and the message. The name has at most 127 bytes.
std::string grpc_question(std::string_view service) {
    std::string message;
    if (!service.empty()) {
        message += '\x0a';  // field 1, a string
        message += static_cast<char>(service.size());
        message += service;
    }
    std::string frame(4, '\0');
    frame += static_cast<char>(message.size());
    return frame + message;
}

// grpc.health.v1.HealthCheckResponse: field 1 is the status, and 1 means that it serves.
Finding read_grpc_answer(std::string_view body, int grpc_status) {
    if (grpc_status > 0) {
        return {false,
                grpc_status == 5    ? "the server doesn't know this service"
                : grpc_status == 12 ? "the server has no health service"
                                    : fmt::format("gRPC status {}", grpc_status),
                grpc_status == kResourceExhausted};
    }
    if (body.size() >= 7 && body[5] == '\x08' && body[6] == '\x01') {
        return {true, ""};
    }
    return {false, "it says that it doesn't serve"};
}

}  // namespace

struct NetworkChecks::Transfer {
    std::size_t id = 0;
    Check check;
    CURL* handle = nullptr;
    curl_slist* headers = nullptr;
    std::string question;
    std::string body;
    int grpc_status = -1;
    std::array<char, CURL_ERROR_SIZE> error{};

    Transfer() = default;
    Transfer(const Transfer&) = delete;
    Transfer& operator=(const Transfer&) = delete;

    ~Transfer() {
        curl_easy_cleanup(handle);
        curl_slist_free_all(headers);
    }

    static std::size_t take_body(const char* bytes, std::size_t, std::size_t size, void* self) {
        std::string& body = static_cast<Transfer*>(self)->body;
        body.append(bytes, std::min(size, kBodyMax - body.size()));
        return size;
    }

    // Also receives the trailers, in which a gRPC server sends the status of the call.
    static std::size_t take_header(const char* bytes, std::size_t, std::size_t size, void* self) {
        constexpr std::string_view kName = "grpc-status:";
        const std::string_view line(bytes, size);
        if (line.starts_with(kName)) {
            const std::size_t value = line.find_first_not_of(' ', kName.size());
            if (value != std::string_view::npos) {
                int& status = static_cast<Transfer*>(self)->grpc_status;
                status = leading_number<int>(line.substr(value)).value_or(status);
            }
        }
        return size;
    }

    void prepare() {
        handle = curl_easy_init();
        curl_easy_setopt(handle, CURLOPT_PRIVATE, this);
        curl_easy_setopt(handle, CURLOPT_ERRORBUFFER, error.data());
        curl_easy_setopt(handle, CURLOPT_NOSIGNAL, 1L);
        // libcurl looks a host name up on a thread. Without this option, taking the transfer away
        // would wait for that thread, and a silent name server would stop the caller's loop.
        curl_easy_setopt(handle, CURLOPT_QUICK_EXIT, 1L);
        // A check uses no proxy and no earlier connection: either could hide a failed program.
        curl_easy_setopt(handle, CURLOPT_PROXY, "");
        curl_easy_setopt(handle, CURLOPT_FRESH_CONNECT, 1L);
        curl_easy_setopt(handle, CURLOPT_FORBID_REUSE, 1L);
        curl_easy_setopt(handle, CURLOPT_WRITEFUNCTION, take_body);
        curl_easy_setopt(handle, CURLOPT_WRITEDATA, this);
        curl_easy_setopt(handle, CURLOPT_PROTOCOLS_STR, "http,https");
        switch (check.kind) {
            case Check::Kind::Http:
                curl_easy_setopt(handle, CURLOPT_URL, check.target.c_str());
                curl_easy_setopt(handle, CURLOPT_USERAGENT, "memberd");
                // A check with `status` tests the first response, so it follows no redirect.
                curl_easy_setopt(handle, CURLOPT_FOLLOWLOCATION,
                                 check.follows_redirects && check.status == 0 ? 1L : 0L);
                curl_easy_setopt(handle, CURLOPT_MAXREDIRS, kRedirectsMax);
                trust_system_authorities(handle);
                if (check.accepts_any_certificate) {
                    curl_easy_setopt(handle, CURLOPT_SSL_VERIFYPEER, 0L);
                    curl_easy_setopt(handle, CURLOPT_SSL_VERIFYHOST, 0L);
                }
                break;
            case Check::Kind::Tcp:
                curl_easy_setopt(handle, CURLOPT_URL, ("http://" + check.target).c_str());
                curl_easy_setopt(handle, CURLOPT_CONNECT_ONLY, 1L);
                curl_easy_setopt(handle, CURLOPT_SOCKOPTFUNCTION, before_connect);
                break;
            case Check::Kind::Grpc:
                prepare_grpc();
                break;
            case Check::Kind::Command:
            case Check::Kind::Reported:
                MEMBERD_CHECK(false, "this is no check over the network");
        }
    }

    void prepare_grpc() {
        question = grpc_question(check.grpc_service);
        curl_easy_setopt(handle, CURLOPT_URL,
                         ("http://" + check.target + "/grpc.health.v1.Health/Check").c_str());
        curl_easy_setopt(handle, CURLOPT_HTTP_VERSION, CURL_HTTP_VERSION_2_PRIOR_KNOWLEDGE);
        curl_easy_setopt(handle, CURLOPT_POSTFIELDS, question.data());
        curl_easy_setopt(handle, CURLOPT_POSTFIELDSIZE, static_cast<long>(question.size()));
        headers = curl_slist_append(headers, "content-type: application/grpc");
        headers = curl_slist_append(headers, "te: trailers");
        curl_easy_setopt(handle, CURLOPT_HTTPHEADER, headers);
        curl_easy_setopt(handle, CURLOPT_HEADERFUNCTION, take_header);
        curl_easy_setopt(handle, CURLOPT_HEADERDATA, this);
    }

    // An HTTP/1 response without a length ends with its connection. Simple servers such as Python's
    // send no close_notify of TLS before that, which newer versions of libcurl take for an error.
    [[nodiscard]] bool lacks_only_close_notify() const {
        const auto has_header = [this](const char* name) {
            curl_header* header = nullptr;
            return curl_easy_header(handle, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK;
        };
        long version = 0;  // until a response has begun
        curl_easy_getinfo(handle, CURLINFO_HTTP_VERSION, &version);
        return (version == CURL_HTTP_VERSION_1_0 || version == CURL_HTTP_VERSION_1_1) &&
               std::string_view(error.data()).find("unexpected eof") != std::string_view::npos &&
               !has_header("Content-Length") && !has_header("Transfer-Encoding");
    }

    [[nodiscard]] Finding finding(CURLcode result) const {
        if (result != CURLE_OK && !lacks_only_close_notify()) {
            return {false,
                    without_duration(error[0] != '\0' ? error.data() : curl_easy_strerror(result))};
        }
        if (check.kind == Check::Kind::Tcp) {
            return {true, ""};
        }
        long status = 0;
        curl_easy_getinfo(handle, CURLINFO_RESPONSE_CODE, &status);
        if (check.status == 0 ? status < 200 || status > 299 : status != check.status) {
            const std::string said = summary_of_body(body);
            return {check.warning != 0 && status == check.warning,
                    fmt::format("status {}{}{}", status, said.empty() ? "" : ": ", said),
                    status == kTooManyRequests};
        }
        if (check.kind == Check::Kind::Grpc) {
            return read_grpc_answer(body, grpc_status);
        }
        if (!body.contains(check.text)) {
            return {false, fmt::format("the answer doesn't contain the text: \"{}\"", check.text)};
        }
        return {true, ""};
    }
};

// libcurl says which sockets and which time it waits for.
struct NetworkChecks::Loop {
    CURLM* multi = new_transfers();
    OwnedFd epoll{epoll_create1(EPOLL_CLOEXEC)};
    bool has_timer = false;
    bool is_timer_new = false;
    long timer_ms = 0;
    Instant timer = kNever;

    Loop() {
        curl_multi_setopt(multi, CURLMOPT_SOCKETFUNCTION, watch_socket);
        curl_multi_setopt(multi, CURLMOPT_SOCKETDATA, this);
        curl_multi_setopt(multi, CURLMOPT_TIMERFUNCTION, set_timer);
        curl_multi_setopt(multi, CURLMOPT_TIMERDATA, this);
    }

    Loop(const Loop&) = delete;
    Loop& operator=(const Loop&) = delete;

    ~Loop() { curl_multi_cleanup(multi); }

    static int watch_socket(CURL*, curl_socket_t socket, int what, void* self, void*) {
        const int epoll = static_cast<Loop*>(self)->epoll.get();
        epoll_event interest{};
        interest.data.fd = socket;
        interest.events = ((what & CURL_POLL_IN) != 0 ? EPOLLIN : 0U) |
                          ((what & CURL_POLL_OUT) != 0 ? EPOLLOUT : 0U);
        if (what == CURL_POLL_REMOVE) {
            epoll_ctl(epoll, EPOLL_CTL_DEL, socket, nullptr);
        } else if (epoll_ctl(epoll, EPOLL_CTL_MOD, socket, &interest) != 0) {
            epoll_ctl(epoll, EPOLL_CTL_ADD, socket, &interest);
        }
        return 0;
    }

    static int set_timer(CURLM*, long milliseconds, void* self) {
        auto* const loop = static_cast<Loop*>(self);
        loop->has_timer = milliseconds >= 0;
        loop->is_timer_new = true;
        loop->timer_ms = milliseconds;
        return 0;
    }
};

NetworkChecks::NetworkChecks() : loop_(std::make_unique<Loop>()) {}

NetworkChecks::~NetworkChecks() {
    while (!transfers_.empty()) {
        forget(transfers_.begin()->first);
    }
}

void NetworkChecks::start(std::size_t id, const Check& check) {
    forget(id);
    auto transfer = std::make_unique<Transfer>();
    transfer->id = id;
    transfer->check = check;
    transfer->prepare();
    curl_multi_add_handle(loop_->multi, transfer->handle);
    transfers_[id] = std::move(transfer);
}

void NetworkChecks::stop(std::size_t id) {
    if (transfers_.contains(id)) {
        forget(id);
        ended_.push_back({id, {false, "no answer"}});
    }
}

void NetworkChecks::forget(std::size_t id) {
    const auto found = transfers_.find(id);
    if (found != transfers_.end()) {
        curl_multi_remove_handle(loop_->multi, found->second->handle);
        transfers_.erase(found);
    }
    std::erase_if(ended_, [id](const Ended& ended) { return ended.id == id; });
}

int NetworkChecks::descriptor() const {
    return loop_->epoll.get();
}

Instant NetworkChecks::wake_at() const {
    if (!ended_.empty() || loop_->is_timer_new) {
        return Instant::min();
    }
    return loop_->timer;
}

void NetworkChecks::work(Instant now) {
    const auto renew_timer = [this, now] {
        if (std::exchange(loop_->is_timer_new, false)) {
            loop_->timer =
                loop_->has_timer ? now + std::chrono::milliseconds(loop_->timer_ms) : kNever;
        }
    };
    int running = 0;
    renew_timer();
    if (now >= loop_->timer) {
        loop_->timer = kNever;
        curl_multi_socket_action(loop_->multi, CURL_SOCKET_TIMEOUT, 0, &running);
        renew_timer();
    }
    std::array<epoll_event, 16> events{};
    const int count = epoll_wait(loop_->epoll.get(), events.data(), events.size(), 0);
    for (int i = 0; i < count; ++i) {
        const epoll_event& event = events.at(static_cast<std::size_t>(i));
        const int what = ((event.events & (EPOLLIN | EPOLLHUP)) != 0 ? CURL_CSELECT_IN : 0) |
                         ((event.events & EPOLLOUT) != 0 ? CURL_CSELECT_OUT : 0) |
                         ((event.events & EPOLLERR) != 0 ? CURL_CSELECT_ERR : 0);
        curl_multi_socket_action(loop_->multi, event.data.fd, what, &running);
    }
    renew_timer();
    int left = 0;
    while (const CURLMsg* const message = curl_multi_info_read(loop_->multi, &left)) {
        if (message->msg != CURLMSG_DONE) {
            continue;
        }
        Transfer* transfer = nullptr;
        const CURLcode result = message->data.result;
        curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &transfer);
        const Ended ended{transfer->id, transfer->finding(result)};
        forget(ended.id);
        ended_.push_back(ended);
    }
}

std::optional<NetworkChecks::Ended> NetworkChecks::next_ended() {
    if (ended_.empty()) {
        return std::nullopt;
    }
    Ended first = std::move(ended_.front());
    ended_.erase(ended_.begin());
    return first;
}

}  // namespace memberd::checks
