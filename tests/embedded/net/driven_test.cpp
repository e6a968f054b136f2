// Members that the application's own loop drives.
#include <atomic>
#include <filesystem>
#include <mutex>
#include <poll.h>
#include <stdexcept>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

#include <gtest/gtest.h>

#include "membership/cluster.hpp"
#include "membership/follow.hpp"
#include "tests/support/net/agent_process.hpp"
#include "tests/support/net/ports.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

class DrivenTest : public ::testing::Test {
  protected:
    void SetUp() override { ASSERT_TRUE(agents.start_all()); }

    JoinOptions options() {
        return {.name = "program",
                .seeds = {agents[0].address()},
                .listen = "127.0.0.1:" + std::to_string(free_port()),
                .driven = true};
    }

    // The loop of an application. Returns false if the condition isn't true in time.
    bool drive(Cluster& cluster, Clock::duration timeout, const std::function<bool()>& is_true) {
        const auto end = Clock::now() + timeout;
        while (!is_true()) {
            if (Clock::now() > end) {
                return false;
            }
            pollfd readable{cluster.fd(), POLLIN, 0};
            if (poll(&readable, 1, 100) > 0) {
                ++turns;
                is_in_turn = true;
                cluster.turn();
                is_in_turn = false;
            }
        }
        return true;
    }

    void drive_for(Cluster& cluster, Clock::duration time) {
        EXPECT_FALSE(drive(cluster, time, [] { return false; }));
    }

    std::string state() { return agents[1].state_of("program"); }

    TestCluster agents{2};
    int turns = 0;
    bool is_in_turn = false;
};

TEST_F(DrivenTest, TheLoopOfTheApplicationIsEnough) {
    Cluster cluster = join(options());
    const auto loop = std::this_thread::get_id();
    int calls = 0;
    const auto check = [&] {
        EXPECT_TRUE(is_in_turn);
        EXPECT_EQ(std::this_thread::get_id(), loop);
        ++calls;
    };
    const auto events = cluster.subscribe_events([&](const Batch& /*batch*/) { check(); });
    const auto moves =
        cluster.service("cache").subscribe_moves([&](const Move& /*move*/) { check(); });
    const auto instances = cluster.service("cache").subscribe_instances(
        [&](const InstanceChange& /*change*/) { check(); });

    Registration mine = cluster.serve("cache", 7000);
    mine.set_tags({{"version", "2"}});

    EXPECT_EQ(calls, 0) << "the application may hold a lock that its functions need";
    EXPECT_TRUE(drive(cluster, 10s, [&] {
        return calls >= 3 && cluster.view().members().size() == 3 && state() == "alive";
    }));
    Cluster other = connect(agents[1].runtime_dir());
    EXPECT_TRUE(drive(cluster, 10s, [&] {
        const auto caches = other.service("cache").instances();
        return caches.size() == 1 && caches[0].tags().contains("version");
    }));
    turns = 0;
    drive_for(cluster, 5s);
    EXPECT_EQ(state(), "alive");
    EXPECT_TRUE(drive(cluster, 10s, [&] { return !cluster.problem(); })) << cluster.problem().text;
    EXPECT_GE(turns, 4);
    EXPECT_LT(turns, 1000) << "the loop wakes for nothing";
}

// Takes 9 s.
TEST_F(DrivenTest, AMemberWhoseLoopStandsStillIsDeadUntilItGoesOn) {
    Cluster cluster = join(options());
    ASSERT_TRUE(drive(cluster, 10s, [&] { return state() == "alive"; }));
    int failures = 0;
    const auto events = cluster.subscribe_events([&](const Batch& batch) {
        for (const Event& event : batch.events) {
            failures += event.member && event.member->state == MemberState::Dead &&
                                event.member->name != "program"
                            ? 1
                            : 0;
        }
    });

    ASSERT_TRUE(eventually(15s, [&] { return state() == "dead"; }));

    EXPECT_TRUE(drive(cluster, 15s, [&] { return state() == "alive"; }));
    EXPECT_EQ(failures, 0) << "it has blamed others for its own pause";
}

