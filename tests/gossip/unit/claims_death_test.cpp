// Deaths that others report, the records of dead members, and when these are forgotten.
#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/unit/engine_rig.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;
using namespace std::chrono;

class Deaths : public ::testing::Test {
  protected:
    Deaths() {
        rig.add_many(6);
        rig.run_for(1s);
        rig.forget_past();
    }

    Peer& a() { return rig.peer("p00"); }

    Peer& x() { return rig.peer("p01"); }

    std::size_t times_told(std::string_view name) {
        std::size_t count = 0;
        for (const Sent& each : rig.sent) {
            for (const Said& said : each.updates()) {
                count += said.name == name ? 1 : 0;
            }
        }
        return count;
    }

    EngineRig rig;
};

TEST_F(Deaths, ReportedWithTwoLivingAccusersAreBelieved) {
    rig.hear_gossip(a(), {dead(x(), {"p00", "p02"})});
    EXPECT_EQ(rig.state_of("p01"), MemberState::Dead);
    EXPECT_EQ(rig.engine.status(rig.now).dead, 1U);
}

TEST_F(Deaths, ReportedWithTooFewLivingAccusersOnlyCauseAPing) {
    rig.hear_gossip(a(), {dead(rig.peer("p05"), {"p00", "p02"})});
    const std::vector<std::vector<std::string>> too_few{
        {}, {"p00"}, {"p00", "p05"}, {"p00", "nobody"}, {"p00", "p01"}};
    for (const auto& accusers : too_few) {
        rig.run_for(1s);
        rig.forget_past();
        rig.hear_gossip(a(), {dead(x(), accusers)});
        EXPECT_EQ(rig.state_of("p01"), MemberState::Alive);
        EXPECT_EQ(rig.count<Ping>(&x()), 1U);
    }
    const auto evidence = rig.engine.flight_recorder().about("p01");
    EXPECT_TRUE(std::ranges::any_of(
        evidence, [](const EvidenceEntry& e) { return e.kind == EvidenceKind::DeathNotBelieved; }));
}

// Right after a cut, reports of deaths may come from its other side, and must wait. But an
// accusation that nobody repeats is no sign that a cut has ended.
TEST(ReportedDeaths, WaitAfterASuspectHasAnsweredButNotAfterItsAccusationHasExpired) {
    for (const bool answers : {true, false}) {
        EngineRig rig;
        rig.add_many(30);
        rig.run_until_connected(rig.peer("p00"), 30s);
        const auto subjects = rig.engine.subjects();
        int number = 10;
        while (std::ranges::contains(subjects, "p" + std::to_string(number))) {
            ++number;
        }
        Peer& accused = rig.peer("p" + std::to_string(number));
        accused.answers = answers;
        rig.hear_suspicion(rig.peer("p00"), {&accused}, 2s, 77);
        ASSERT_EQ(rig.state_of(accused.metadata.name), MemberState::Suspect);
        const Instant end = rig.now + 60s;
        while (rig.state_of(accused.metadata.name) == MemberState::Suspect && rig.step(end)) {
        }
        ASSERT_EQ(rig.state_of(accused.metadata.name), MemberState::Alive);

        rig.hear_gossip(rig.peer("p00"), {dead(rig.peer("p01"), {"p00", "p02"})});
        EXPECT_EQ(rig.state_of("p01") == MemberState::Dead, !answers);
    }
}

// The other side of a partition reports 60 deaths, which no accused refutes.
TEST(ReportedDeaths, WaitLongOnlyIfThisMemberHasDiedInASmallGroup) {
    for (const auto& [was_cut_off, has_died] :
         {std::pair(true, true), std::pair(true, false), std::pair(false, true)}) {
        EngineRig rig;
        rig.add_many(90);
        rig.run_for(30s);
        for (const bool answers : {!was_cut_off, true}) {
            for (int number = 0; number < 80; ++number) {
                rig.peer((number < 10 ? "p0" : "p") + std::to_string(number)).answers = answers;
            }
            rig.run_for(10s);
        }
        std::vector<Said> deaths;
        for (int number = 30; number < 90; ++number) {
            deaths.push_back(dead(rig.peer("p" + std::to_string(number)), {"p00", "p02"}, 16));
        }
        if (has_died) {
            deaths.push_back(about_self(MemberState::Dead, 0));
            deaths.back().age_s = 16;
        }

        rig.hear_sync(rig.peer("p00"), deaths);

        rig.run_for(6s);
        EXPECT_EQ(rig.engine.status(rig.now).dead, was_cut_off && has_died ? 0U : 60U);
        rig.run_for(4s);
        EXPECT_EQ(rig.engine.status(rig.now).dead, 60U);
    }
}

