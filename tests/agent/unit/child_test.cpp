#include "membership/os/child.hpp"

#include <chrono>
#include <csignal>
#include <string>

#include <gtest/gtest.h>

#include "membership/os/process_stat.hpp"

namespace memberd {
namespace {

bool is_child_alive(const std::string& pid) {
    const auto stat = stat_of_process(std::stoi(pid));
    return stat && !stat->has_ended();
}

TEST(Child, TheExitStatusIsKnownAlthoughSigchldIsIgnored) {
    const std::chrono::seconds limit(60);
    const auto previous = std::signal(SIGCHLD, SIG_IGN);

    const Ran ran = run_to_end({"false"}, limit);
    const Result<RunResult> limited = run_limited({"false"}, "", limit, -1);
    std::signal(SIGCHLD, previous);

    EXPECT_EQ(ran.exit_code, 1);
    ASSERT_TRUE(limited);
    EXPECT_EQ(limited->code, 1);
}

TEST(Child, AProgramThatEndsInTimeMayLeaveADaemon) {
    const Ran ran =
        run_to_end({"sh", "-c", "sleep 60 >/dev/null 2>&1 & echo $!"}, std::chrono::seconds(60));

    EXPECT_EQ(ran.exit_code, 0);
    ASSERT_TRUE(is_child_alive(ran.output));
    ::kill(std::stoi(ran.output), SIGKILL);
}

// Takes 4 s.
TEST(Child, NeitherAnOrphanNorAClosedOutputEscapesTheLimit) {
    for (const char* const script : {"sleep 60 & echo $!", "echo $$; exec sleep 60 >&- 2>&-"}) {
        const Ran ran = run_to_end({"sh", "-c", script}, std::chrono::seconds(2));

        EXPECT_EQ(ran.exit_code, -1) << script;
        EXPECT_FALSE(is_child_alive(ran.output)) << script;
    }
}

}  // namespace
}  // namespace memberd
