// How the failure detector treats its own faults and its peers' restarts (PROTOCOL.md, "Local
// health").
#include <gtest/gtest.h>

#include "tests/detector/unit/detector_rig.hpp"

namespace memberd::detector_tests {
namespace {

using DetectorHealth = DetectorRig;

// Timers are 0.3 s late, so the load delay is 0.25 s.
TEST_F(DetectorHealth, WaitsLongerForADeathWhileItsOwnTimersAreLate) {
    run_late(300ms);
    observe_until_it_fails(1);

    detector.on_accusation(at(8500ms), 2, 1, 4s);
    at(8800ms);

    EXPECT_EQ(times(Kind::DeclareDead), Times{4000 + 2800 + 8 * 250});
}

TEST_F(DetectorHealth, DoubtsItselfLaterWhileItsOwnTimersAreLate) {
    run_late(300ms);
    is_online = false;
    detector.probe(now, 1);

    detector.advance(at(7499ms));
    EXPECT_EQ(detector.doubt(), DoubtReason::None);
    at(3s + 2500ms + 8 * 250ms);
    EXPECT_EQ(detector.doubt(), DoubtReason::Silence);
}

TEST_F(DetectorHealth, SubtractsAStallOfFiftyMillisecondsAndDoubtsItselfAfterHalfASecond) {
    is_online = false;
    detector.probe(now, 1);

    detector.on_late_timer(jump_to(100ms), 49ms);
    EXPECT_EQ(detector.silence(now, 1), 100ms);
    detector.on_late_timer(jump_to(200ms), 50ms);
    EXPECT_EQ(detector.silence(now, 1), 150ms);

    detector.on_late_timer(jump_to(1s), 499ms);
    EXPECT_EQ(detector.doubt(), DoubtReason::None);
    detector.on_late_timer(jump_to(2s), 500ms);
    EXPECT_EQ(detector.doubt(), DoubtReason::LateLoop);
    EXPECT_EQ(times(Kind::PingRandomPeer, kNoMember), Times{2000});
}

TEST_F(DetectorHealth, IsTestedRarelyWhenIdleOrAloneAndOftenWhileARequestIsUnanswered) {
    detector.set_peer_count(1);
    is_online = false;
    hear_answer(at(1s));
    detector.on_ping_req_sent(at(7s), 2, 1);
    at(8300ms);
    EXPECT_EQ(times(Kind::PingRandomPeer, kNoMember), (Times{6000, 7625, 8250}));

    at(19'500ms);
    ASSERT_TRUE(detector.is_survivor_wait_over());
    const auto count = times(Kind::PingRandomPeer, kNoMember).size();
    at(25s);
    EXPECT_EQ(times(Kind::PingRandomPeer, kNoMember).size(), count + 1);
}

TEST_F(DetectorHealth, IsTestedOnASubjectThatAnswersBecauseThatNeedsNoHandshake) {
    detector.on_ack(now, 2, now);           // no subject
    detector.observe(now, 3, kStart + 1h);  // not connected
    detector.observe(now, 4, kStart + 1h);  // owes an ack
    detector.on_ack(now, 4, now);
    detector.observe(now, 1, kStart + 1h);
    detector.on_ack(now, 1, now);
    detector.probe(jump_to(900ms), 4);

    detector.on_late_timer(jump_to(1s), 500ms);

    EXPECT_EQ(times(Kind::Ping, 1), Times{1000});
}

TEST_F(DetectorHealth, PingsASuspectOnlyInItsRegularTurnWhileInDoubt) {
    observe_until_it_fails(1);
    at(1400ms);
    detector.set_few_answers(true);
    at(4500ms);

    EXPECT_EQ(detector.doubt(), DoubtReason::Silence);
    EXPECT_EQ(times(Kind::Ping), (Times{0, 1000, 1300, 2000, 3000, 4000}));
    EXPECT_EQ(times(Kind::Accuse), Times{});
    EXPECT_TRUE(detector.is_accused(1));
}

TEST_F(DetectorHealth, DropsItsSuspicionsOnlyWhenEnoughMembersAnswerAgain) {
    is_online = false;
    observe_until_it_fails(1);
    at(1400ms);
    detector.set_few_answers(false);
    detector.set_few_answers(true);
    detector.set_few_answers(true);
    hear_answer(at(4s));
    EXPECT_EQ(times(Kind::SuspicionDropped), Times{});

    detector.set_few_answers(false);
    EXPECT_EQ(times(Kind::SuspicionDropped), Times{4000});
    EXPECT_EQ(detector.doubt(), DoubtReason::None);
}

TEST_F(DetectorHealth, DropsItsSuspicionsWhenItIsHeldBackAndWhenItReturns) {
    observe_until_it_fails(1);
    detector.set_removal_state(at(1400ms), false, 0);
    detector.set_removal_state(at(1700ms), true, 0);
    detector.set_few_answers(true);
    EXPECT_EQ(detector.doubt(), DoubtReason::HeldBack);
    detector.set_removal_state(at(2500ms), true, 1);
    detector.set_removal_state(at(4s), true, 1);

    EXPECT_EQ(times(Kind::SuspicionDropped), (Times{1700, 2500}));
    EXPECT_TRUE(detector.has_suspicion(1));
}

TEST_F(DetectorHealth, IsAloneInTheEndAlsoWhileItIsHeldBack) {
    is_online = false;
    detector.set_peer_count(1);
    detector.set_removal_state(now, true, 0);
    detector.probe(now, 1);
    at(12'500ms);

    EXPECT_TRUE(detector.is_survivor_wait_over());
    EXPECT_EQ(detector.doubt(), DoubtReason::None);
}

TEST_F(DetectorHealth, KeepsOnlyPingsThatMayStillBeAnsweredWhenItDropsItsSuspicions) {
    observe_until_it_fails(1);
    detector.probe(at(1400ms - 1ns), 2);
    detector.probe(at(1400ms), 3);
    detector.on_disconnect(now, 4, LinkEnd::Refused);

    detector.set_removal_state(at(1700ms), false, 1);

    EXPECT_EQ(times(Kind::Ping, 1).back(), 1700);
    EXPECT_EQ(detector.silence(now, 2), 0s);
    EXPECT_EQ(detector.silence(now, 3), 300ms);
    EXPECT_FALSE(detector.is_refusing(now, 4));
    detector.on_ack(now, 2, kStart + 1400ms - 1ns);
    detector.on_ping_req(now, 9, 2, 1s);
    EXPECT_EQ(receivers(Kind::SendNack, 2), Members{9}) << "that ack proves nothing";
}

TEST_F(DetectorHealth, PingsSubjectsAndSuspectsAnewAfterAPauseAndTrustsOnlyTheirNewAcks) {
    detector.on_accusation(now, 9, 2, 2s);
    detector.observe(at(1s), 1, kStart + 1h);
    detector.on_ack(now, 1, now);
    detector.probe(now, 1);
    detector.on_disconnect(now, 3, LinkEnd::Refused);

    detector.on_resume(jump_to(3100ms), 2s);

    EXPECT_EQ(times(Kind::Ping, 1).back(), 3100);
    EXPECT_EQ(times(Kind::Ping, 2).back(), 3100);
    EXPECT_EQ(times(Kind::Ping, 3), Times{});
    EXPECT_FALSE(detector.is_refusing(now, 3));
    detector.on_ack(now, 1, kStart + 1s);
    EXPECT_EQ(detector.silence(now, 1), 100ms);
    EXPECT_EQ(detector.doubt(), DoubtReason::Pause);
    detector.on_ack(now, 1, now);
    EXPECT_EQ(detector.silence(now, 1), 0s);
    EXPECT_EQ(detector.doubt(), DoubtReason::None);
}

TEST_F(DetectorHealth, GivesAPingAfterAPauseTheTimeoutOfANewConnection) {
    observe_until_it_fails(1);
    detector.on_resume(jump_to(2s), 2s);
    at(3s);
    EXPECT_EQ(times(Kind::SuspicionOpened), Times{3000});
}

// No random peer answers here.
class DetectorAlone : public DetectorRig {
  protected:
    DetectorAlone() {
        is_online = false;
        detector.set_peer_count(1);
    }

    bool becomes_alone_at(Duration time) {
        detector.advance(at(time - 1ms));
        const bool was_alone = detector.is_survivor_wait_over();
        at(time);
        return !was_alone && detector.is_survivor_wait_over();
    }

    [[nodiscard]] bool awaits_an_answer() const {
        return detector.health().unanswered_since() != kNever;
    }
};

TEST_F(DetectorAlone, WaitsAnewAfterAnyMessage) {
    observe_until_it_fails(1);
    detector.on_message(at(5s));
    EXPECT_TRUE(becomes_alone_at(5s + 12'500ms));
}

TEST_F(DetectorAlone, InAPairWaitsOnlyUntilThePeersDeathIsDue) {
    timing.pair_skips_wait = true;
    detector.observe(now, 1, now);
    detector.mark_newcomer(1);
    EXPECT_TRUE(becomes_alone_at(2s + 2800ms)) << "a newcomer gets 2 s for its handshake";
}

// The slow ack earns 6 s, which the threshold doubles.
TEST_F(DetectorAlone, InAPairWaitsForTheWholeRequiredSilenceAfterAnyMessage) {
    timing.pair_skips_wait = true;
    timing.phi_threshold = 16;
    detector.on_ack(now, 1, now - 900ms);
    detector.observe(now, 1, now);
    detector.on_message(at(2s));
    EXPECT_TRUE(becomes_alone_at(2s + 12s));
}

TEST_F(DetectorAlone, WithTheProfilePairWaitsAsUsualAmongThree) {
    timing.pair_skips_wait = true;
    detector.set_peer_count(2);
    observe_until_it_fails(1);
    EXPECT_TRUE(becomes_alone_at(1s + 22'500ms));
}

TEST_F(DetectorAlone, InAPairWaitsAsUsualWhileItSuspectsNoSubject) {
    timing.pair_skips_wait = true;
    detector.on_accusation(now, 9, 2, 2s);
    EXPECT_TRUE(becomes_alone_at(12'500ms));
}

TEST_F(DetectorAlone, CountsTheGraceOfARestartTowardsItsWait) {
    detector.observe(now, 1, now);
    detector.ignore_silence(at(100ms), 1, kStart + 20s);

    at(20s - 1ns);
    EXPECT_FALSE(awaits_an_answer());
    EXPECT_TRUE(becomes_alone_at(22'500ms));
    EXPECT_EQ(times(Kind::SuspicionOpened), Times{21'000});
}

TEST_F(DetectorAlone, KeepsTheGraceOfARestartThroughItsOwnPauseAndReturn) {
    observe_until_it_fails(1);
    detector.ignore_silence(now, 1, kStart + 30s);
    detector.on_resume(jump_to(2s), 2s);
    detector.set_removal_state(now, false, 1);
    at(6s);
    EXPECT_FALSE(detector.has_suspicion(1));
}

TEST_F(DetectorAlone, AwaitsRestartsOnlyWhileAllSubjectsAreRestarting) {
    const LocalHealth& health = detector.health();
    detector.probe(now, 9);  // no subject
    for (const MemberId member : {1U, 2U}) {
        detector.observe(now, member, now);
        EXPECT_FALSE(health.awaits_restarts(now));
        detector.ignore_silence(now, member, now + member * 10s);
    }
    EXPECT_TRUE(health.awaits_restarts(now + 10s - 1ns));
    EXPECT_FALSE(health.awaits_restarts(now + 10s));

    detector.stop_observing(now, 1);
    EXPECT_TRUE(health.awaits_restarts(now + 10s));
    detector.forget(now, 2);
    EXPECT_FALSE(health.awaits_restarts(now));
}

TEST_F(DetectorAlone, ExpectsNoAnswerFromAHelperThatIsRestarting) {
    detector.on_ack(now, 2, now);
    detector.ignore_silence(now, 2, kStart + 1s);

    detector.on_ping_req_sent(at(1s - 1ns), 2, 1);
    EXPECT_FALSE(awaits_an_answer());
    detector.on_ping_req_sent(at(1s), 2, 1);
    EXPECT_TRUE(awaits_an_answer());
}

TEST_F(DetectorAlone, ExpectsNoAnswerOnceAllPeersThatOweOneAreRestarting) {
    detector.probe(now, 3);  // Another member has answered since this ping.
    hear_answer(at(100ms));
    detector.probe(now, 1);
    detector.probe(now, 2);

    detector.ignore_silence(now, 1, now + 30s);
    EXPECT_TRUE(awaits_an_answer());
    detector.ignore_silence(now, 2, now);
    EXPECT_TRUE(awaits_an_answer()) << "that grace is over";
    detector.ignore_silence(now, 2, now + 30s);
    EXPECT_FALSE(awaits_an_answer());
}

TEST_F(DetectorAlone, TakesARefusalForARestartOnlyWhileAllSubjectsAreRestarting) {
    detector.observe(now, 1, kStart + 1h);
    detector.probe(now, 2);
    detector.probe(now, 3);
    detector.on_disconnect(now, 2, LinkEnd::Refused);
    detector.ignore_silence(now, 3, now + 30s);
    EXPECT_TRUE(awaits_an_answer());
    detector.ignore_silence(now, 1, now + 30s);
    EXPECT_FALSE(awaits_an_answer());

    detector.probe(now, 4);
    detector.on_disconnect(now, 2, LinkEnd::Refused);
    EXPECT_TRUE(awaits_an_answer()) << "member 4 is silent";
    detector.on_disconnect(now, 4, LinkEnd::Refused);
    EXPECT_FALSE(awaits_an_answer());
}

}  // namespace
}  // namespace memberd::detector_tests