// It learns from the acks whether it was removed.
TEST_F(Deaths, AreToldToTheDeadMemberInEachAck) {
    x().answers = false;
    rig.hear_gossip(a(), {dead(x(), {"p00", "p02"})});
    ASSERT_EQ(rig.state_of("p01"), MemberState::Dead);
    rig.run_for(3s);
    rig.forget_past();
    for (std::uint32_t i = 0; i < 50; ++i) {
        rig.hear_ping(x(), 900 + i, 100 + i);
        rig.run_for(1ms);
    }
    const auto acks = rig.all_sent<Ack>();
    EXPECT_EQ(acks.size(), 50U);
    for (const Sent* ack : acks) {
        EXPECT_EQ(ack->updates().size(), 1U);
    }
    EXPECT_EQ(rig.count<Gossip>(), 0U);
}

TEST_F(Deaths, ThatAreNotBelievedCauseFewPings) {
    for (int i = 0; i < 10'000; ++i) {
        rig.hear_gossip(a(), {dead(x(), {"p00"})});
    }
    EXPECT_LE(rig.count<Ping>(&x()), 10U);
}

TEST_F(Deaths, AmongThreeMembersNeedBothOthersAsAccusers) {
    EngineRig three;
    Peer& p = three.add("p");
    Peer& q = three.add("q");
    three.hear_gossip(p, {dead(q, {"p"})});
    EXPECT_EQ(three.state_of("q"), MemberState::Alive);
    three.hear_gossip(p, {dead(q, {"p", "self"})});
    EXPECT_EQ(three.state_of("q"), MemberState::Dead);
}

TEST_F(Deaths, AreToldToTheAccusedOnceMoreIfAPartitionHealsMeanwhile) {
    rig.peer("p05").answers = false;
    rig.hear_gossip(a(), {dead(rig.peer("p05"), {"p00", "p02"})});
    rig.run_for(10s);
    rig.forget_past();
    rig.hear_gossip(a(), {dead(x(), {"p00", "p02"})}, 7);  // doubtful: the connection is new
    const Instant end = rig.now + 2s;
    while (times_told("p01") < 3 && rig.step(end)) {
    }
    ASSERT_EQ(times_told("p01"), 3U);
    rig.run_for(1ms);

    rig.hear_gossip(a(), {alive(rig.peer("p05"), 1)});
    rig.run_for(800ms);

    EXPECT_EQ(times_told("p01"), 4U);
    EXPECT_EQ(rig.state_of("p01"), MemberState::Alive);
    rig.run_for(800ms);
    EXPECT_EQ(rig.state_of("p01"), MemberState::Dead);
}

// A cut has ended. News from the other side say that members of this side are dead.
TEST_F(Deaths, JustAfterASilenceAreToldToTheAccusedFirst) {
    Peer& silent = rig.peer("p03");
    silent.answers = false;
    rig.run_for(9s);  // It was pinged in the first 7 s.
    rig.hear_gossip(silent, {dead(x(), {"p02", "p04"})});
    EXPECT_EQ(rig.state_of("p01"), MemberState::Alive);
    rig.hear_gossip(x(), {alive(x(), 1)});
    rig.run_for(3s);
    EXPECT_EQ(rig.state_of("p01"), MemberState::Alive);
}

