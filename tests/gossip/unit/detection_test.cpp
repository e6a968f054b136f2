// How the wishes of the failure detector become messages, and messages what it is told. The rule
// itself has its tests in failure_detector_test.cpp.
#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/unit/engine_rig.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

class Detection : public ::testing::Test {
  protected:
    Detection() { start(8); }

    void start(int others) {
        rig = std::make_unique<EngineRig>();
        rig->add_many(others);
        rig->run_for(30s);
        rig->forget_past();
    }

    Peer& p(int i) { return rig->peer((i < 10 ? "p0" : "p") + std::to_string(i)); }

    Peer& x() { return p(0); }

    static PingReq about(const Peer& subject, Duration age) {
        return {7, subject.metadata.name, subject.metadata.instance, to_wire_ms(age)};
    }

    // x falls silent, and so many others accuse it.
    void silence_x(int accusers, Duration length) {
        x().answers = false;
        const Instant end = rig->now + length;
        while (rig->now < end) {
            rig->run_for(500ms);
            for (int i = 1; i <= accusers; ++i) {
                rig->hear_suspicion(p(i), {&x()}, 2s);
            }
        }
    }

    std::unique_ptr<EngineRig> rig;
};

TEST_F(Detection, AsksOthersAboutASilentMemberAndAccusesIt) {
    silence_x(0, 14s);

    ASSERT_GT(rig->count<PingReq>(), 0U);
    EXPECT_EQ(rig->all_sent<PingReq>().front()->body<PingReq>().subject, "p00");
    ASSERT_GT(rig->count<Suspicion>(), 0U);
    EXPECT_EQ(rig->count<Suspicion>(&x()), 0U);
    EXPECT_EQ(rig->state_of("p00"), MemberState::Suspect);
}

TEST_F(Detection, DeclaresADeathWithItsAccusers) {
    silence_x(3, 14s);

    EXPECT_EQ(rig->state_of("p00"), MemberState::Dead);
    const std::vector<Said> told = rig->said_of("p00");
    ASSERT_FALSE(told.empty());
    EXPECT_EQ(told.front().accusers.size(), 4U);
    EXPECT_EQ(told.front().accusers.front(), "self");
}

TEST_F(Detection, DoubtsItselfAfterAPause) {
    ASSERT_EQ(rig->engine.status(rig->now).doubt, "");

    rig->now += 5s;
    rig->engine.resumed(rig->now, 5s, rig->out);
    EXPECT_EQ(rig->engine.status(rig->now).doubt, "this process did not run for a while");
}

TEST_F(Detection, WaitsASecondSilenceIfAnAccuserIsLacking) {
    silence_x(2, 5500ms);
    EXPECT_EQ(rig->state_of("p00"), MemberState::Suspect);

    silence_x(2, 8500ms);
    EXPECT_EQ(rig->state_of("p00"), MemberState::Dead);
}

TEST_F(Detection, AsksFewerHelpersAboutAMemberThatRefusesConnections) {
    start(30);
    rig->run_for(200ms);  // A random member was just pinged, and its ack would end a suspicion.
    Peer& refusing = rig->peer(rig->engine.subjects().front());
    refusing.answers = false;
    rig->refuse(refusing);
    ASSERT_NE(rig->run_until_sent<PingReq>(1s), nullptr);
    EXPECT_EQ(rig->count<PingReq>(), 2U);

    start(30);
    rig->peer(rig->engine.subjects().front()).answers = false;
    ASSERT_NE(rig->run_until_sent<PingReq>(20s), nullptr);
    EXPECT_EQ(rig->count<PingReq>(), 4U);
}

// Each new helper costs the suspect a handshake, which would make it slower still.
TEST_F(Detection, AsksFewerHelpersAboutAMemberThatIsOftenSlow) {
    start(30);
    Peer& slow = rig->peer(rig->engine.subjects().front());
    for (const Duration delay : {900ms, 1ms, 900ms, 1ms, 900ms, 1ms}) {
        slow.delay = delay;
        rig->run_for(8s);
    }
    rig->forget_past();
    slow.answers = false;

    ASSERT_NE(rig->run_until_sent<PingReq>(20s), nullptr);
    EXPECT_EQ(rig->count<PingReq>(), 2U);
}

