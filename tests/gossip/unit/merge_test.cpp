// How a member handles the deaths and silences that a partition leaves behind.
#include <algorithm>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/unit/engine_rig.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

class AfterAPartition : public ::testing::Test {
  protected:
    AfterAPartition() {
        rig.add_many(12);
        rig.run_until_connected(rig.peer("p00"), 20s);
    }

    void let_p01_return() {
        rig.hear_gossip(rig.peer("p00"), {dead(rig.peer("p01"), {"p00", "p02"})});
        rig.hear_gossip(rig.peer("p00"), {alive(rig.peer("p01"), 1)});
        rig.run_for(3s);
    }

    // p00 asks about the subject, which has been silent for it, but answers this member.
    void vouch_for(const char* subject, std::uint32_t silence_ms) {
        const Metadata& metadata = rig.peer(subject).metadata;
        rig.hear_ping_req(rig.peer("p00"), {1, metadata.name, metadata.instance, silence_ms}, 77);
        rig.run_for(10ms);
    }

    bool believes_at_once(const char* accused) {
        rig.run_for(400ms);
        rig.peer(accused).answers = false;
        rig.run_for(400ms);
        rig.hear_gossip(rig.peer("p00"), {dead(rig.peer(accused), {"p00", "p02"})});
        return rig.state_of(accused) == MemberState::Dead;
    }

    EngineRig rig;
};

TEST_F(AfterAPartition, AnAccuserThatHasReturnedSinceADeathDoesNotCount) {
    let_p01_return();

    rig.hear_sync(rig.peer("p00"), {dead(rig.peer("p03"), {"p01", "p02"}, 5),
                                    dead(rig.peer("p04"), {"p01", "p02"}, 2)});

    rig.run_for(8s);
    EXPECT_EQ(rig.state_of("p03"), MemberState::Alive);
    EXPECT_EQ(rig.state_of("p04"), MemberState::Dead);
    rig.run_for(1s);
    EXPECT_EQ(rig.state_of("p03"), MemberState::Dead);
}

TEST_F(AfterAPartition, AMemberRefutesAtOnceADeathWhoseAccuserHasReturnedSince) {
    let_p01_return();
    Said death = about_self(MemberState::Dead, 0);
    death.accusers = {"p01", "p02"};
    death.age_s = 5;

    rig.hear_gossip(rig.peer("p00"), {death});

    EXPECT_EQ(rig.engine.self().claim.incarnation, 1U);
}

TEST_F(AfterAPartition, AMemberThatReachesTwoLongSilentMembersDoubtsDeathsForAWhile) {
    vouch_for("p03", 1399);
    vouch_for("p04", 1400);
    EXPECT_TRUE(believes_at_once("p09"));

    vouch_for("p05", 1400);
    EXPECT_FALSE(believes_at_once("p10"));

    rig.run_for(10s);
    EXPECT_TRUE(believes_at_once("p11"));
}

TEST_F(AfterAPartition, ABridgeTakesNoRefusedConnectionForADeath) {
    vouch_for("p04", 1400);
    vouch_for("p05", 1400);
    ASSERT_FALSE(believes_at_once("p10"));

    rig.refuse(rig.peer("p10"));
    rig.run_for(100ms);

    EXPECT_NE(rig.state_of("p10"), MemberState::Dead) << "a firewall may reject this one link";
}

TEST_F(AfterAPartition, AConnectionThatEndsAfterALongSilenceIsNoSignOfAnEndedProcess) {
    const Endpoint address = rig.all_sent<Ping>().front()->to;
    Peer& subject = rig.peer_at(address);
    subject.answers = false;
    rig.run_for(15s);

    rig.engine.link(rig.now, {address, LinkState::Closed}, rig.out);

    const auto evidence = rig.engine.flight_recorder().about(subject.metadata.name);
    ASSERT_FALSE(evidence.empty());
    EXPECT_NE(evidence.back().kind, EvidenceKind::LinkLost);
}

TEST_F(AfterAPartition, AMemberOfALargeClusterContactsTheDeadInRandomOrder) {
    for (int i = 12; i < 140; ++i) {
        rig.add("p" + std::to_string(i));
    }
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
            contacted.push_back(peer.metadata.name);
        }
    }
    EXPECT_FALSE(std::ranges::is_sorted(contacted));
}

}  // namespace
}  // namespace memberd::tests