// When a short partition heals, this member may have no other sign of it yet.
TEST(ReportedDeaths, WaitIfTheSenderHasOnlyJustConnected) {
    const auto is_believed = [](std::initializer_list<ReplyToken> pings, Duration before) {
        EngineRig rig;
        rig.add_many(60);
        rig.run_for(10s);
        const auto subjects = rig.engine.subjects();
        std::vector<std::string> others;
        for (int number = 10; others.size() < 2; ++number) {
            const std::string name = "p" + std::to_string(number);
            if (!std::ranges::contains(subjects, name)) {
                others.push_back(name);
            }
        }
        for (const ReplyToken token : pings) {
            rig.hear_ping(rig.peer(others[0]), 1, token);
            rig.run_for(before);
        }
        rig.hear_gossip(rig.peer(others[0]), {dead(rig.peer(others[1]), {"p00", "p02"})}, 7);
        return rig.state_of(others[1]) == MemberState::Dead;
    };

    EXPECT_TRUE(is_believed({7}, 3s));
    EXPECT_FALSE(is_believed({}, 0s)) << "it has never spoken";
    EXPECT_FALSE(is_believed({7}, 1s)) << "it has only just begun to";
    EXPECT_FALSE(is_believed({6}, 3s)) << "it has replaced its connection";
    EXPECT_FALSE(is_believed({6, 7}, 1500ms)) << "it has just replaced its connection";
}

TEST_F(Deaths, FromASuspectAreToldToTheAccusedFirst) {
    rig.peer("p03").answers = false;
    rig.hear_suspicion(a(), {&rig.peer("p03")}, 1ms);
    ASSERT_EQ(rig.state_of("p03"), MemberState::Suspect);

    rig.hear_gossip(rig.peer("p03"), {dead(x(), {"p02", "p04"})});

    EXPECT_EQ(rig.state_of("p01"), MemberState::Alive);
}

// Each gossip hop waits that long, so the waits add up.
TEST_F(Deaths, WaitForARefutationForLimitedTimeUnderLoad) {
    rig.run_for(12s);
    for (int i = 0; i < 6; ++i) {
        rig.peer("p0" + std::to_string(i)).delay = 601ms;
    }
    rig.run_for(40s);
    rig.hear_sync(a(), {with_metadata(dead(x(), {"p00", "p02"}), x()),
                        with_metadata(dead(rig.peer("p03"), {}), rig.peer("p03"))});
    const Instant heard = rig.now;
    rig.run_for(40s);

    EXPECT_GE(rig.time_of("p01", MemberState::Dead), heard + 6s);
    EXPECT_LE(rig.time_of("p01", MemberState::Dead), heard + 9s);
    EXPECT_EQ(rig.time_of("p03", MemberState::Dead), heard + 3 * (2800ms + 8 * 550ms))
        << "it has no accusers";
}

// Where hundreds fail at once, everybody is busy for a while. That is no cut.
TEST_F(Deaths, AreBelievedAtOnceWhileAllAnswersAreLate) {
    for (int i = 0; i < 6; ++i) {
        rig.peer("p0" + std::to_string(i)).delay = 600ms;
    }
    rig.run_for(12s);
    x().answers = false;
    rig.run_for(1s);
    rig.hear_gossip(a(), {dead(x(), {"p02", "p04"})});
    EXPECT_EQ(rig.state_of("p01"), MemberState::Dead);
}

TEST_F(Deaths, LearnedFromASyncWaitForARefutation) {
    x().answers = false;
    rig.hear_sync(a(), {with_metadata(dead(x(), {"p00", "p02"}), x())});
    EXPECT_EQ(rig.state_of("p01"), MemberState::Alive);
    rig.run_for(1499ms);
    EXPECT_EQ(rig.state_of("p01"), MemberState::Alive);
    std::size_t told = 0;
    for (const Sent* each : rig.all_sent<Gossip>(&x())) {
        told += each->updates().front().claim.state == MemberState::Dead ? 1 : 0;
    }
    EXPECT_EQ(told, 3U);
    rig.run_for(751ms);
    EXPECT_EQ(rig.state_of("p01"), MemberState::Dead);
}

TEST_F(Deaths, LearnedFromASyncAreDroppedAfterARefutation) {
    rig.hear_sync(a(), {with_metadata(dead(x(), {"p00", "p02"}), x())});
    rig.run_for(700ms);
    rig.hear_gossip(x(), {alive(x(), 1)});
    rig.run_for(3s);
    EXPECT_EQ(rig.state_of("p01"), MemberState::Alive);
    EXPECT_EQ(rig.time_of("p01", MemberState::Dead), kNever);
}

