#include "membership/addons/failover/process/programs.hpp"

#include <csignal>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "membership/config/words.hpp"

namespace memberd::failover {

bool ended_early(int status, Duration ran) {
    return status == 0 && ran < std::chrono::seconds(5);
}

std::string failure_text(int status) {
    return WIFSIGNALED(status) ? "killed by signal " + std::to_string(WTERMSIG(status))
                               : "exit code " + std::to_string(WEXITSTATUS(status));
}

std::string end_text(int status) {
    return (WIFSIGNALED(status) ? "was " : "ended with ") + failure_text(status);
}

std::string overdue_text(Duration stop_timeout) {
    return "the command has not stopped within " + duration_text(stop_timeout) +
           ", so it is killed";
}

int end_like(int status) {
    if (!WIFSIGNALED(status)) {
        return WEXITSTATUS(status);
    }
    const int number = WTERMSIG(status);
    const rlimit none{0, 0};  // The command has written its core already.
    ::setrlimit(RLIMIT_CORE, &none);
    std::signal(number, SIG_DFL);
    ::kill(::getpid(), number);
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, number);
    ::pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
    return 128 + number;
}

}  // namespace memberd::failover
