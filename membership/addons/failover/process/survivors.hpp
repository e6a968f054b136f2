// Finds the processes that have survived SIGKILL, and what blocks them.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <sys/types.h>
#include <vector>

#include "detector/base/time.hpp"

namespace memberd::failover {

struct Survivors {
    // A sentence without a full stop, such as "cat (pid 112) can't be killed: it waits for a disk".
    // Prefers a process that is blocked on a disk. Empty if no process is left.
    std::string text;
    bool is_blocked = false;  // A survivor waits for a disk, and so may never end.
    // Identifies all survivors for have_ended(), without spaces. The list stays complete, because a
    // killed process can't fork.
    std::string ids;
    // An id for each thread that waits for a disk. The id changes when the thread makes progress.
    std::set<std::string> waits = {};
    std::string name = {};  // of the process that `text` names: "cat (pid 112)"
};

Survivors find_survivors(const std::vector<pid_t>& processes);

// Tells the user which of these processes still run after the command of a lock has ended, as a
// sentence without a full stop. Empty if none does.
std::string left_behind_text(const std::vector<pid_t>& processes);

// Tells a dead disk from a busy one: on a busy disk, each single wait of a thread soon ends.
class DiskWaits {
  public:
    // Takes Survivors::waits once a second. True if one wait has lasted 6 s: the disk is dead.
    bool detect_endless_wait(Instant now, const std::set<std::string>& waits);
    // True if a disk wait began before the latest detect_endless_wait(), which was called at `now`.
    [[nodiscard]] bool have_lasted(Instant now) const;

  private:
    std::map<std::string, Instant> since_;
};

// The scope in which a process id means one process.
struct PidSpace {
    std::string machine;  // Tells machines with the same name apart. "-": unknown.
    std::string boot;     // the kernel since its start
    std::string numbers;  // the PID namespace
};

PidSpace own_pid_space();

// How Survivors::ids begins.
std::string ids_at(const PidSpace& space);

// Decides from the scope alone whether these processes have ended, as they have if their machine
// has rebooted since. Nothing: the scope is the same, so the caller must check each process.
std::optional<bool> have_ended_at(const PidSpace& here, const std::string& ids);

// True only if this process can prove that all processes in `ids` (Survivors::ids) have ended.
bool have_ended(const std::string& ids);

}  // namespace memberd::failover