TEST_F(Deaths, EndOnlyWithAHigherIncarnationOrGeneration) {
    rig.hear_gossip(a(), {dead(x(), {"p00", "p02"})});
    rig.hear_gossip(a(), {alive(x())});
    rig.hear_sync(a(), {alive(x())});
    rig.hear_ping(x(), 1, 5);
    EXPECT_EQ(rig.state_of("p01"), MemberState::Dead);
    rig.hear_gossip(a(), {alive(x(), 1)});
    EXPECT_EQ(rig.state_of("p01"), MemberState::Alive);

    rig.hear_gossip(a(), {left(x())});
    EXPECT_EQ(rig.state_of("p01"), MemberState::Left);
    rig.hear_gossip(a(), {alive(x(), 1000)});
    EXPECT_EQ(rig.state_of("p01"), MemberState::Left);
    x().generation = 2;
    x().metadata.instance = 0x7777;
    rig.hear_gossip(a(), {alive(x())});
    EXPECT_EQ(rig.state_of("p01"), MemberState::Alive);
}

TEST_F(Deaths, AreToldToADeadMemberThatSendsAPing) {
    x().answers = false;  // so that it was not told already
    rig.hear_gossip(a(), {dead(x(), {"p00", "p02"})});
    rig.run_for(1s);
    rig.forget_past();
    rig.hear_ping(x(), 1, 5);
    const auto acks = rig.all_sent<Ack>();
    ASSERT_EQ(acks.size(), 1U);
    EXPECT_EQ(acks.front()->reply_to, 5U);
    ASSERT_EQ(acks.front()->updates().size(), 1U);
    EXPECT_EQ(acks.front()->updates().front().claim.state, MemberState::Dead);
}

TEST_F(Deaths, OfUnknownMembersAreShownButNotGossiped) {
    Peer& ghost = rig.add_stranger("ghost");
    const std::uint64_t digest = rig.engine.status(rig.now).view_digest;
    rig.hear_sync(a(), {with_metadata(dead(ghost, {"p00", "p02"}, 5), ghost)});
    EXPECT_EQ(rig.state_of("ghost"), MemberState::Dead);
    EXPECT_EQ(rig.engine.find("ghost")->since, rig.now - 5s);
    EXPECT_NE(rig.engine.status(rig.now).view_digest, digest);
    ASSERT_EQ(rig.changes.size(), 1U);
    EXPECT_TRUE(rig.changes.front().is_new);

    // An old claim with the same numbers must not bring the member back.
    rig.hear_gossip(a(), {alive(ghost)});
    EXPECT_EQ(rig.state_of("ghost"), MemberState::Dead);
    rig.run_for(1s);
    for (int i = 0; i < 6; ++i) {
        for (const Sent* each : rig.all_sent<Gossip>(&rig.peer("p0" + std::to_string(i)))) {
            for (const Said& said : each->updates()) {
                EXPECT_NE(said.name, "ghost");
            }
        }
    }
    rig.hear_gossip(a(), {alive(ghost, 1)});
    EXPECT_EQ(rig.state_of("ghost"), MemberState::Alive);
    EXPECT_EQ(rig.changes.size(), 2U);
}

TEST_F(Deaths, OfUnknownMembersCanBeForgottenByAnOperator) {
    Peer& ghost = rig.add_stranger("ghost");
    rig.hear_sync(a(), {with_metadata(dead(ghost, {"p00", "p02"}, 5), ghost)});

    EXPECT_TRUE(rig.engine.forget(rig.now, "ghost", rig.out));
    rig.collect();

    EXPECT_FALSE(rig.knows("ghost"));
    EXPECT_EQ(rig.changes.back().kind, ChangeKind::Forgotten);
    // Nobody brings it back to the list.
    rig.hear_sync(a(), {with_metadata(dead(ghost, {"p00", "p02"}, 5), ghost)});
    EXPECT_FALSE(rig.knows("ghost"));
}

TEST_F(Deaths, OfUnknownMembersWithoutMetadataAreIgnored) {
    Peer& ghost = rig.add_stranger("ghost");
    const std::uint64_t digest = rig.engine.status(rig.now).view_digest;
    rig.hear_gossip(a(), {dead(ghost, {"p00", "p02"})});
    EXPECT_EQ(rig.engine.status(rig.now).view_digest, digest);
}

void pause_engine(EngineRig& rig, Duration length) {
    rig.now += length;
    rig.engine.resumed(rig.now, length, rig.out);
    rig.engine.advance(rig.now, rig.out);
    rig.collect();
}

// Lets a long time pass in two steps: first a pause, then some normal running.
void pass(EngineRig& rig, Duration length) {
    pause_engine(rig, length);
    rig.run_for(21s);
}

