// The stop of a command that is a process, as opposed to its kill.
#pragma once

#include <algorithm>
#include <csignal>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <sys/types.h>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/failover/process/control_group.hpp"
#include "membership/os/process_tree.hpp"

namespace memberd::failover {

// Gives a command that was told to stop, and all that it has started, one common time to end. A
// start script often ends before its program, so when the command has ended, the watchdog sends the
// stop signal to its orphans too. Their own children get it only once they are orphans as well.
class OrderlyStop {
  public:
    // Without a stop timeout, the command may take any time, and its orphans have 30 s.
    OrderlyStop(int signal, std::optional<Duration> limit) : signal_(signal), limit_(limit) {}

    // The first call starts the stop timeout, at `at`. If systemd has signalled all processes, the
    // watchdog sends no second signal, which many programs take for "exit at once".
    void begin(Instant at, bool are_all_signalled) {
        begun_at_ = std::min(begun_at_, at);
        are_all_signalled_ = are_all_signalled_ || are_all_signalled;
    }

    [[nodiscard]] bool has_begun() const { return begun_at_ != kNever; }

    [[nodiscard]] bool is_command_late(Instant now) const {
        return has_begun() && limit_ && now >= begun_at_ + *limit_;
    }

    // Signals the orphans: this process's children other than `helpers`. True if none is left, or
    // the time is over.
    [[nodiscard]] bool stop_orphans(Instant now, const std::map<pid_t, std::int32_t>& helpers) {
        std::vector<pid_t> orphans = own_children();
        std::erase_if(orphans, [&helpers](pid_t pid) { return helpers.contains(pid); });
        for (const pid_t pid : orphans) {
            if (now >= begun_at_ && signalled_.insert(pid).second &&
                (!are_all_signalled_ || has_left_unit(pid))) {
                ::kill(pid, signal_);
            }
        }
        return orphans.empty() || now >= begun_at_ + limit_.value_or(std::chrono::seconds(30));
    }

  private:
    int signal_;
    std::optional<Duration> limit_;
    Instant begun_at_ = kNever;
    bool are_all_signalled_ = false;
    std::set<pid_t> signalled_;
};

}  // namespace memberd::failover
