// Which silences the failure detector learns from, and what the extra time changes (PROTOCOL.md,
// "Learning from a false positive").
#include <cstdint>

#include <gtest/gtest.h>

#include "tests/detector/unit/detector_rig.hpp"

namespace memberd::detector_tests {
namespace {

class DetectorLearning : public DetectorRig {
  protected:
    static constexpr std::uint64_t kBootId = 77;

    void dies_at(Duration time) {
        detector.on_death(at(time), 1, kBootId);
        detector.forget(now, 1);
    }

    void returns_at(Duration time, std::uint64_t boot_id = kBootId) {
        detector.on_arrival(at(time), 1, boot_id);
        observe_until_it_fails(1);
    }

    // A death now needs 6 s. The next silence begins at 6 s.
    void learn_a_pause_of_four_seconds() {
        observe_until_it_fails(1);
        dies_at(3800ms);
        returns_at(5s);
    }

    [[nodiscard]] Duration learnt() const { return detector.peers().required_of(now, 1).pause; }
};

TEST_F(DetectorLearning, PostponesTheDeathButNotTheAccusation) {
    learn_a_pause_of_four_seconds();
    EXPECT_EQ(learnt(), 4s);

    detector.on_accusation(at(8800ms - 1ns), 2, 1, 2s);
    EXPECT_EQ(times(Kind::PostponeDeath), Times{});
    at(8800ms);
    EXPECT_EQ(times(Kind::PostponeDeath), Times{8800});
    EXPECT_EQ(last(Kind::PostponeDeath).accusers, (Members{kThisMember, 2}));
    EXPECT_EQ(times(Kind::Accuse).at(3), 6000 + 1680);

    detector.on_accusation(at(11'500ms), 2, 1, 5s);
    at(12s);
    EXPECT_EQ(times(Kind::DeclareDead), Times{12'000});
}

TEST_F(DetectorLearning, PostponesNoDeathThatLacksAQuorum) {
    learn_a_pause_of_four_seconds();
    at(11s);
    EXPECT_EQ(times(Kind::PostponeDeath), Times{});
}

TEST_F(DetectorLearning, TakesTheTimeForAHandshakeForNoExtraTime) {
    detector.observe(now, 1, now);
    detector.mark_newcomer(1);
    detector.on_accusation(at(4s), 2, 1, 2s);
    at(4800ms);

    EXPECT_EQ(times(Kind::PostponeDeath), Times{});
    EXPECT_EQ(times(Kind::DeclareDead), Times{4800});
}

TEST_F(DetectorLearning, CountsAPauseFromTheEarliestSilenceThatAnAccuserReports) {
    observe_until_it_fails(1);
    detector.on_accusation(at(2s), 2, 1, 1500ms);
    detector.on_accusation(now, 3, 1, 1200ms);
    dies_at(3800ms);
    returns_at(5s);
    EXPECT_EQ(learnt(), 4500ms);
}

TEST_F(DetectorLearning, CountsNoSilenceThatHasEndedBefore) {
    detector.on_accusation(now, 2, 1, 2s);
    learn_a_pause_of_four_seconds();
    EXPECT_EQ(learnt(), 4s);
}

TEST_F(DetectorLearning, CountsTheBaseSilenceBeforeADeathIfItsOwnPingCameLate) {
    detector.probe(at(3s), 1);
    dies_at(3800ms);
    returns_at(5s);
    EXPECT_EQ(learnt(), 4s);
}

TEST_F(DetectorLearning, LearnsNothingFromAnOldPingToAPeerThatIsNoSubject) {
    detector.probe(now, 1);
    dies_at(3800ms);
    returns_at(5s);
    EXPECT_EQ(learnt(), 0s);
}

TEST_F(DetectorLearning, LearnsNothingFromRefusedConnections) {
    observe_until_it_fails(1);
    detector.on_disconnect(at(3s), 1, LinkEnd::Refused);
    dies_at(3800ms);
    returns_at(5s);
    EXPECT_EQ(learnt(), 0s);
}

TEST_F(DetectorLearning, LearnsNothingFromARestart) {
    observe_until_it_fails(1);
    dies_at(3800ms);
    returns_at(5s, kBootId + 1);
    EXPECT_EQ(learnt(), 0s);
}

TEST_F(DetectorLearning, LearnsNothingWhileInDoubt) {
    is_online = false;
    detector.set_peer_count(2);
    observe_until_it_fails(1);
    dies_at(3800ms);
    detector.on_arrival(at(5s), 1, kBootId);
    detector.observe(now, 1, now);
    EXPECT_EQ(learnt(), 0s);
}

TEST_F(DetectorLearning, LearnsDespiteItsDoubtFromASinglePeer) {
    is_online = false;
    detector.set_peer_count(1);
    learn_a_pause_of_four_seconds();
    EXPECT_EQ(learnt(), 4s);
}

TEST_F(DetectorLearning, LearnsNothingFromASinglePeerAfterItsOwnPause) {
    is_online = false;
    detector.set_peer_count(1);
    detector.observe(now, 1, now);
    detector.on_resume(now, 2s);
    dies_at(3800ms);
    detector.on_arrival(at(5s), 1, kBootId);
    detector.observe(now, 1, now);
    EXPECT_EQ(learnt(), 0s);
}

TEST_F(DetectorLearning, SubtractsItsOwnPauseAfterTheDeath) {
    observe_until_it_fails(1);
    dies_at(3800ms);
    detector.on_resume(jump_to(6s), 2s);
    returns_at(7s);
    EXPECT_EQ(learnt(), 4s);
}

// The subject's message arrives before the first answer, which shows whose fault the silence was.
TEST_F(DetectorLearning, UnlearnsAPauseThatTurnsOutToBeItsOwnPartition) {
    detector.set_peer_count(2);
    observe_until_it_fails(1);
    dies_at(3800ms);
    is_online = false;
    detector.probe(now, 2);
    detector.on_arrival(at(7s), 1, kBootId);
    detector.observe(now, 1, now);
    ASSERT_EQ(learnt(), 6s);

    hear_answer(now);

    EXPECT_EQ(learnt(), 0s);
}

TEST_F(DetectorLearning, UnlearnsAPauseThatEndedUpToFourSecondsBeforeItsOwnReturn) {
    learn_a_pause_of_four_seconds();
    detector.set_removal_state(at(9s), false, 1);
    EXPECT_EQ(learnt(), 0s);
}

TEST_F(DetectorLearning, KeepsAnOlderPauseAtItsOwnReturn) {
    learn_a_pause_of_four_seconds();
    detector.set_removal_state(at(9s + 1ns), false, 1);
    EXPECT_EQ(learnt(), 4s);
}

TEST_F(DetectorLearning, LearnsNothingFromADeathWhileItsGroupWasCutOff) {
    observe_until_it_fails(1);
    dies_at(3800ms);
    detector.set_few_answers(true);
    detector.set_few_answers(false);
    returns_at(5s);
    EXPECT_EQ(learnt(), 0s);
}

TEST_F(DetectorLearning, RenewsAPauseWithALaterSilenceThatItTolerates) {
    learn_a_pause_of_four_seconds();
    at(11s);
    detector.on_ack(now, 1, now);
    EXPECT_EQ(learnt(), 5s);
}

TEST_F(DetectorLearning, RenewsNoPauseWhileInDoubt) {
    learn_a_pause_of_four_seconds();
    detector.set_few_answers(true);
    at(11s);
    detector.on_ack(now, 1, now);
    EXPECT_EQ(learnt(), 4s);
}

TEST_F(DetectorLearning, RenewsNoPauseWithRefusedConnections) {
    learn_a_pause_of_four_seconds();
    detector.on_disconnect(at(11s), 1, LinkEnd::Refused);
    detector.on_indirect_ack(now, 2, 1, now, Proof::FirstHand);
    EXPECT_EQ(learnt(), 4s);
}

TEST_F(DetectorLearning, BeginsNoHistoryWithAPauseThatTheThresholdTolerates) {
    timing.phi_threshold = 16;
    observe_until_it_fails(1);
    at(6s);
    detector.on_ack(now, 1, now);
    EXPECT_EQ(learnt(), 0s);
}

// The acks of the pause arrive together, in any order.
TEST_F(DetectorLearning, SuspectsAsSoonAsEverAfterAToleratedPause) {
    learn_a_pause_of_four_seconds();
    at(10'500ms);
    for (const Duration sent : {6000ms, 10'500ms, 6300ms, 8000ms}) {
        detector.on_ack(now, 1, kStart + sent);
    }
    at(11'300ms);

    EXPECT_EQ(times(Kind::SuspicionOpened), (Times{1300, 6300, 11'300}));
}

TEST_F(DetectorLearning, MeasuresAllOtherAcksOfAPeerWithExtraTime) {
    const auto samples = [this] { return detector.peers().find(1)->latency.round_trips.count(); };
    learn_a_pause_of_four_seconds();
    const auto before = samples();

    detector.on_ack(at(6400ms), 1, kStart + 6300ms);
    EXPECT_EQ(samples(), before + 1) << "the suspect wasn't accused yet";
    at(10s);
    detector.on_ack(now, 1, now);
    EXPECT_EQ(samples(), before + 1);
    detector.on_ack(at(10'001ms), 1, kStart + 10s);
    EXPECT_EQ(samples(), before + 2) << "the pause had ended";
}

TEST_F(DetectorLearning, MeasuresTheLateAckOfAnAccusedPeerWithoutExtraTime) {
    observe_until_it_fails(1);
    detector.on_ack(at(3s), 1, kStart + 1s);
    EXPECT_EQ(detector.peers().required_of(now, 1).total, 6s);
}

}  // namespace
}  // namespace memberd::detector_tests