TEST_F(Deaths, AreForgottenLaterThanLeaves) {
    rig.hear_gossip(a(), {dead(x(), {"p00", "p02"}), left(rig.peer("p03"))});
    const auto digest = [&] { return rig.engine.status(rig.now).view_digest; };
    std::uint64_t before = digest();

    pass(rig, 1h - 30s);
    EXPECT_EQ(digest(), before);
    pass(rig, 30s);
    EXPECT_NE(digest(), before);
    EXPECT_TRUE(rig.knows("p03"));
    pass(rig, 2min);
    EXPECT_FALSE(rig.knows("p03"));
    EXPECT_TRUE(rig.knows("p01"));

    before = digest();
    pass(rig, 70h);
    EXPECT_EQ(digest(), before);
    pass(rig, 1h);
    EXPECT_NE(digest(), before);
    pass(rig, 2min);
    EXPECT_FALSE(rig.knows("p01"));
    const auto is_forgotten = [](const auto& change) {
        return change.kind == ChangeKind::Forgotten;
    };
    EXPECT_EQ(std::ranges::count_if(rig.changes, is_forgotten), 2);
}

TEST_F(Deaths, TooOldToBeRememberedAreNotLearned) {
    Peer& ghost = rig.add_stranger("ghost");
    const std::uint64_t digest = rig.engine.status(rig.now).view_digest;
    rig.hear_sync(a(), {with_metadata(dead(ghost, {}, 72 * 3600 + 1), ghost)});
    EXPECT_EQ(rig.engine.status(rig.now).view_digest, digest);
    rig.hear_sync(a(), {with_metadata(left(ghost, 3601), ghost)});
    EXPECT_EQ(rig.engine.status(rig.now).view_digest, digest);
    rig.hear_sync(a(), {with_metadata(left(ghost, 3500), ghost)});
    EXPECT_NE(rig.engine.status(rig.now).view_digest, digest);
}

TEST_F(Deaths, OfAWholeBatchJobAreAllRemembered) {
    for (int i = 0; i < 400; ++i) {
        Peer& ghost = rig.add_stranger("ghost" + std::to_string(i));
        rig.hear_sync(a(), {with_metadata(dead(ghost, {}, 1000), ghost)});
    }
    const std::uint64_t digest = rig.engine.status(rig.now).view_digest;

    rig.run_for(21s);

    EXPECT_EQ(rig.engine.status(rig.now).dead, 400U);
    EXPECT_EQ(rig.engine.status(rig.now).view_digest, digest);
}

TEST_F(Deaths, MembersThatHaveLeftCanBeForgottenToo) {
    rig.hear_gossip(a(), {left(x())});
    rig.forget_past();

    EXPECT_TRUE(rig.engine.forget(rig.now, "p01", rig.out));
    rig.collect();

    EXPECT_FALSE(rig.knows("p01"));
    EXPECT_FALSE(rig.engine.forget(rig.now, "p01", rig.out));
    rig.run_for(20ms);
    ASSERT_FALSE(rig.said_of("p01").empty());

    // Other members forget it when they hear of that.
    EngineRig other;
    other.add_many(3);
    other.hear_gossip(other.peer("p00"), {left(other.peer("p01"))});
    EXPECT_TRUE(other.knows("p01"));
    other.hear_gossip(other.peer("p00"),
                      {left(other.peer("p01"), rig.said_of("p01").front().age_s)});
    EXPECT_FALSE(other.knows("p01"));
}

TEST_F(Deaths, WhoeverStillShowsAForgottenMemberIsTold) {
    rig.hear_gossip(a(), {left(x())});
    ASSERT_TRUE(rig.engine.forget(rig.now, "p01", rig.out));
    rig.collect();
    rig.run_for(5s);
    rig.forget_past();

    rig.hear_gossip(a(), {left(x(), 5)});

    ASSERT_FALSE(rig.said_of("p01").empty());
    EXPECT_GT(rig.said_of("p01").front().age_s, 3600U);
    EXPECT_FALSE(rig.knows("p01"));
}

Said forget_of(const Peer& peer) {
    Said said = left(peer);
    said.accusers = {peer.metadata.name};
    return said;
}

