// What /proc says about real processes.
#include "membership/os/process_stat.hpp"

#include <csignal>
#include <pthread.h>
#include <sched.h>
#include <string>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <gtest/gtest.h>

#include "membership/os/service_owner.hpp"

namespace memberd {
namespace {

// Returns once the child's first thread has ended. Its second one waits for a signal.
pid_t fork_without_first_thread() {
    const pid_t child = ::fork();
    if (child == 0) {
        ::prctl(PR_SET_NAME, "a) Z 1\n(b");
        pthread_t second{};
        ::pthread_create(
            &second, nullptr,
            [](void*) -> void* {
                ::pause();
                ::_exit(0);
            },
            nullptr);
        ::syscall(SYS_exit, 0);
    }
    while (!stat_in_folder("/proc/" + std::to_string(child)).value().has_ended()) {
        ::sched_yield();
    }
    return child;
}

TEST(ProcessStat, AProcessRunsUntilItsLastThreadHasEnded) {
    const pid_t child = fork_without_first_thread();
    siginfo_t change{};

    const ProcessStat stat = stat_of_process(child).value_or(ProcessStat());
    const ServiceOwner owner = owner_with(child);
    EXPECT_EQ(stat.name, "a) Z 1\n(b");
    EXPECT_EQ(stat.parent, ::getpid());
    EXPECT_EQ(stat.session, ::getsid(0));
    EXPECT_GE(stat.started, stat_of_process(::getpid()).value().started);
    EXPECT_TRUE(is_running(owner));

    ::kill(child, SIGSTOP);
    ::waitid(P_PID, static_cast<id_t>(child), &change, WSTOPPED);
    EXPECT_TRUE(is_shown_as_stopped(owner));

    ::kill(child, SIGKILL);
    ::waitid(P_PID, static_cast<id_t>(child), &change, WEXITED | WNOWAIT);
    EXPECT_FALSE(is_running(owner));

    ::waitpid(child, nullptr, 0);
    EXPECT_FALSE(stat_of_process(child));
}

}  // namespace
}  // namespace memberd
