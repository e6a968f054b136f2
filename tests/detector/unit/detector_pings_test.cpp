// When the failure detector pings a peer, and which acks prove that the peer is alive.
#include <algorithm>
#include <functional>
#include <vector>

#include <gtest/gtest.h>

#include "tests/detector/unit/detector_rig.hpp"

namespace memberd::detector_tests {
namespace {

using DetectorPings = DetectorRig;

TEST_F(DetectorPings, GoToEachSubjectOnceInAsManyPeriodsAsThereAreSubjects) {
    answering = {1, 2, 3};
    detector.observe(now, 1, kStart + 200ms);
    detector.observe(now, 2, kStart + 700ms);
    detector.observe(now, 1, now);  // It is a subject already.
    detector.probe(now, 3);
    at(4500ms);

    EXPECT_EQ(times(Kind::Ping, 1), (Times{200, 2200, 4200}));
    EXPECT_EQ(times(Kind::Ping, 3), Times{0});
}

TEST_F(DetectorPings, FollowTheTimeThatASubjectAsksFor) {
    detector.observe(now, 1, now);
    detector.probe(now, 2);
    detector.on_ack(at(0s), 1, kStart, kStart + 400ms);
    detector.on_ack(now, 2, kStart, kStart + 400ms);
    at(500ms);

    EXPECT_EQ(times(Kind::Ping, 1), (Times{0, 400}));
    EXPECT_EQ(times(Kind::Ping, 2), Times{0}) << "it is no subject";
}

TEST_F(DetectorPings, EndWithoutASuspicionWhenTheObservationEnds) {
    observe_until_it_fails(1);
    detector.stop_observing(at(1100ms), 1);
    at(5s);

    EXPECT_EQ(times(Kind::Ping), (Times{0, 1000}));
    EXPECT_FALSE(detector.has_suspicion(1));
}

TEST_F(DetectorPings, GoToARandomPeerEveryThirtySecondsWhenIdlePeersAreForgotten) {
    answering = {1, 2};
    detector.observe(now, 1, now);
    detector.probe(now, 2);

    at(59s);
    EXPECT_NE(detector.peers().find(2), nullptr);
    at(60s);
    EXPECT_EQ(detector.peers().find(2), nullptr);
    EXPECT_EQ(times(Kind::PingRandomPeer, kNoMember), (Times{30'000, 60'000}));
}

TEST_F(DetectorPings, KeepAGapThatIsLongerAfterAPingThatWasRefused) {
    const Timeouts timeouts = detector.peers().timeouts();
    detector.probe(now, 1);
    detector.probe(now, 2);
    detector.on_disconnect(now, 2, LinkEnd::Refused);

    for (const Duration gap : {timeouts.extra_ping_gap, timeouts.refused_ping_gap}) {
        const MemberId member = gap == timeouts.extra_ping_gap ? 1 : 2;
        detector.probe(at(gap), member);
        EXPECT_EQ(times(Kind::Ping, member).size(), 1U);
        detector.probe(at(gap + 1ns), member);
        EXPECT_EQ(times(Kind::Ping, member).size(), 2U);
    }
}

TEST_F(DetectorPings, GoToAllSubjectsAtEachSignOfAFailureButOnlyOnceInFiveSeconds) {
    answering = {1, 2, 9};
    detector.observe(now, 1, kStart + 1h);
    detector.probe(now, 2);

    detector.on_ping_req(at(1s), 8, 9, 0s);
    detector.on_ping_req(at(6s - 1ns), 8, 9, 0s);
    detector.on_accusation(at(6s), 8, 9, 0s);
    at(11s);
    detector.observe(now, 3, now);
    at(12s);

    ASSERT_EQ(times(Kind::SuspicionOpened, 3), Times{12'000});
    const Times pings = times(Kind::Ping, 1);
    for (const int time : {1000, 6000, 12'000}) {
        EXPECT_EQ(std::ranges::count(pings, time), 1) << time;
    }
    EXPECT_EQ(std::ranges::count(pings, 5999), 0);
    EXPECT_EQ(times(Kind::Ping, 2), Times{0}) << "it is no subject";
}

TEST_F(DetectorPings, ToAllSubjectsBeginAtTheStartAndLeaveOutThoseThatOweAnAck) {
    detector.observe(now, 1, now);
    detector.observe(now, 2, kStart + 1h);
    detector.on_ping_req(at(200ms), 8, 9, 0s);

    EXPECT_EQ(times(Kind::Ping, 1), Times{0});
    EXPECT_EQ(times(Kind::Ping, 2), Times{200});
}

TEST_F(DetectorPings, ToAPeerThatIsNoSubjectCountAsSilenceOnlyWhileTheyAreRepeated) {
    detector.probe(now, 1);

    detector.probe(at(2800ms), 1);
    EXPECT_EQ(detector.silence(now, 1), 2800ms);
    EXPECT_TRUE(detector.peers().may_be_partitioned(now, 1));

    detector.probe(at(5600ms + 1ns), 1);
    EXPECT_EQ(detector.silence(now, 1), 0s);
    EXPECT_FALSE(detector.peers().may_be_partitioned(now, 1));
    EXPECT_EQ(detector.silence(now, 2), 0s) << "it was never pinged";
}

TEST_F(DetectorPings, AreRememberedOnlyUpToSixteenAndTheOldestStay) {
    observe_until_it_fails(1);
    at(12s);

    EXPECT_EQ(detector.peers().find(1)->silence->pings.size(), 16U);
    EXPECT_EQ(detector.silence(now, 1), 11s);
}

TEST_F(DetectorPings, ReplaceASilentConnectionButNotOneThatMayBeInItsHandshake) {
    const auto reconnects_at = [this](Duration time, MemberId member) {
        detector.probe(at(time), member);
        return last(Kind::Ping, member).needs_new_connection;
    };
    EXPECT_FALSE(reconnects_at(0s, 1));
    EXPECT_FALSE(reconnects_at(0s, 2));

    EXPECT_FALSE(reconnects_at(1s - 1ns, 2));
    EXPECT_TRUE(reconnects_at(1s, 1));
    EXPECT_FALSE(reconnects_at(1800ms, 1));
    EXPECT_TRUE(reconnects_at(2s, 1));
}

TEST_F(DetectorPings, OnAReplacedOrClosedConnectionGetTheTimeoutOfANewOne) {
    const auto timeout = [this] { return detector.peers().timeout(*detector.peers().find(1)); };
    observe_until_it_fails(1);
    at(2200ms);
    EXPECT_EQ(timeout(), 300ms);
    at(2300ms);
    EXPECT_TRUE(last(Kind::Ping).needs_new_connection);
    EXPECT_EQ(timeout(), 1s);

    detector.on_ack(now, 1, now);
    EXPECT_EQ(timeout(), 300ms);
    detector.on_disconnect(now, 1, LinkEnd::Closed);
    EXPECT_EQ(timeout(), 1s);
}

TEST_F(DetectorPings, FollowAClosedConnectionOnlyToASubjectThatIsNotYetSuspected) {
    answering = {2};
    observe_until_it_fails(1);
    detector.probe(now, 2);

    for (const MemberId member : {1U, 2U, 3U}) {
        detector.on_disconnect(at(1600ms), member, LinkEnd::Closed);
    }

    EXPECT_EQ(times(Kind::Ping, 1), (Times{0, 1000, 1300}));
    EXPECT_EQ(times(Kind::Ping, 2), Times{0});
    EXPECT_EQ(detector.peers().find(3), nullptr);
}

TEST_F(DetectorPings, AreSettledByAnAckWithinTheLimitWhichIsLongerForANewcomer) {
    for (const MemberId member : {1U, 2U, 3U, 4U}) {
        detector.probe(now, member);
    }
    detector.mark_newcomer(3);
    detector.mark_newcomer(4);
    const auto is_settled = [this](MemberId member, Duration round_trip) {
        detector.on_ack(at(round_trip), member, kStart);
        return detector.silence(now, member) == 0s;
    };

    EXPECT_TRUE(is_settled(1, 1s));
    EXPECT_FALSE(is_settled(2, 1s + 1ns));
    EXPECT_TRUE(is_settled(3, 3s));
    EXPECT_FALSE(is_settled(4, 3s + 1ns));
}

TEST_F(DetectorPings, ToANewcomerGetTheUsualLimitOnceItHasAnswered) {
    const auto limit = [&] { return detector.peers().first_ack_limit(*detector.peers().find(1)); };
    detector.probe(now, 1);
    detector.mark_newcomer(1);

    detector.on_ack(now, 1, now);
    EXPECT_EQ(limit(), 1s);
    detector.mark_newcomer(1);
    EXPECT_EQ(limit(), 1s);
}

// Member 2 is 270 ms away, so a new connection may take 1.92 s: 0.92 s beyond the ack limit.
class DetectorWithADistantPeer : public DetectorRig {
  protected:
    DetectorWithADistantPeer() {
        detector.on_ack(now, 2, now - 270ms);
        detector.on_ack(now, 2, now - 270ms);
    }
};

TEST_F(DetectorWithADistantPeer, AddsTheHandshakeToASilenceThatBeganWithoutAConnection) {
    detector.observe(now, 1, now);
    at(3s);
    EXPECT_EQ(times(Kind::Accuse), Times{920 + 2800 * 3 / 5});
}

TEST_F(DetectorWithADistantPeer, AddsNoHandshakeOnceThePeerHasAnswered) {
    detector.observe(now, 1, now);
    detector.probe(at(120ms), 1);
    detector.on_ack(now, 1, kStart);
    at(2s);
    EXPECT_EQ(times(Kind::Accuse), Times{120 + 2800 * 3 / 5});
}

TEST_F(DetectorWithADistantPeer, AddsNoHandshakeForAConnectionThatItReplacesDuringTheSilence) {
    observe_until_it_fails(1);
    detector.on_accusation(at(3500ms), 2, 1, 2s);
    at(3800ms);
    EXPECT_EQ(times(Kind::DeclareDead), Times{3800});
}

TEST_F(DetectorWithADistantPeer, TakesAnAckOnAnOpenConnectionOnlyWithinTheAckLimit) {
    detector.probe(at(1s), 2);
    detector.on_ack(at(1270ms), 2, kStart + 1s);
    detector.probe(at(2s), 2);
    detector.on_ack(at(3001ms), 2, kStart + 2s);
    EXPECT_EQ(detector.silence(now, 2), 1001ms);
}

TEST_F(DetectorPings, ThatHaveGoneUnansweredShowAPartitionUntilAnyAckOrARestart) {
    for (const MemberId member : {1U, 2U, 3U}) {
        detector.probe(now, member);
    }
    detector.observe(at(1s), 3, kStart + 1h);
    at(1400ms);
    for (const MemberId member : {1U, 2U, 3U}) {
        EXPECT_TRUE(detector.peers().may_be_partitioned(now, member));
    }

    detector.on_indirect_ack(now, 9, 1, now, Proof::FirstHand);
    detector.ignore_silence(now, 2, now + 30s);

    EXPECT_FALSE(detector.peers().may_be_partitioned(now, 1));
    EXPECT_FALSE(detector.peers().may_be_partitioned(now, 2));
}

TEST_F(DetectorPings, ThatANewSubjectStillOwesShowAPartitionDespiteALateAck) {
    detector.probe(now, 1);
    detector.on_ack(at(1500ms), 1, kStart);
    detector.observe(now, 1, now);
    EXPECT_TRUE(detector.peers().may_be_partitioned(now, 1));
}

// The timer of the first random contact is overdue at every input here.
TEST(DetectorDeadline, IsNeverBeforeTheLatestInput) {
    FailureDetector detector(timing_of(TimingProfile::Lan), kStart);
    Instant now = kStart + 1min;
    const std::vector<std::function<void()>> inputs{
        [&] { detector.observe(now, 1, now); },
        [&] { detector.probe(now, 1); },
        [&] { detector.on_ack(now, 1, now); },
        [&] { detector.on_ping_req_sent(now, 2, 1); },
        [&] { detector.on_helper_answer(now, 2, 1, now); },
        [&] { detector.on_indirect_ack(now, 2, 1, now, Proof::FirstHand); },
        [&] { detector.on_ping_req(now, 2, 1, 0s); },
        [&] { detector.on_accusation(now, 2, 1, 0s); },
        [&] { detector.on_disconnect(now, 1, LinkEnd::Closed); },
        [&] { detector.ignore_silence(now, 1, now); },
        [&] { detector.stop_observing(now, 1); },
        [&] { detector.on_death(now, 1, 77); },
        [&] { detector.forget(now, 1); },
        [&] { detector.on_live_sender(now, 1); },
        [&] { detector.on_message(now); },
        [&] { detector.on_late_timer(now, 0s); },
        [&] { detector.on_resume(now, 1s); },
        [&] { detector.set_removal_state(now, false, 0); },
    };
    for (const auto& input : inputs) {
        now += 1s;
        input();
        EXPECT_EQ(detector.deadline(), now) << "input " << &input - inputs.data();
    }
}

}  // namespace
}  // namespace memberd::detector_tests
