// Runs other programs to their end, each below a job (job.hpp). The first word of each command is
// the program. It is searched in PATH if its name has no slash. A program that ends in time may
// leave a daemon behind.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "membership/base/process.hpp"

namespace memberd {

// Each program that starts others calls this first. A parent may have left SIGCHLD ignored, and the
// kernel then discards the exit status of every child. Other signals stay ignored, for nohup.
void reset_child_signal();

struct Ran {
    int exit_code = -1;  // -1: it didn't end in time, a signal killed it, or its status is unknown
    std::string output;  // stdout and stderr
};

// Runs the program with `input` on its stdin, and captures its output until that is closed. Kills
// it after `limit`, with all that it has started.
Ran run_to_end(const std::vector<std::string>& command,
               std::chrono::seconds limit,
               const std::string& input = "");

enum class RunEnd : std::uint8_t {
    Exited,       // by itself; `code` is its exit code, or 128 + the signal that killed it
    TimedOut,     // it was stopped
    Interrupted,  // the caller's descriptor became readable, so it was stopped
};

struct RunResult {
    RunEnd end = RunEnd::Exited;
    int code = 0;
};

// Runs the program with `input` as its standard input. If the limit is over, or if `interrupt`
// becomes readable, it and its orphans get SIGTERM, and SIGKILL 2 s later. Returns an Error
// (NotFound) if it can't be started, or (System) if its exit status is unknown.
Result<RunResult> run_limited(const std::vector<std::string>& command,
                              const std::string& input,
                              Duration limit,
                              int interrupt);

// The path of a program that is installed beside this one, or just its name if there is none.
std::string program_beside(const std::string& name);

}  // namespace memberd
