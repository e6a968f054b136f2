// Sends systemd this process's readiness (Type=notify) and keep-alives (WatchdogSec=).
#pragma once

#include <atomic>
#include <memory>

#include "detector/base/owned_fd.hpp"
#include "detector/base/time.hpp"
#include "membership/os/sd_notify.hpp"

namespace memberd::failover {

class SystemdLink {
  public:
    // Reads the environment that systemd has set.
    SystemdLink();

    // Only the first call counts.
    void ready();
    void work(Instant now);

    // Extends TimeoutStopSec= by 2 min. Call this repeatedly, or systemd kills a slow stop.
    void extend_stop_timeout(Instant now);

    // Call it after the last work(). Tells systemd to allow some seconds for the threads to end.
    void end_soon();

    [[nodiscard]] Instant wake_at() const { return beat_at_; }

  private:
    ServiceNotifier notifier_;
    OwnedFd beat_socket_;
    bool is_ready_ = false;
    Duration beat_every_ = Duration::zero();
    Instant beat_at_ = kNever;
    Instant extend_at_;
};

// While this exists, a thread sends the keep-alives, so that the caller may block, as on an agent
// that doesn't answer. That hides a stall from systemd, so the caller must have no term.
class KeepAlive {
  public:
    KeepAlive();

    ~KeepAlive() { *has_ended_ = true; }

    KeepAlive(const KeepAlive&) = delete;
    KeepAlive& operator=(const KeepAlive&) = delete;

  private:
    // Shared with the thread, which outlives this object by a moment.
    std::shared_ptr<std::atomic<bool>> has_ended_ = std::make_shared<std::atomic<bool>>(false);
};

}  // namespace memberd::failover
