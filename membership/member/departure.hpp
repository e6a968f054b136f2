// How the agent ends: it leaves the cluster, announces a restart, or fails.
//
// Before the agent leaves, its member gives up its keys, and programs that use Cluster::keep() hand
// off their state. The agent keeps running until then, because it gossips their progress. If a
// replica still has keys at the time limit, the agent exits without leaving: the peers would take
// its copies for ended, and start those keys empty.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "membership/member/core/core.hpp"
#include "membership/os/sd_notify.hpp"

namespace memberd {

enum class ExitCode : std::uint8_t {
    LeftCleanly = 0,
    FailedRunning = 1,
    Usage = 2
};

// Usage if the operator has to change the configuration. FailedRunning if the system or another
// process is in the way.
ExitCode exit_code_of(const Error& error);

class Departure {
  public:
    // Both must outlive this object.
    Departure(AgentCore& core, const ServiceNotifier& systemd) : core_(core), systemd_(systemd) {}

    // SIGTERM, SIGINT or SIGUSR1.
    void on_signal(int signal);
    // Announces a restart, after which the caller creates a new agent in this process.
    void start_again();
    void leave_unless_stopping();
    void serve_leave(const Requester& requester, const local::Request& request);
    // `count` other members have acknowledged that this one leaves or restarts.
    void acknowledged(std::uint64_t count);

    // Call this at the end of each iteration.
    void advance();
    [[nodiscard]] Instant next_deadline() const;

    // Set when the agent must end now.
    [[nodiscard]] const std::optional<ExitCode>& exit_code() const { return exit_code_; }

    // True if the agent ends for a restart, so that its next run should get its member table.
    [[nodiscard]] bool is_restart() const { return is_restart_ && core_.failure.empty(); }

    [[nodiscard]] bool starts_again() const { return starts_again_; }

  private:
    enum class Kind : std::uint8_t {
        Leave,
        Restart
    };

    void begin(Kind kind);
    void leave();
    void end_handoffs();
    // The local instances that take part in handoffs.
    [[nodiscard]] std::vector<ServiceInstance> handoff_instances() const;
    // The latest time limit of the unfinished handoffs. Empty: all have finished.
    [[nodiscard]] std::optional<Instant> handoffs_end_by() const;

    AgentCore& core_;
    const ServiceNotifier& systemd_;
    std::vector<Requester> requesters_;
    Instant began_at_;                // of the handoffs
    Instant keys_leave_by_ = kNever;  // set while programs hand over their keys
    Instant timeout_at_ = kNever;     // when to stop waiting for the other members
    Instant ends_ = kNever;
    std::optional<ExitCode> exit_code_;
    bool is_hurried_ = false;  // A second signal has ended the wait for the handoffs.
    bool is_restart_ = false;
    bool starts_again_ = false;
    int last_signal_ = 0;
};

}  // namespace memberd
