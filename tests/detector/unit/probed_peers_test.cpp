// The timeouts and the evidence that follow from what an observer knows about a peer.
#include "detector/probed_peers.hpp"

#include <algorithm>
#include <cstddef>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/unit/start.hpp"

namespace memberd::detector_tests {
namespace {

using namespace std::chrono_literals;

class PeerEvidence : public testing::Test {
  protected:
    PeerEvidence() {
        for (std::size_t i = 0; i < LoadMeter::kResponseTimesKept; ++i) {
            peers.measure_answer(1ms);
        }
    }

    ProbedPeer& peer(MemberId member) { return *peers.find_or_add(member); }

    ProbedPeer& subject(MemberId member) {
        peer(member).next_ping = kStart;
        peer(member).connection.is_proven = true;
        return peer(member);
    }

    // A subject that has been silent since kStart.
    ProbedPeer& suspect(MemberId member) {
        subject(member).silence = ProbedPeer::Silence{{kStart}};
        peer(member).suspicion.emplace(kStart);
        return peer(member);
    }

    void ack(Duration time, MemberId member, Duration round_trip) {
        peers.measure_ack(kStart + time, peer(member), round_trip);
        peer(member).latency.round_trips.add(round_trip);
        peer(member).latency.fastest = std::min(peer(member).latency.fastest, round_trip);
    }

    void refuse(Duration time, MemberId member) {
        peer(member).refusals = {kStart + time, kStart + time, 1s};
    }

    void set_load_delay(Duration delay) {
        for (const Duration time : {1ms, 2ms, 3ms}) {
            peers.measure_timer(kStart + time, delay + timing.load.tolerated_delay);
        }
    }

    void pause(MemberId member, Duration length) {
        peers.pauses().add(kStart, member, kStart - length);
    }