TEST_F(Detection, AsksNewHelpersRarelyUnderLoad) {
    start(60);
    for (const Duration delay : {200ms, 500ms, 1500ms}) {
        for (int i = 0; i < 60; ++i) {
            p(i).delay = delay;
        }
        rig->run_for(20s);
    }
    rig->peer(rig->engine.subjects().front()).answers = false;
    rig->forget_past();
    ASSERT_NE(rig->run_until_sent<PingReq>(20s), nullptr);
    rig->forget_past();

    rig->run_for(4s);
    EXPECT_EQ(rig->count<PingReq>(), 0U);
    rig->run_for(3s);
    EXPECT_GT(rig->count<PingReq>(), 0U);
}

// The silence began during the partition, but its accusers now count as alive since the death.
TEST_F(Detection, CountsASilenceAnewAfterItHasRefutedItsOwnDeath) {
    x().answers = false;
    ASSERT_NE(rig->run_until_sent<Suspicion>(20s), nullptr);

    rig->hear_gossip(p(1), {about_self(MemberState::Dead, 0)});
    ASSERT_EQ(rig->engine.self().claim.incarnation, 1U);
    silence_x(3, 2s);

    EXPECT_NE(rig->state_of("p00"), MemberState::Dead);
    silence_x(3, 2s);
    EXPECT_EQ(rig->state_of("p00"), MemberState::Dead);
}

// A member notices a partition only by a ping.
TEST_F(Detection, PingsAtLeastEveryFivePeriodsWhateverItsSubjectsAskFor) {
    for (int i = 0; i < 8; ++i) {
        p(i).next_ping_ms = 16'000;
    }
    rig->run_for(60s);

    const auto pings = rig->all_sent<Ping>();
    for (std::size_t i = 1; i < pings.size(); ++i) {
        EXPECT_LE(pings[i]->at - pings[i - 1]->at, 5001ms);
    }
}

TEST_F(Detection, SaysAtOnceThatItLooksAndLaterThatTheMemberLives) {
    x().delay = 100ms;
    rig->run_for(1s);
    rig->forget_past();
    rig->hear_ping_req(p(1), about(x(), 0ms), 55);

    ASSERT_EQ(rig->count<Nack>(), 1U);
    EXPECT_EQ(rig->all_sent<Nack>().front()->reply_to, 55U);
    ASSERT_EQ(rig->count<Ping>(&x()), 1U);

    rig->run_for(100ms);

    ASSERT_EQ(rig->count<Alive>(), 1U);
    const Alive alive = rig->all_sent<Alive>().front()->body<Alive>();
    EXPECT_EQ(alive.sequence, 7U);
    EXPECT_EQ(alive.age_ms, 100U);
    EXPECT_TRUE(alive.is_first_hand);
}

TEST_F(Detection, AnswersAQuestionAboutAnotherRunWithoutAPing) {
    PingReq stranger = about(x(), 1s);
    stranger.subject_instance = 99;
    rig->hear_ping_req(p(1), stranger, 55);

    EXPECT_EQ(rig->count<Nack>(), 1U);
    EXPECT_EQ(rig->count<Ping>(&x()), 0U);
}

TEST_F(Detection, HeedsNoSuspicionOfAStrangerNorOfTheAccusedItself) {
    rig->hear_suspicion(rig->add_stranger("stranger"), {&x()}, 2s);
    rig->hear_suspicion(x(), {&x()}, 2s);
    EXPECT_EQ(rig->state_of("p00"), MemberState::Alive);
}

// The subject counts from the arrival of a ping. The next one takes as long to arrive.
TEST_F(Detection, PingsSoThatASlowAnswerDoesNotDelayTheNextPing) {
    x().next_ping_ms = 1234;
    x().delay = 200ms;
    const Sent* ping = rig->run_until_sent<Ping>(20s);
    while (ping != nullptr && ping->to != x().metadata.endpoint) {
        ping = rig->run_until_sent<Ping>(20s);
    }
    ASSERT_NE(ping, nullptr);
    const Instant next = ping->at + 1234ms;
    rig->forget_past();

    rig->run_for(next - rig->now - 1ms);
    EXPECT_EQ(rig->count<Ping>(&x()), 0U);
    rig->run_for(1ms);
    EXPECT_EQ(rig->count<Ping>(&x()), 1U);
}

