// When a member of a pair counts a return, after a pause or a restart.
#include <algorithm>
#include <cstddef>

#include <gtest/gtest.h>

#include "tests/support/unit/engine_rig.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

class InAPair : public ::testing::Test {
  protected:
    InAPair() { first.run_for(10s); }

    static std::ptrdiff_t returns_soon(EngineRig& rig) {
        rig.run_for(6s);
        return std::ranges::count_if(rig.changes, [](const SeenChange& change) {
            return change.kind == ChangeKind::Returned;
        });
    }

    void pause(Duration length) {
        peer.answers = false;  // The rig can't delay an ack that is on its way.
        first.run_for(10ms);
        peer.answers = true;
        first.engine.resumed(first.now += length, length, first.out);
        first.collect();
    }

    void announce_restart() {
        first.engine.announce_restart(first.now, first.out);
        first.collect();
    }

    // The returns of the run that follows `run`. The peer gives up on it after the restart's grace.
    static std::ptrdiff_t returns_after(EngineRig& run, Duration away, Duration silence) {
        RigOptions options;
        options.self.instance = 0xdef;
        EngineRig next(options);
        Peer& same = next.add_stranger("ash");
        EXPECT_TRUE(next.engine.inherit_table(next.now, run.engine.hand_over_table(run.now), away,
                                              next.out));
        same.answers = false;
        next.collect();
        next.run_for(silence);
        same.answers = true;
        if (away + silence > options.timing.membership.restart_grace) {
            same.lists_since = next.now;
        }
        return returns_soon(next);
    }

    EngineRig first;
    Peer& peer = first.add("ash");
};

TEST_F(InAPair, APauseIsAReturnOnlyIfThePeerCanHaveGivenUp) {
    pause(9s);
    EXPECT_EQ(returns_soon(first), 0);

    pause(12s);
    EXPECT_EQ(returns_soon(first), 1);
}

TEST_F(InAPair, AShortPauseIsAReturnIfThePeerHasRestarted) {
    pause(4s);
    ++peer.generation;
    ++peer.metadata.instance;
    peer.lists_since = first.now;
    first.hear_gossip(peer, {alive(peer)});

    EXPECT_EQ(returns_soon(first), 1);
}

TEST_F(InAPair, ARestartIsAReturnOnlyBeyondItsGrace) {
    announce_restart();
    first.hear_leave_ack(peer, first.all_sent<Leave>().at(0)->body<Leave>().sequence);

    EXPECT_EQ(returns_after(first, 25s, 0s), 0);
    EXPECT_EQ(returns_after(first, 25s, 7s), 1);
}

TEST_F(InAPair, ARestartIsAReturnIfThePeerHasMissedItsAnnouncement) {
    announce_restart();

    EXPECT_EQ(returns_after(first, 5s, 0s), 1);
}

// The peer's ack of the second announcement says nothing about the time of the first restart.
TEST_F(InAPair, AReturnThatIsDueOutlastsAnAcknowledgedRestart) {
    announce_restart();
    RigOptions options;
    options.self.instance = 0xbcd;
    EngineRig second(options);
    Peer& same = second.add_stranger("ash");
    same.answers = false;
    ASSERT_TRUE(second.engine.inherit_table(second.now, first.engine.hand_over_table(first.now), 5s,
                                            second.out));
    second.engine.announce_restart(second.now, second.out);
    second.collect();
    second.hear_leave_ack(same, second.all_sent<Leave>().at(0)->body<Leave>().sequence);

    EXPECT_EQ(returns_after(second, 3s, 0s), 1);
}

}  // namespace
}  // namespace memberd::tests
