// A job is a small process that runs one command, and stops it with all that it has started.
//
//     caller  --- parent of --->  memberctl-job  --- parent of --->  command, and its orphans
//
// Neither a process group nor a cgroup keeps a command's processes together, because `timeout` and
// `su` leave them. But the job is a subreaper, so all of them remain its descendants.
//
// Only the job sends them signals, and enforces their stop timeout. It is a process of the caller's
// systemd unit, so it sees which signals systemd sends to all processes of that unit.
#pragma once

#include <csignal>
#include <cstdint>
#include <string>
#include <sys/types.h>
#include <vector>

#include "detector/base/owned_fd.hpp"
#include "membership/os/orderly_stop.hpp"
#include "membership/os/spawn.hpp"

namespace memberd {

inline constexpr const char* kJobName = "memberctl-job";

// What happens to the orphans of a command that ends by itself.
enum class Leftovers : std::uint8_t {
    Released,  // They run on, and the job exits.
    Kept,      // They run on below the job, which the caller can still stop. SIGKILL releases them.
    Stopped,
};

// The job reads these bytes, and an upgrade may have replaced its program. So raise kJobFormat
// when you change their meaning, or that of a report or an order.
inline constexpr int kJobFormat = 1;

struct JobRules {
    StopRules stop;
    Leftovers leftovers = Leftovers::Released;
    bool has_own_group = false;  // See CommandLine.
    // When the calling thread ends, the job stops its processes. Otherwise it dies at once.
    bool outlives_caller = true;
    int death_signal = SIGKILL;  // what the command gets if the job dies
    int reports = -1;            // a pipe for JobReport, which many jobs can share
    int input = -1;              // -1: that of the caller
    int output = -1;             // stdout and stderr; -1: those of the caller
    int control_group = -1;      // See spawn().
};

struct JobReport {
    bool is_overdue = false;  // The job kills its processes. Otherwise the command has ended.
    int status = 0;           // of that command, as from waitpid()
    pid_t job = 0;
    Instant told_to_stop_at = kNever;  // kNever: the command has ended by itself.
    bool has_systemd_stopped = false;  // It has sent the stop signal to the whole unit.
};

// Opens the program memberctl-job beside this one. The descriptor outlasts an upgrade.
OwnedFd open_job_program();

// Returns the job when its command has been executed, or else the error. The job exits with 0
// after its last process. If `program` is missing or doesn't work, a copy of this process becomes
// the job, which only costs more memory.
Spawned start_job(const OwnedFd& program,
                  const std::vector<std::string>& command,
                  const Environment& changed,
                  const JobRules& rules);

// Has the job signal its command. SIGTERM and SIGINT begin a stop, and SIGKILL ends all its
// processes. `is_from_systemd`: systemd has sent the signal to the caller, and so may be sending it
// to all processes of the unit.
void signal_job(pid_t job, int number, bool is_from_systemd = false);

// Like kill(), but spares a process that systemd has signalled, because many programs take a second
// signal for "exit at once".
void signal_once(pid_t pid, int number, bool has_systemd_signalled_unit);

// What start_job() sends. The strings follow, each with a null byte: the command's words, and then
// names and values of variables. The job answers with one byte before it starts the command, and
// with an errno afterwards.
struct JobRequest {
    int format = kJobFormat;
    pid_t caller = 0;
    std::size_t word_count = 0;
    std::size_t string_bytes = 0;
    JobRules rules;
};

// The job's own side. Requires that all signals are blocked.
[[noreturn]] void run_job(int socket);

}  // namespace memberd