TEST_F(Detection, WaitsForAMemberThatAnnouncedARestart) {
    Peer& peer = x();
    peer.metadata.restarting = true;
    ++peer.incarnation;
    rig->hear_gossip(p(1), {with_metadata(alive(peer), peer)});
    silence_x(3, 29s);
    EXPECT_EQ(rig->time_of("p00", MemberState::Dead), kNever);
    EXPECT_EQ(rig->engine.flight_recorder().about("p00").front().kind,
              EvidenceKind::RestartAnnounced);

    silence_x(3, 15s);
    EXPECT_EQ(rig->state_of("p00"), MemberState::Dead);
}

// Otherwise `memberctl why` would explain a later death by the end of the earlier run.
TEST_F(Detection, KeepsEvidenceThatAMemberRunsAnew) {
    Peer& peer = x();
    ++peer.generation;
    ++peer.metadata.instance;
    rig->hear_gossip(p(1), {with_metadata(alive(peer), peer)});
    ASSERT_FALSE(rig->engine.flight_recorder().about("p00").empty());
    EXPECT_EQ(rig->engine.flight_recorder().about("p00").back().kind, EvidenceKind::Returned);
}

TEST_F(Detection, ManySuspicionsDoNotPileUp) {
    start(40);
    for (int i = 0; i < 40; ++i) {
        p(i).answers = false;
    }
    for (int i = 0; i < 20'000; ++i) {
        rig->hear_suspicion(p(i % 40), {&p((i + 1) % 40), &p((i + 7) % 40)}, 0s);
        rig->sent.clear();
    }
    // Whatever they left behind is due and gone soon.
    int events = 0;
    const Instant end = rig->now + 1300ms;
    while (rig->step(end)) {
        ++events;
    }
    EXPECT_LE(events, 3000);
}

TEST_F(Detection, StrangersThatOthersAskAboutDoNotStopTheWatchOverSubjects) {
    start(300);
    for (int i = 0; i < 300; ++i) {
        p(i).answers = false;
        rig->hear_ping_req(p((i + 1) % 300), about(p(i), 0ms), 99);
    }
    for (int i = 0; i < 300; ++i) {
        p(i).answers = true;
    }
    // A subject dies and another takes its place.
    const std::string dead_name(rig->engine.subjects().front());
    rig->hear_gossip(p(1), {dead(rig->peer(dead_name), {"p02", "p03"})});
    rig->forget_past();
    rig->run_for(20s);
    for (const std::string_view name : rig->engine.subjects()) {
        EXPECT_GE(rig->count<Ping>(&rig->peer(name)), 1U) << name;
    }
}

TEST_F(Detection, ASubjectThatDiedAndCameBackInOneMessageIsStillWatched) {
    rig->hear_gossip(p(1), {dead(p(0), {"p02", "p03"}), alive(p(0), 1)});
    ASSERT_EQ(rig->state_of("p00"), MemberState::Alive);
    rig->forget_past();
    rig->run_for(20s);
    EXPECT_GE(rig->count<Ping>(&p(0)), 2U);
}

TEST_F(Detection, EverySubjectIsPingedOnceInAsManyPeriodsAsThereAreSubjects) {
    rig->run_for(80s);
    for (int i = 0; i < 8; ++i) {
        EXPECT_GE(rig->count<Ping>(&p(i)), 9U) << i;
    }
    // These subjects don't spread their turns, so each round is followed by a ping in the gap.
    EXPECT_LE(rig->count<Ping>(), 8U * 10 + 10 + 3);
}

// Played back: eight observers that keep to the times in their acks come evenly spread.
TEST_F(Detection, TheTimesInItsAcksSpreadItsObserversEvenly) {
    std::map<int, Instant> next;
    for (int i = 0; i < 8; ++i) {
        next[i] = rig->now + 10ms * i;
    }
    std::vector<Instant> pings;
    const Instant end = rig->now + 80s;
    while (rig->now < end) {
        const auto first =
            std::ranges::min_element(next, [](auto& a, auto& b) { return a.second < b.second; });
        rig->run_for(first->second - rig->now);
        rig->hear_ping(p(first->first), 1, 700);
        pings.push_back(rig->now);
        const auto wait = rig->all_sent<Ack>().back()->body<Ack>().next_ping_ms;
        EXPECT_GT(wait, 0U);
        EXPECT_LE(wait, 9000U);
        next[first->first] = rig->now + std::chrono::milliseconds(wait);
    }
    for (std::size_t i = pings.size() - 32; i < pings.size(); ++i) {
        EXPECT_NEAR(milliseconds(pings[i] - pings[i - 1]), 1000, 20);
    }
    Peer& stranger = rig->add_stranger("nobody");
    rig->hear_ping(stranger, 1, 700);
    EXPECT_EQ(rig->all_sent<Ack>().back()->body<Ack>().next_ping_ms, 0U);
}

