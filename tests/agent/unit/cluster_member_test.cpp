// The loop that agents, embedded members and the simulator share.
#include "membership/member/cluster_member.hpp"

#include <string>
#include <utility>

#include <gtest/gtest.h>

#include "tests/support/unit/core_rig.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// A host without peers, which writes down what the loop asks of it.
class MemberLoop : public ::testing::Test, public LoopHooks, public Transport {
  protected:
    MemberLoop() {
        member.host = {this, nullptr, {this}};
        member.begin_view(rig.core.now + 1s);
    }

    std::string run_after(Duration time, Duration late = 0s, Duration clock_step = 0s) {
        const WallTime wall = time_after(rig.core.wall, time + clock_step);
        member.run_once({rig.core.now + time, wall}, late);
        return std::exchange(calls, "");
    }

    void request(const Endpoint& /*to*/, Bytes /*bytes*/, bool /*fresh*/) override {}

    void reply(ReplyToken /*to*/, Bytes /*bytes*/) override {}

    void forget(const Endpoint& /*peer*/) override {}

    void forget_all() override { calls += "disconnect "; }

    std::optional<Received> receive() override { return std::nullopt; }

    std::optional<LinkEvent> link_event() override { return std::nullopt; }

    void on_pause() override { calls += "pause "; }

    void on_clock_set() override { calls += "clock "; }

    void tick() override { calls += "tick "; }

    void end_iteration() override { calls += "end"; }

    tests::CoreRig rig;
    const ServiceNotifier systemd = ServiceNotifier::silent();
    ClusterMember member{rig.core, wanted_attributes({}, {}), systemd, nullptr};
    std::string calls;
};

TEST_F(MemberLoop, TicksOnceASecond) {
    EXPECT_EQ(run_after(999ms), "end");
    EXPECT_EQ(run_after(1ms), "tick end");
    EXPECT_EQ(run_after(999ms), "end");
}

TEST_F(MemberLoop, ClosesItsConnectionsOnlyAfterANotablePause) {
    const Duration limit = notable_pause(rig.core.timing);

    EXPECT_EQ(run_after(1min, limit), "tick end");
    EXPECT_EQ(run_after(1min, limit + 1ms), "disconnect pause tick end");
}

TEST_F(MemberLoop, ReportsAStepOfTheClockOnce) {
    EXPECT_EQ(run_after(1s, 0s, 1h), "clock tick end");
    EXPECT_EQ(run_after(1s), "tick end");
}

}  // namespace
}  // namespace memberd
