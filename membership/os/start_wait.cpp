#include "membership/os/start_wait.hpp"

#include <algorithm>
#include <csignal>
#include <poll.h>
#include <pthread.h>
#include <unistd.h>
#include <utility>

#include "membership/os/os_clock.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr Duration kRetryInterval = 1s;
constexpr Duration kWaitLogInterval = 60s;
// How long the service manager waits for an agent that can't start yet.
constexpr Duration kManagerWaits = 10s;

// Exits at once: there is no cluster to leave yet, and _exit() is safe in a signal handler.
void end_before_start(int) {
    _exit(0);
}

}  // namespace

StartWait::StartWait() : begun_(os_now()) {
    std::signal(SIGTERM, end_before_start);
    std::signal(SIGINT, end_before_start);
    std::signal(SIGHUP, SIG_IGN);  // The configuration is read again before each try.
}

Addresses StartWait::resolve(const HostPort& name) {
    const auto known = answers_.find(name.host);
    if (known == answers_.end() || !known->second) {
        wanted_.insert(name.host);
    }
    return known != answers_.end() ? known->second : Error{ErrorCode::Unavailable, "looking it up"};
}

void StartWait::look_up_names() {
    if (!resolver_ && !wanted_.empty()) {
        if (auto resolver = Resolver::create()) {
            resolver_ = *std::move(resolver);
        }
    }
    for (const std::string& host : wanted_) {
        // If the resolver's queue is full, the host name is looked up again in a second.
        static_cast<void>(resolver_ && resolver_->request(HostPort{host, 1}));
    }
}

bool StartWait::take_answers() {
    bool is_news = false;
    while (auto answer = resolver_ ? resolver_->answer() : std::nullopt) {
        const std::string& host = answer->name.host;
        is_news = is_news || answer->addresses.has_value() || answers_.count(host) == 0;
        if (answer->addresses) {
            wanted_.erase(host);
        }
        answers_.insert_or_assign(host, std::move(answer->addresses));
    }
    return is_news;
}

void StartWait::report_missing(const std::string& missing,
                               const std::string& runtime_dir,
                               spdlog::logger& log) {
    const Instant now = os_now();
    if (missing != told_ || now >= next_log_) {
        told_ = missing;
        next_log_ = now + kWaitLogInterval;
        log.warn("can't start yet, trying again every second: {}", missing);
    }
    note_.write(runtime_dir, missing);
    service_.notify((now - begun_ < kManagerWaits ? "" : "READY=1\n") +
                    ("STATUS=can't start yet: " + missing));
}

void StartWait::wait(const std::string& missing,
                     const std::string& runtime_dir,
                     spdlog::logger& log) {
    // The failed start has blocked the signals, so unblock them.
    sigset_t signals;
    sigemptyset(&signals);
    for (const int signal : {SIGTERM, SIGINT, SIGHUP}) {
        sigaddset(&signals, signal);
    }
    pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
    const Instant end = os_now() + kRetryInterval;
    const bool is_first_lookup = std::ranges::any_of(
        wanted_, [this](const std::string& host) { return answers_.count(host) == 0; });
    if (!is_first_lookup) {
        report_missing(missing, runtime_dir, log);
    }
    look_up_names();
    for (Instant now = os_now(); now < end; now = os_now()) {
        pollfd item{resolver_ ? resolver_->fd() : -1, POLLIN, 0};
        const auto rest = std::chrono::ceil<std::chrono::milliseconds>(end - now);
        poll(&item, 1, static_cast<int>(rest.count()));
        if (take_answers()) {
            return;
        }
    }
    if (is_first_lookup) {
        report_missing(missing, runtime_dir, log);
    }
}

}  // namespace memberd