// Members that start at one moment must not be pinged at one moment ever after.
TEST_F(Detection, TheTurnsOfMembersThatStartTogetherAreApart) {
    std::set<std::uint32_t> phases;
    for (std::uint64_t instance = 1; instance <= 40; ++instance) {
        RigOptions options;
        options.self.instance = instance;
        EngineRig one(options);
        one.add_many(4);
        one.hear_ping(one.peer("p00"), 1, 700);
        phases.insert(one.all_sent<Ack>().back()->body<Ack>().next_ping_ms % 1000 / 100);
    }
    EXPECT_GE(phases.size(), 8U);
}

TEST_F(Detection, AProbeForACallerTellsItsRoundTripOrThatNobodyAnswered) {
    EXPECT_FALSE(rig->engine.probe(rig->now, "nobody", 1, rig->out));
    EXPECT_FALSE(rig->engine.probe(rig->now, "self", 1, rig->out));
    p(0).delay = 7ms;
    EXPECT_TRUE(rig->engine.probe(rig->now, "p00", 11, rig->out));
    rig->collect();
    rig->run_for(100ms);
    ASSERT_EQ(rig->probe_results.size(), 1U);
    EXPECT_TRUE(rig->probe_results[0].answered);
    EXPECT_EQ(rig->probe_results[0].cookie, 11U);
    EXPECT_EQ(rig->probe_results[0].round_trip, 7ms);

    p(0).answers = false;
    rig->engine.probe(rig->now, "p00", 12, rig->out);
    const Sent probe = [&] {
        rig->collect();
        return rig->sent.back();
    }();
    Peer other_run = p(0);
    other_run.metadata.instance = 0x999;
    rig->hear_ack(other_run, probe.body<Ping>().sequence);
    rig->run_for(1999ms);
    EXPECT_EQ(rig->probe_results.size(), 1U);
    rig->run_for(1ms);
    ASSERT_EQ(rig->probe_results.size(), 2U);
    EXPECT_FALSE(rig->probe_results[1].answered);
    EXPECT_EQ(rig->probe_results[1].cookie, 12U);
}

TEST_F(Detection, AProbeFromAHelperTellsTheRoundTripBetweenTheTwo) {
    EXPECT_FALSE(rig->engine.probe_from(rig->now, "nobody", "p01", 1, rig->out));
    EXPECT_FALSE(rig->engine.probe_from(rig->now, "p00", "self", 1, rig->out));
    EXPECT_FALSE(rig->engine.probe_from(rig->now, "p00", "p00", 1, rig->out));
    rig->forget_past();
    EXPECT_TRUE(rig->engine.probe_from(rig->now, "p00", "p01", 11, rig->out));
    rig->collect();
    const auto asked = rig->all_sent<PingReq>(&p(0));
    ASSERT_EQ(asked.size(), 1U);
    const auto question = asked[0]->body<PingReq>();
    EXPECT_EQ(question.subject, "p01");
    EXPECT_EQ(question.age_ms, 0U);

    const std::uint32_t sequence = question.sequence;
    rig->run_for(20ms);
    rig->hear_nack(p(0), sequence);
    rig->run_for(3ms);
    rig->hear_alive(p(0), {"p01", p(1).metadata.instance, sequence, 3, true});
    ASSERT_EQ(rig->probe_results.size(), 1U);
    EXPECT_EQ(rig->probe_results[0].cookie, 11U);
    EXPECT_EQ(rig->probe_results[0].round_trip, 3ms) << "the way to the helper doesn't count";
    EXPECT_EQ(rig->probe_results[0].helper_round_trip, 20ms);

    EXPECT_TRUE(rig->engine.probe_from(rig->now, "p00", "p01", 12, rig->out));
    rig->run_for(3s);
    ASSERT_EQ(rig->probe_results.size(), 2U);
    EXPECT_FALSE(rig->probe_results[1].answered);
}

}  // namespace
}  // namespace memberd::tests
