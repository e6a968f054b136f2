// Gives each work item a subreaper: a sleeping process that inherits the item's orphans.
//
//     watchdog  --- parent of --->  subreaper  --- parent of --->  command, and its orphans
//
// Neither a process group nor a session keeps an item together, because `timeout` and `su` make
// their own. But all its processes are descendants of the subreaper, which ends after the last.
//
// A subreaper blocks all signals, and discards those that came before its command had started. So
// if systemd signals all processes of a unit, a pending signal shows that this item has got it.
#pragma once

#include <functional>
#include <set>
#include <sys/types.h>
#include <vector>

#include "detector/base/owned_fd.hpp"
#include "membership/addons/failover/process/programs.hpp"
#include "membership/os/spawn.hpp"

namespace memberd::failover {

// The watchdog's end. The subreapers inherit its signal mask, which must block all signals.
class ItemSubreapers {
  public:
    // Starts a subreaper, which calls `start_command`. Returns Started or Failed.
    WatchdogReport start(const std::function<Spawned()>& start_command);

    // Readable when take_ends() has a report. -1 before the first start.
    [[nodiscard]] int descriptor() const { return ends_.reader.get(); }

    // Ended, for each command that has ended since the last call. Never waits.
    [[nodiscard]] std::vector<WatchdogReport> take_ends() const;

    // Call for each child that has ended. True if it was a subreaper.
    bool forget(pid_t child) { return running_.erase(child) != 0; }

  private:
    Pipe ends_;
    std::set<pid_t> running_;
};

}  // namespace memberd::failover
