#include "membership/addons/services/systemd/systemd_link.hpp"

#include <algorithm>
#include <cstdlib>
#include <linux/sockios.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <thread>
#include <utility>

#include "membership/os/os_clock.hpp"
#include "membership/os/worker.hpp"

namespace memberd::failover {
namespace {

// systemd counts WatchdogSec= from the last keep-alive, so a stall may be this much shorter, and
// still get the process killed.
constexpr Duration kBeatEvery = std::chrono::milliseconds(250);

bool has_unread_message(int socket) {
    int bytes = 0;
    return ::ioctl(socket, SIOCOUTQ, &bytes) == 0 && bytes > 0;
}

}  // namespace

SystemdLink::SystemdLink() {
    // Safe: nothing here changes the environment later.
    const char* const limit = std::getenv("WATCHDOG_USEC");  // NOLINT(concurrency-mt-unsafe)
    const long long limit_us = limit == nullptr ? 0 : std::atoll(limit);
    if (limit_us > 0) {
        beat_every_ = std::min<Duration>(kBeatEvery, std::chrono::microseconds(limit_us) / 2);
        beat_socket_ = OwnedFd(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
        beat_at_ = Instant();
    }
}

void SystemdLink::ready() {
    if (!std::exchange(is_ready_, true)) {
        notifier_.notify("READY=1");
    }
}

void SystemdLink::extend_stop_timeout(Instant now) {
    if (now >= extend_at_) {
        notifier_.notify("EXTEND_TIMEOUT_USEC=120000000");
        extend_at_ = now + std::chrono::seconds(20);
    }
}

void SystemdLink::end_soon() {
    if (beat_at_ != kNever) {
        notifier_.notify("WATCHDOG_USEC=30000000");
    }
}

void SystemdLink::work(Instant now) {
    if (now >= beat_at_) {
        // A busy systemd dates a keep-alive when it reads it. Further ones would only fill its
        // queue, which all services of the machine share.
        if (!has_unread_message(beat_socket_.get())) {
            notifier_.notify_from(beat_socket_.get(), "WATCHDOG=1");
        }
        beat_at_ = now + beat_every_;
    }
}

KeepAlive::KeepAlive() {
    const auto link = std::make_shared<SystemdLink>();  // A task must be copyable.
    const auto beat = [link, has_ended = has_ended_] {
        while (!*has_ended) {
            link->work(os_now());
            std::this_thread::sleep_for(link->wake_at() - os_now());
        }
    };
    // Without a thread, systemd restarts a supervisor that blocks for too long.
    [[maybe_unused]] const bool beats = link->wake_at() != kNever && Worker::do_apart(beat);
}

}  // namespace memberd::failover