TEST_F(Deaths, AForgetOfALiveMemberIsToldOnlyToItAndAppliesUnlessRefuted) {
    rig.forget_past();
    rig.hear_gossip(a(), {forget_of(x())});
    rig.run_for(8s);
    EXPECT_EQ(rig.engine.find("p01").value().claim.state, MemberState::Alive);
    EXPECT_EQ(times_told("p01"), 3U);

    rig.run_for(1s);
    EXPECT_EQ(rig.said_of("p01").back().accusers, forget_of(x()).accusers);
    rig.run_for(20s);
    EXPECT_FALSE(rig.knows("p01"));
}

TEST_F(Deaths, WithoutAccusersAreBelievedAfterTheUsualRunningTimeDespiteRecurringPauses) {
    for (int round = 0; round < 2; ++round) {
        rig.hear_sync(a(), {dead(x(), {})});
        rig.run_for(4s);
        EXPECT_EQ(rig.engine.find("p01").value().claim.state, MemberState::Alive);
        pause_engine(rig, 4s);
    }

    rig.run_for(1s);
    rig.hear_sync(a(), {dead(x(), {})});
    rig.run_for(3s);
    EXPECT_EQ(rig.engine.find("p01").value().claim.state, MemberState::Dead);
}

// The seed 259040841 of the sweep.
TEST_F(Deaths, ThatAreNotReportedAgainAfterAPauseAreDropped) {
    rig.hear_sync(a(), {dead(x(), {})});
    rig.run_for(8s);

    pause_engine(rig, 12s);
    rig.run_for(20s);

    EXPECT_EQ(rig.state_of("p01"), MemberState::Alive);
    EXPECT_EQ(rig.engine.backlog(rig.now).pending_deaths, 0U);
}

TEST_F(Deaths, AForgetOfAnUnknownLaterRunWaitsToo) {
    ++rig.peer("p01").generation;
    rig.hear_sync(a(), {with_metadata(forget_of(x()), x())});
    rig.run_for(8s);
    EXPECT_EQ(rig.engine.find("p01").value().claim.state, MemberState::Alive);

    rig.run_for(21s);
    EXPECT_FALSE(rig.knows("p01"));
}

TEST_F(Deaths, OfALaterRunArePassedOnWithTheirOwnAccusers) {
    x().answers = false;
    rig.hear_gossip(a(), {dead(x(), {"p00", "p02"})});
    ++x().generation;
    rig.hear_sync(a(), {with_metadata(dead(x(), {"p03", "p04"}), x())});
    rig.forget_past();

    rig.hear_ping(x(), 900, 100);

    ASSERT_FALSE(rig.said_of("p01").empty());
    EXPECT_EQ(rig.said_of("p01").back().accusers, (std::vector<std::string>{"p03", "p04"}));
}

TEST_F(Deaths, AreNotDelayedByAWaitingForget) {
    rig.hear_sync(a(), {forget_of(x()), dead(x(), {"p00", "p02"})});
    rig.run_for(3s);
    EXPECT_EQ(rig.engine.find("p01").value().claim.state, MemberState::Dead);

    rig.run_for(6s);
    EXPECT_FALSE(rig.knows("p01"));
}

TEST_F(Deaths, CanBeForgottenByAnOperator) {
    EXPECT_FALSE(rig.engine.forget(rig.now, "p01", rig.out));
    EXPECT_FALSE(rig.engine.forget(rig.now, "nobody", rig.out));
    rig.collect();
    rig.hear_gossip(a(), {dead(x(), {"p00", "p02"})});
    rig.run_for(1s);
    rig.forget_past();
    EXPECT_TRUE(rig.engine.forget(rig.now, "p01", rig.out));
    rig.collect();

    EXPECT_FALSE(rig.knows("p01"));
    ASSERT_EQ(rig.changes.size(), 1U);
    EXPECT_EQ(rig.changes.front().kind, ChangeKind::Forgotten);
    rig.run_for(20ms);
    EXPECT_EQ(times_told("p01"), 5U);

    // If another member has forgotten a dead one, it is forgotten here too.
    EngineRig other;
    other.add_many(6);
    other.hear_gossip(other.peer("p00"), {dead(other.peer("p01"), {"p00", "p02"})});
    other.hear_gossip(other.peer("p00"), {left(other.peer("p01"))});
    EXPECT_FALSE(other.knows("p01"));
}

}  // namespace
}  // namespace memberd::tests
