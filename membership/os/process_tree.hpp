// Finds the descendants of a process, and kills them together.
#pragma once

#include <map>
#include <set>
#include <string>
#include <sys/types.h>
#include <vector>

namespace memberd {

std::vector<pid_t> all_processes();

// As `ps` shows it. Empty if there is no such process.
std::string process_name(pid_t pid);

// Whether the process has received this signal, which it blocks, and hasn't taken it yet.
bool has_pending_signal(pid_t pid, int number);

std::vector<pid_t> descendants_of(pid_t ancestor);

// The same for many processes. Reads /proc only once.
std::map<pid_t, std::vector<pid_t>> descendants_of_each(const std::set<pid_t>& ancestors);

// The children of this process, also those that have ended and weren't waited for. None if /proc
// shows another PID namespace.
std::vector<pid_t> own_children();

// A process that is forked meanwhile may escape, so repeat the call until none is left.
void kill_descendants(pid_t ancestor);

// Kills a helper (see CommandLine) with its process group and its descendants. These may have left
// the group, as `setsid` does.
void kill_helper(pid_t helper);

}  // namespace memberd
