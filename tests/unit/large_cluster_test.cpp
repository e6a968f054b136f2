// How a member of a large cluster handles doubtful deaths, silence and late timers.
#include <algorithm>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "tests/unit/support/engine_rig.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

class InALargeCluster : public ::testing::Test {
  protected:
    InALargeCluster() {
        rig.add_many(140);
        rig.run_for(20s);
    }

    void fire_timers_late() {
        for (int i = 0; i < 100 && !rig.engine.lacks_cpu(); ++i) {
            rig.engine.advance(rig.now += 400ms, rig.out);
            rig.collect();
            rig.run_for(10ms);
        }
        ASSERT_TRUE(rig.engine.lacks_cpu());
    }

    EngineRig rig;
};

TEST_F(InALargeCluster, AnAccuserThatHasReturnedSinceADeathDoesNotCount) {
    rig.hear_gossip(rig.peer("p00"), {dead(rig.peer("p01"), {"p00", "p02"})});
    rig.hear_gossip(rig.peer("p00"), {alive(rig.peer("p01"), 1)});

    rig.hear_sync(rig.peer("p00"), {dead(rig.peer("p03"), {"p01", "p02"}, 5)});

    rig.run_for(30s);
    EXPECT_EQ(rig.state_of("p03"), MemberState::Alive);
    rig.run_for(5s);
    EXPECT_EQ(rig.state_of("p03"), MemberState::Dead);
}

TEST_F(InALargeCluster, WithoutCpuTimeARefusalRenewsARecentDeathButNotAnOldOne) {
    fire_timers_late();
    rig.hear_gossip(rig.peer("p00"), {dead(rig.peer("p03"), {"p01", "p02"}, 3),
                                      dead(rig.peer("p04"), {"p01", "p02"}, 15)});

    rig.refuse(rig.peer("p03"));
    rig.refuse(rig.peer("p04"));
    rig.run_for(3s);

    ASSERT_EQ(rig.state_of("p03"), MemberState::Dead);
    ASSERT_EQ(rig.state_of("p04"), MemberState::Dead);
    EXPECT_EQ(rig.said_of("p03").back().age_s, 0U);
    EXPECT_GE(rig.said_of("p04").back().age_s, 15U);
}

TEST_F(InALargeCluster, WithoutCpuTimeTwoRefusingSubjectsBeginABackoff) {
    fire_timers_late();

    rig.refuse(rig.peer(rig.engine.subjects().front()));
    EXPECT_LT(rig.engine.congestion_allowance(), 3s);
    rig.refuse(rig.peer(rig.engine.subjects().back()));
    EXPECT_EQ(rig.engine.congestion_allowance(), 3s);

    rig.run_for(20s);
    EXPECT_EQ(rig.engine.congestion_allowance(), 0s);
}

TEST_F(InALargeCluster, AConnectionThatEndsAfterALongSilenceIsNoSignOfAnEndedProcess) {
    const Endpoint address = rig.all_sent<Ping>().front()->to;
    Peer& subject = rig.peer_at(address);
    subject.answers = false;
    rig.run_for(15s);
    rig.engine.resumed(rig.now += 2s, 2s, rig.out);  // That drops the suspicion.

    rig.engine.link(rig.now, {address, LinkState::Closed}, rig.out);

    const auto evidence = rig.engine.flight_recorder().about(subject.profile.name);
    ASSERT_FALSE(evidence.empty());
    EXPECT_NE(evidence.back().kind, EvidenceKind::LinkLost);
}

TEST_F(InALargeCluster, AMemberContactsTheDeadInRandomOrder) {
    for (int i = 10; i < 40; ++i) {
        Peer& peer = rig.peer("p" + std::to_string(i));
        peer.answers = false;
        rig.hear_gossip(rig.peer("p00"), {dead(peer, {"p01", "p02"})});
    }
    rig.forget_past();

    rig.run_for(100s);

    std::vector<std::string> contacted;
    for (const Sent* ping : rig.all_sent<Ping>()) {
        if (const Peer& peer = rig.peer_at(ping->to); !peer.answers) {
            contacted.push_back(peer.profile.name);
        }
    }
    EXPECT_FALSE(std::is_sorted(contacted.begin(), contacted.end()));
}

}  // namespace
}  // namespace memberd::tests
