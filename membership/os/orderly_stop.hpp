// The stop of a command that is a process, as opposed to its kill.
#pragma once

#include <algorithm>
#include <csignal>
#include <functional>
#include <set>
#include <sys/types.h>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/os/process_tree.hpp"

namespace memberd {

// Both timeouts count from the beginning of the stop, and end with SIGKILL.
struct StopRules {
    int signal = SIGTERM;                       // what the processes get instead of SIGTERM
    Duration timeout = Duration::max();         // while the command runs
    Duration orphan_timeout = Duration::max();  // once it has ended
};

// A start script often ends before its program, so when the command has ended, its orphans get the
// stop signal too. Their own children get it only once they are orphans as well, because a server
// stops its workers itself.
class OrderlyStop {
  public:
    explicit OrderlyStop(const StopRules& rules) : rules_(rules) {}

    // The first call starts the timeouts, at `at`.
    void begin(Instant at) { begun_at_ = std::min(begun_at_, at); }

    [[nodiscard]] bool has_begun() const { return begun_at_ != kNever; }

    // Requires has_begun().
    [[nodiscard]] bool is_overdue(Instant now, bool command_runs = false) const {
        return now - begun_at_ >= (command_runs ? rules_.timeout : rules_.orphan_timeout);
    }

    // Signals each child of this process once. False if none is left.
    bool signal_orphans(Instant now, const std::function<void(pid_t, int)>& send = ::kill) {
        const std::vector<pid_t> orphans = own_children();
        for (const pid_t pid : orphans) {
            if (now >= begun_at_ && signalled_.insert(pid).second) {
                send(pid, rules_.signal);
            }
        }
        return !orphans.empty();
    }

  private:
    StopRules rules_;
    Instant begun_at_ = kNever;
    std::set<pid_t> signalled_;
};

}  // namespace memberd
