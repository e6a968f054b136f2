// Starts other processes. Part of the client package.
//
// memberd's libraries and programs start every process through these functions, except a job
// (os/job.hpp). Each can fail, because the system may be at its process limit.
#pragma once

#include <string>
#include <sys/types.h>
#include <vector>

namespace memberd {

// Standard input and output of a program. -1: that of this process.
struct ProgramFiles {
    int input = -1;
    int output = -1;
    int errors = -1;
};

enum class ProgramSignals {
    Inherited,
    // Resets the signals, so the program can be ended even if this thread blocks them. Ctrl-C ends
    // both processes.
    Default,
};

// Starts the first word of the command, which is searched in PATH if it has no slash. Doesn't copy
// this process, so that a large one doesn't pause. Returns 0, or the value of errno.
[[nodiscard]] int start_program(const std::vector<std::string>& command,
                                const ProgramFiles& files,
                                ProgramSignals signals,
                                pid_t& pid);

// Like fork(): returns 0 in the child, and -1 with errno on failure. The child has one thread, and
// must not wait for a lock that another thread held.
[[nodiscard]] pid_t copy_process();

}  // namespace memberd