    Timing timing = timing_of(TimingProfile::Lan);
    ProbedPeers peers{timing, kStart};
};

TEST_F(PeerEvidence, IsDroppedAfterThirtyIdleSecondsExceptForSubjectsAndSuspects) {
    peer(1).traffic.pinged_at = kStart;
    peer(2).traffic.answered_at = kStart;
    subject(3);
    suspect(4).next_ping.reset();

    peers.forget_idle(kStart + 30s);
    EXPECT_TRUE(peers.find(1) && peers.find(2));
    peers.forget_idle(kStart + 30s + 1ns);
    EXPECT_FALSE(peers.find(1) || peers.find(2));
    EXPECT_TRUE(peers.find(3) && peers.find(4));

    peers.forget(3);
    EXPECT_TRUE(!peers.find(3) && peers.find(4));
}

TEST_F(PeerEvidence, ShowsLoadInLateAcksButNothingInAPeersFirst) {
    for (const MemberId member : {1U, 2U}) {
        subject(member);
        ack(0s, member, 1ms);
        ack(0s, member, 301ms);
    }
    EXPECT_EQ(peers.timeouts().silence, 4800ms);

    ack(0s, 3, 1ms);
    EXPECT_EQ(peers.timeouts().silence, 4800ms);
}

TEST_F(PeerEvidence, KeepsTheFastestRoundTripForThreeMinutesAfterItWasLastSeen) {
    ack(0s, 1, 1ms);
    ack(1min, 1, 1ms);

    ack(4min - 1ns, 1, 300ms);
    EXPECT_EQ(peer(1).latency.base->round_trip, 1ms);
    ack(4min, 1, 300ms);
    EXPECT_EQ(peer(1).latency.base->round_trip, 300ms);
}

TEST_F(PeerEvidence, GivesAHandshakeSixRoundTripsAndUnderLoadTwiceTheAllowance) {
    for (const MemberId member : {1U, 1U, 2U, 2U, 3U}) {
        ack(0s, member, member == 1 ? 200ms : 10ms);
    }
    peer(4).connection.is_first = true;
    set_load_delay(100ms);

    EXPECT_EQ(peers.handshake_time(peer(1)), 300ms + 6 * 200ms + 2 * 600ms);
    EXPECT_EQ(peers.handshake_time(peer(2)), 300ms + 6 * 10ms + 2 * 600ms);
    EXPECT_EQ(peers.handshake_time(peer(3)), peers.handshake_time(peer(1))) << "one ack is too few";
    EXPECT_EQ(peers.handshake_time(peer(4)), 3s + 2 * 600ms);
}

TEST_F(PeerEvidence, GivesALinkMoreTimeIfItIsNewUnknownOrUnderLoad) {
    subject(1);
    peer(2);
    EXPECT_EQ(peers.link_timeout(1), 2s);
    EXPECT_EQ(peers.link_timeout(2), 4s);
    EXPECT_EQ(peers.link_timeout(3), 6s);

    set_load_delay(200ms);
    EXPECT_EQ(peers.link_timeout(1), 12s);
}

TEST_F(PeerEvidence, MakesAPingOverdueLaterByTheObserversStall) {
    peers.add_stall(kStart + 200ms, 100ms);
    EXPECT_EQ(peers.overdue_at(kStart + 200ms, suspect(1)), kStart + 400ms);
}

TEST_F(PeerEvidence, CountsARefusalForOneSecondAndAvoidsThePeerForFive) {
    refuse(0s, 1);

    EXPECT_TRUE(peers.is_refused(kStart + 1s, peer(1)));
    EXPECT_FALSE(peers.is_refused(kStart + 1s + 1ns, peer(1)));
    EXPECT_EQ(peers.unfit_helpers(kStart + 5s - 1ns, 9), (std::vector<MemberId>{9, 1}));
    EXPECT_EQ(peers.unfit_helpers(kStart + 5s, 9), std::vector<MemberId>{9});
}

TEST_F(PeerEvidence, CallsAPeerSilentThatIsRestartingOrOwesAnAckWithoutRefusing) {
    peer(1).excused_until = kStart;
    EXPECT_TRUE(peers.is_any_peer_silent(kStart - 1ns));
    EXPECT_FALSE(peers.is_any_peer_silent(kStart));

    peer(1).traffic.unheard_since = kStart;
    EXPECT_TRUE(peers.is_any_peer_silent(kStart));
    refuse(0s, 1);
    EXPECT_FALSE(peers.is_any_peer_silent(kStart));
    suspect(2);
    EXPECT_TRUE(peers.is_any_peer_silent(kStart));
}

TEST_F(PeerEvidence, SuggestsAPartitionAfterHalfTheBaseSilenceOrTwoHandshakes) {
    subject(1).traffic.unheard_since = kStart;
    peer(2).traffic.unheard_since = peer(2).traffic.pinged_at = kStart;
    peer(2).connection.is_first = true;

    EXPECT_FALSE(peers.may_be_partitioned(kStart + 1399ms, 1));
    EXPECT_TRUE(peers.may_be_partitioned(kStart + 1400ms, 1));
    EXPECT_FALSE(peers.may_be_partitioned(kStart + 5999ms, 2));
    EXPECT_TRUE(peers.may_be_partitioned(kStart + 6s, 2));
    EXPECT_FALSE(peers.may_be_partitioned(kStart + 6s + 1ns, 2)) << "its ping wasn't repeated";
    EXPECT_FALSE(peers.may_be_partitioned(kStart + 6s, 3));
}

TEST_F(PeerEvidence, DelaysOnlyTheDeathByAPauseWhichDoesNotFadeDuringTheSilence) {
    pause(1, 2s);
    const Instant death = peers.evidence_at(kStart, suspect(1), EvidenceFor::Death);

    EXPECT_NEAR(seconds(death - kStart), 0.01 + 17.42 * 2 / 8, 0.001);
    EXPECT_EQ(peers.evidence_at(kStart + 4s, peer(1), EvidenceFor::Death), death);
    EXPECT_EQ(peers.evidence_at(kStart, peer(1), EvidenceFor::Accusation), kStart + 1680ms);
}

TEST_F(PeerEvidence, GivesNoExtraTimeToAPeerThatRefuses) {
    pause(1, 4s);
    suspect(1);
    refuse(2500ms, 1);
    EXPECT_EQ(peers.evidence_at(kStart + 2500ms, peer(1), EvidenceFor::Death), kStart + 2800ms);
}

TEST_F(PeerEvidence, NeverSufficesWithoutAnUnansweredPing) {
    suspect(1).silence.reset();
    EXPECT_EQ(peers.evidence_at(kStart, peer(1), EvidenceFor::Death), kNever);
}

TEST_F(PeerEvidence, ShowsAPhiThatReachesTheThresholdJustAtTheDeath) {
    timing.phi_threshold = 16;
    EXPECT_EQ(peers.phi_of(kStart + 1s, subject(1)), 0);
    EXPECT_NEAR(peers.phi_of(kStart + 5600ms, suspect(1)), 16, 1e-6);
}

TEST_F(PeerEvidence, SaysHowMuchTimeASubjectHasGainedAndByWhichPause) {
    const auto required = [this](MemberId member) {
        const RequiredSilence silence = peers.required_of(kStart, member);
        return std::vector{silence.total, silence.gained, silence.pause};
    };
    using Expected = std::vector<Duration>;
    timing.phi_threshold = 16;
    for (const MemberId member : {1U, 2U, 3U}) {
        subject(member);
    }
    pause(1, 1s);
    pause(2, 4s);
    ack(0s, 3, 900ms);
    ack(0s, 4, 900ms);

    EXPECT_EQ(required(1), (Expected{5600ms, 0s, 0s})) << "too short to gain time";
    EXPECT_EQ(required(2), (Expected{12s, 6400ms, 4s}));
    EXPECT_EQ(required(3), (Expected{12s, 6400ms, 0s}));
    EXPECT_EQ(required(4), (Expected{5600ms, 0s, 0s})) << "no subject";
    EXPECT_EQ(required(5), (Expected{5600ms, 0s, 0s})) << "unknown";
}

TEST_F(PeerEvidence, NeedsAnAccuserForEachPeerThatAnsweredLatelyAndEachSubjectThatOwesNoAck) {
    const auto quorum = [this] { return peers.accuser_quorum(kStart, peer(1), 20); };
    suspect(1).traffic.answered_at = kStart;
    peer(2).traffic.answered_at = kStart - 5s;
    peer(3).traffic.answered_at = kStart - 5s - 1ns;
    suspect(4).traffic.answered_at = kStart - 1min;
    subject(5);  // It has never answered.
    EXPECT_EQ(quorum(), 2U);

    subject(6).traffic.answered_at = kStart - 1min;
    EXPECT_EQ(quorum(), 3U);
}

TEST_F(PeerEvidence, LowersTheQuorumLaterForAPeerThatGetsMoreTime) {
    const auto falls_at = [this](Duration silence, MemberId member) {
        return peers.accuser_quorum(kStart + silence - 1ms, peer(member), 8) == 4 &&
               peers.accuser_quorum(kStart + silence, peer(member), 8) == 3;
    };
    for (const MemberId member : {7U, 8U, 9U}) {
        subject(member).traffic.answered_at = kStart;
    }
    suspect(1);
    suspect(2);
    pause(1, 4s);
    ack(0s, 2, 900ms);

    EXPECT_TRUE(falls_at(3200ms + 2 * 2800ms, 1));
    EXPECT_TRUE(falls_at(2 * 6s, 2));
    refuse(5s, 1);
    EXPECT_TRUE(falls_at(2 * 2800ms, 1));
}

}  // namespace
}  // namespace memberd::detector_tests
