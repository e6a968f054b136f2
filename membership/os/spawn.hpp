// Starts the programs that the watchdog supervises: the command of `memberctl run`, its checks and
// hooks.
//
// A child needs its death signal and its control group before exec, and the posix_spawn() of
// glibc 2.36 sets neither.
#pragma once

#include <string>
#include <sys/types.h>
#include <utility>
#include <vector>

namespace memberd {

using Environment = std::vector<std::pair<std::string, std::string>>;

// Empty if the variable isn't set.
std::string environment_variable(const char* name);

struct CommandLine {
    std::vector<std::string> arguments;  // The first is looked up in PATH.
    bool has_own_group = false;          // a process group, which the terminal's signals miss
    // A helper is a shell that reads nothing from the terminal. It is the subreaper of its
    // processes, so that kill_helper() finds them all.
    bool is_helper = false;
    int output = -1;               // where it writes; -1: where this process writes
    Environment environment = {};  // added to that of this process
};

// A program that the shell runs, such as a health check. The line may hold a password, and every
// user can read the arguments of a process. So the shell gets the line in its environment.
CommandLine shell_command_line(const std::string& line);

struct Spawned {
    pid_t pid = -1;
    int error = 0;  // why it could not be executed, as in errno; 0 if it runs
};

// Returns when the program has been executed, or has failed to. `changed` is set in its
// environment; an empty value removes the name. The program gets `death_signal` when the caller
// dies. `group` is the `cgroup.procs` of a control group that it joins first; -1: none.
Spawned spawn(const CommandLine& program,
              const Environment& changed,
              int death_signal,
              int group = -1);

// The exit code for a program that could not be executed: 127 if there is none, else 126.
int exit_code_of_error(int error);

}  // namespace memberd