TEST_F(DrivenTest, WhatAFunctionThrowsComesOutOfTurn) {
    Cluster cluster = join(options());
    int calls = 0;
    const auto events = cluster.subscribe_events([&](const Batch& /*batch*/) {
        if (++calls == 1) {
            throw std::runtime_error("mine");
        }
    });

    EXPECT_THROW(drive(cluster, 10s, [] { return false; }), std::runtime_error);

    static_cast<void>(cluster.serve("cache", 7000));
    is_in_turn = false;
    EXPECT_TRUE(drive(cluster, 10s, [&] { return calls > 1; })) << "it isn't called any more";
}

TEST_F(DrivenTest, TheLinesOfTheLogComeInTurn) {
    JoinOptions logged = options();
    int lines = 0;
    logged.on_log = [&](LogLevel /*level*/, std::string_view /*line*/) {
        EXPECT_TRUE(is_in_turn);
        ++lines;
    };
    Cluster cluster = join(logged);
    EXPECT_TRUE(drive(cluster, 10s, [&] { return lines > 0; }));
    is_in_turn = true;  // The destructor tells the last ones.
}

TEST_F(DrivenTest, AChildHasASilentDescriptor) {
    Cluster cluster = join(options());
    const pid_t child = fork();
    if (child == 0) {
        alarm(20);  // It hangs if another thread had a lock of AddressSanitizer during fork().
        pollfd readable{cluster.fd(), POLLIN, 0};
        const int woken = poll(&readable, 1, 1500);
        cluster.turn();
        _exit(woken == 0 && cluster.problem() ? 0 : 1);
    }
    int status = -1;
    EXPECT_TRUE(drive(cluster, 10s, [&] { return waitpid(child, &status, WNOHANG) == child; }));
    EXPECT_EQ(status, 0);
    EXPECT_EQ(state(), "alive");
}

TEST_F(DrivenTest, OthersHaveNoSuchDescriptor) {
    JoinOptions threaded = options();
    threaded.driven = false;
    Cluster joined = join(threaded);
    Cluster connected = connect(agents[0].runtime_dir());
    for (Cluster* const cluster : {&joined, &connected}) {
        EXPECT_THROW(static_cast<void>(cluster->fd()), ClusterError);
        EXPECT_THROW(cluster->turn(), ClusterError);
    }
}

// consul: with the name of a living member, a program can't stay. Its loop must not spin then.
TEST_F(DrivenTest, AMemberThatHasLostItsNameSaysSoAndIsSilent) {
    Cluster cluster = join(options());
    JoinOptions again = options();
    again.seeds = {};  // So it learns only later that there is another one.
    Cluster twin = join(again);
    std::thread asking([&] {
        static_cast<void>(agents[0].ask("join", {{"addresses", Document::array({again.listen})}}));
    });
    const auto both = [&] {
        twin.turn();
        return cluster.problem().kind == ProblemKind::Removed ||
               twin.problem().kind == ProblemKind::Removed;
    };
    EXPECT_TRUE(drive(cluster, 20s, both)) << cluster.problem().text << twin.problem().text;
    asking.join();
    Cluster& lost = twin.problem().kind == ProblemKind::Removed ? twin : cluster;
    lost.turn();
    pollfd readable{lost.fd(), POLLIN, 0};
    EXPECT_EQ(poll(&readable, 1, 2000), 0);
    EXPECT_THROW(static_cast<void>(lost.serve("cache", 7000)), ClusterError);
}

TEST_F(DrivenTest, ThereIsNoThreadButThoseOfZeroMqAndOfNames) {
    const auto count = [] {
        return std::distance(std::filesystem::directory_iterator("/proc/self/task"), {});
    };
    const auto before = count();
    Cluster cluster = join(options());
    EXPECT_LE(count() - before, 3);
}

}  // namespace
}  // namespace memberd::tests
