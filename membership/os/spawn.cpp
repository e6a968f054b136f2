#include "membership/os/spawn.hpp"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <fcntl.h>
#include <string_view>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "detector/base/owned_fd.hpp"
#include "membership/base/process.hpp"

namespace memberd {
namespace {

// An ignored signal stays ignored after exec, which nohup and systemd rely on. So reset only the
// signals that the watchdog forwards, which must reach the program.
void reset_signals() {
    for (const int number : {SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2}) {
        std::signal(number, SIG_DFL);
    }
    sigset_t none;
    sigemptyset(&none);
    ::pthread_sigmask(SIG_SETMASK, &none, nullptr);
}

// The strings as exec wants them. They must outlive the result.
std::vector<char*> pointers_to(const std::vector<std::string>& strings) {
    std::vector<char*> pointers;
    pointers.reserve(strings.size() + 1);
    for (const std::string& text : strings) {
        pointers.push_back(const_cast<char*>(text.c_str()));
    }
    pointers.push_back(nullptr);
    return pointers;
}

// Adds the variables of this process that are not in `changed`.
void add_inherited(const Environment& changed, std::vector<char*>& environment) {
    for (char** entry = environ; *entry != nullptr; ++entry) {
        const std::string_view text = *entry;
        const std::string_view name = text.substr(0, text.find('='));
        if (std::ranges::none_of(changed,
                                 [name](const auto& change) { return change.first == name; })) {
            environment.insert(environment.end() - 1, *entry);
        }
    }
}

// Reports the error through the pipe. If that fails, the exit code still carries it.
[[noreturn]] void end_unstarted(int error, int report) {
    [[maybe_unused]] const ssize_t written = ::write(report, &error, sizeof error);
    ::_exit(exit_code_of_error(error));
}

// Runs after fork(), so it must not allocate: another thread may have held the allocator's lock.
[[noreturn]] void execute(const CommandLine& program,
                          char* const* arguments,
                          char* const* environment,
                          int death_signal,
                          int group,
                          int report) {
    ::prctl(PR_SET_PDEATHSIG, death_signal);
    if (group >= 0 && ::write(group, "0", 1) != 1) {
        end_unstarted(errno, report);
    }
    if (program.has_own_group) {
        ::setpgid(0, 0);
    }
    if (program.is_helper) {
        ::prctl(PR_SET_CHILD_SUBREAPER, 1);
        const OwnedFd nothing(::open("/dev/null", O_RDONLY));
        ::dup2(nothing.get(), STDIN_FILENO);
    }
    if (program.output >= 0) {
        ::dup2(program.output, STDOUT_FILENO);
        ::dup2(program.output, STDERR_FILENO);
    }
    reset_signals();
    ::execvpe(arguments[0], arguments, environment);
    end_unstarted(errno, report);
}

}  // namespace

std::string environment_variable(const char* name) {
    const char* const value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe)
    return value == nullptr ? "" : value;
}

CommandLine shell_command_line(const std::string& line) {
    return {{"/bin/sh", "-c", "eval \"unset MEMBERD_COMMAND; $MEMBERD_COMMAND\""},
            true,
            true,
            -1,
            {{"MEMBERD_COMMAND", line}}};
}

Spawned spawn(const CommandLine& program, const Environment& changed, int death_signal, int group) {
    Pipe report;  // exec closes it; an error is written to it.
    if (!report.open()) {
        return {-1, errno};
    }
    const std::vector<char*> arguments = pointers_to(program.arguments);
    Environment all = changed;
    all.insert(all.end(), program.environment.begin(), program.environment.end());
    std::vector<std::string> variables;
    for (const auto& [name, value] : all) {
        if (!value.empty()) {
            variables.emplace_back(name).append("=").append(value);
        }
    }
    std::vector<char*> environment = pointers_to(variables);
    add_inherited(all, environment);
    const pid_t pid = copy_process();
    if (pid == 0) {
        execute(program, arguments.data(), environment.data(), death_signal, group,
                report.writer.get());
    }
    int error = pid < 0 ? errno : 0;
    report.writer.reset();
    if (pid > 0) {
        int told = 0;
        ssize_t size = 0;
        do {
            size = ::read(report.reader.get(), &told, sizeof told);
        } while (size < 0 && errno == EINTR);
        if (size == sizeof told) {
            error = told;
            ::waitpid(pid, nullptr, 0);
        }
    }
    return {error == 0 ? pid : -1, error};
}

int exit_code_of_error(int error) {
    return error == ENOENT || error == ENOTDIR ? 127 : 126;
}

}  // namespace memberd
