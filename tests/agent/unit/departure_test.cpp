// How a member ends: by a leave or an announced restart, and how long it waits for handoffs.
#include "membership/member/departure.hpp"

#include <csignal>

#include <gtest/gtest.h>

#include "membership/addons/services/registry/handoff_progress.hpp"
#include "tests/support/unit/core_rig.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;
using tests::request;

class DepartureTest : public ::testing::Test {
  protected:
    // A local program reports the progress of its handoff.
    void say(KeyReport keys, std::uint32_t weight_milli) {
        ServiceInstance game;
        game.service = "game";
        game.weight_milli = weight_milli;
        game.keys = keys;
        if (is_guarded) {
            game.tags = {{"memberd.history", "1"}};
        }
        handoffs.on_instance_changed(game);
        ASSERT_TRUE(rig.core.engine.put_service(rig.core.now, game, rig.core.out));
        departure.advance();
    }

    [[nodiscard]] MemberState state() const { return rig.core.engine.self().claim.state; }

    bool is_guarded = false;
    tests::CoreRig rig;
    HandoffProgress handoffs{rig.core};
    ServiceNotifier systemd;
    Departure departure{rig.core, systemd};
};

TEST_F(DepartureTest, AnswersAndLingersOnceTheOthersKnow) {
    departure.serve_leave(rig.program, request("leave"));
    departure.advance();
    EXPECT_TRUE(rig.core.is_stopping);
    EXPECT_FALSE(rig.reply());
    departure.acknowledged(3);
    departure.advance();
    EXPECT_EQ(rig.reply()->at("acknowledged"), 3);
    EXPECT_FALSE(departure.exit_code());

    rig.pass(150ms);
    departure.advance();

    EXPECT_EQ(departure.exit_code(), ExitCode::LeftCleanly);
}

// Without the agent, programs could hand over nothing.
TEST_F(DepartureTest, WaitsUntilProgramsHaveHandedOverTheirKeys) {
    say({.run = 7, .ring = 1, .step = 3}, 1000);  // It is done with this ring.
    departure.on_signal(SIGTERM);
    departure.advance();
    EXPECT_TRUE(rig.core.gives_up_keys);
    EXPECT_EQ(state(), MemberState::Alive);

    say({.run = 7, .ring = 2, .step = 5}, 0);
    EXPECT_EQ(state(), MemberState::Alive);
    say({.run = 7, .ring = 2, .step = 7}, 0);
    EXPECT_EQ(state(), MemberState::Left);
}

// At a shutdown, the agent and the program get SIGTERM at the same time.
TEST_F(DepartureTest, WaitsForAProgramThatHasJustBegunToStop) {
    say({.run = 7, .ring = 1, .step = 3}, 1000);
    say({.run = 7, .ring = 1, .step = 3}, 0);
    departure.on_signal(SIGTERM);
    departure.advance();
    EXPECT_EQ(state(), MemberState::Alive);

    say({.run = 7, .ring = 2, .step = 7}, 0);
    EXPECT_EQ(state(), MemberState::Left);
}

TEST_F(DepartureTest, DoesNotWaitForEverForAProgramThatKeepsItsKeys) {
    say({.run = 7, .ring = 1, .step = 3}, 1000);
    departure.on_signal(SIGTERM);
    EXPECT_LE(departure.next_deadline(), rig.core.now + 6s);
    departure.on_signal(SIGTERM);  // A second signal ends that wait.
    departure.advance();

    EXPECT_EQ(rig.core.engine.self().claim.state, MemberState::Left);
}

TEST_F(DepartureTest, WaitsLongerForAReplicaThatHasFlushedItsKeys) {
    is_guarded = true;
    say({.run = 7, .ring = 1, .step = 3}, 1000);
    departure.on_signal(SIGTERM);

    say({.run = 7, .ring = 2, .step = 4}, 0);
    EXPECT_EQ(departure.next_deadline(), rig.core.now + 6s);
    say({.run = 7, .ring = 2, .step = 5}, 0);
    EXPECT_EQ(departure.next_deadline(), rig.core.now + 36s);
}

TEST_F(DepartureTest, WaitsNoLongerForAReplicaThatHasNoKeys) {
    is_guarded = true;
    say({.run = 7, .ring = 1, .step = 1}, 0);
    departure.on_signal(SIGTERM);
    departure.advance();

    EXPECT_EQ(departure.next_deadline(), rig.core.now + 6s);
}

TEST_F(DepartureTest, EndsAlthoughNobodyAcknowledges) {
    departure.on_signal(SIGTERM);
    for (int i = 0; i < 100; ++i) {
        rig.pass(100ms);
        departure.advance();
    }

    EXPECT_EQ(departure.exit_code(), ExitCode::LeftCleanly);
}

// The machine may be away for longer than others wait for it. So its keys move at once.
TEST_F(DepartureTest, InMaintenanceARestartIsALeave) {
    rig.core.saved.overrides.maintenance = Maintenance();
    departure.on_signal(SIGUSR1);
    EXPECT_EQ(rig.core.engine.self().claim.state, MemberState::Left);

    tests::CoreRig other;
    Departure restart(other.core, systemd);
    restart.on_signal(SIGUSR1);
    EXPECT_EQ(other.core.engine.self().claim.state, MemberState::Alive);
}

// Others would wait 30 s for an agent that can't listen there any more.
TEST_F(DepartureTest, AnnouncesNoRestartIfItsAddressIsLost) {
    const std::uint32_t before = rig.core.engine.self().claim.incarnation;
    rig.core.lost_address = "10.0.0.4";

    departure.on_signal(SIGUSR1);
    rig.pass(150ms);
    departure.advance();

    EXPECT_EQ(rig.core.engine.self().claim.incarnation, before);
    EXPECT_EQ(departure.exit_code(), ExitCode::LeftCleanly);
}

TEST_F(DepartureTest, TheSigtermAfterAPreStopHookIsNoSecondSignal) {
    departure.on_signal(SIGUSR1);
    departure.on_signal(SIGTERM);
    EXPECT_FALSE(departure.exit_code());

    departure.on_signal(SIGTERM);
    EXPECT_EQ(departure.exit_code(), ExitCode::FailedRunning);
}

TEST_F(DepartureTest, ASecondSignalEndsItAtOnce) {
    departure.on_signal(SIGTERM);
    departure.on_signal(SIGTERM);

    EXPECT_EQ(departure.exit_code(), ExitCode::FailedRunning);
}

TEST_F(DepartureTest, AFailureOfAnyPartEndsTheAgent) {
    rig.core.failure = "the name is taken";
    rig.core.saved.restarts.starts = {1, 2, 3, 4};
    departure.advance();

    EXPECT_EQ(departure.exit_code(), ExitCode::FailedRunning);
    EXPECT_EQ(rig.core.saved.restarts, CrashLoop()) << "it didn't crash";
    EXPECT_TRUE(rig.core.must_save);
}

}  // namespace
}  // namespace memberd
