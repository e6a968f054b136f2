// The rule of the failure detector: probes, suspicions, accusations, the quorum and deaths. This
// also covers probed_peers.cpp and accusations.cpp.
#include "detector/failure_detector.hpp"

#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/detector/unit/detector_table.hpp"
#include "tests/support/unit/start.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

TEST(FailureDetector, OneSlowAckIsEnoughToGiveALinkMorePatience) {
    DetectorTable table("");
    table.expect(
        {{0, "watch 1", ""}, {0, "watch 2", ""}, {1, "answer 1 0", ""}, {270, "answer 2 0", ""}});

    EXPECT_EQ(table.detector().peers().link_timeout(1), 2s);
    EXPECT_EQ(table.detector().peers().link_timeout(2), 2 * (6 * 270ms + 300ms));
}

// Four peers that answer within 1 ms, from 0 ms on.
void meet_four(DetectorTable& table) {
    for (const char* event : {"answer 1 0", "answer 2 0", "answer 3 0", "answer 4 0"}) {
        table.expect({{1, event, ""}});
    }
}

// The subject's own ack is lost with the connection that the observer replaces.
TEST(FailureDetector, GivesMoreTimeToASuspectThatAnswersAHelperLate) {
    for (const bool is_slow : {false, true}) {
        DetectorTable table("dead");
        meet_four(table);
        table.expect({{400, "watch 4", ""},
                      {401, "answer 4 400", ""},
                      {2200, "answer 1 2199", ""},
                      {3100, is_slow ? "vouch 1 4 1350" : "-", ""},
                      {4000, "answer 1 3999", ""},
                      {4100, "accused 1 4 2700", ""},
                      {4100, "accused 2 4 2700", ""},
                      {4100, "accused 3 4 2700", ""},
                      {4200, "-", is_slow ? "" : "dead 4 by me 1 2 3"}});
    }
}

// Acks are 200 ms late, so Q is 150 ms: a ping is overdue after 0.9 s, and a death takes 4 s.
TEST(FailureDetector, UnderLoadWaitsLongerAndKeepsTheConnection) {
    DetectorTable table("open suspect reconnect");
    meet_four(table);
    table.expect({{301, "answer 1 100", ""},
                  {301, "answer 2 100", ""},
                  {301, "answer 3 100", ""},
                  {400, "watch 4", ""},
                  {401, "answer 4 400", ""},
                  {2299, "-", ""},
                  {2300, "-", "open 4"},
                  {3799, "-", ""},
                  {3800, "-", "suspect 4"}});
}

TEST(FailureDetector, TakesALongerRouteForLoadForAtMostThreeMinutes) {
    DetectorTable table("");
    const auto answer_all = [&table](int at, int round_trip) {
        for (const char* event : {"answer 1 ", "answer 2 ", "answer 3 "}) {
            table.expect({{at, event + std::to_string(at - round_trip), ""}});
        }
    };
    answer_all(1, 1);

    for (int at = 10'000; at < 180'000; at += 10'000) {
        answer_all(at, 301);
    }
    EXPECT_EQ(table.detector().peers().load().ack_delay, 300ms);

    for (int at = 190'000; at < 250'000; at += 10'000) {
        answer_all(at, 301);
    }
    EXPECT_LT(table.detector().peers().load().ack_delay, 10ms);
}

TEST(FailureDetector, PingsASubjectInItsTurn) {
    DetectorTable table("ping open");
    table.expect({{0, "watch 1", ""},
                  {0, "-", "ping 1"},
                  {1, "answer 1 0", ""},
                  {999, "-", ""},
                  {1000, "-", "ping 1"},
                  {1001, "answer 1 1000", ""}});
}

TEST(FailureDetector, OpensACaseWhenAPingIsOverdueAndAsksOthers) {
    DetectorTable table("open ask ping");
    table.expect({{0, "watch 1", ""},
                  {0, "-", "ping 1"},
                  {1, "answer 1 0", ""},
                  {1299, "-", "ping 1"},
                  {1300, "-", "open 1, ping 1, ask 1"},
                  {1766, "-", ""},
                  {1767, "-", "ping 1, ask 1"}});
}

TEST(FailureDetector, ClosesTheCaseWhenTheSubjectAnswers) {
    DetectorTable table("open answered ask");
    table.expect({{0, "watch 1", ""},
                  {1000, "-", "open 1, ask 1"},
                  {1100, "answer 1 1000", "answered 1"},
                  {1900, "-", ""}});
}

TEST(FailureDetector, DeclaresADeathAfterTheSilenceOfAProfileWithFourAccusers) {
    DetectorTable table("accuse dead");
    table.expect({{0, "company 20", ""},
                  {0, "watch 1", ""},
                  {1, "answer 1 0", ""},
                  {1000, "-", ""},
                  // Others answer: this member does not doubt itself.
                  {2500, "helper 5 2499", ""},
                  {2600, "helper 6 2599", ""},
                  {2600, "helper 7 2599", ""},
                  {2679, "-", ""},
                  {2680, "-", "accuse 1"},
                  {3400, "accused 2 1 2000", "accuse 1"},
                  {3400, "accused 3 1 2000", ""},
                  {3400, "accused 4 1 2000", ""},
                  {3799, "-", "accuse 1"},
                  {3800, "-", "dead 1 by me 2 3 4"}});
}

TEST(FailureDetector, DeclaresNobodyWithTooFewAccusers) {
    DetectorTable table("dead");
    table.expect({{0, "company 20", ""},
                  {0, "watch 1", ""},
                  {0, "contact 5", ""},
                  {0, "contact 6", ""},
                  {0, "contact 7", ""},
                  {1, "answer 5 0", ""},
                  {2000, "answer 6 0", ""},
                  {2000, "answer 7 0", ""},
                  {2500, "accused 2 1 2000", ""},
                  {2500, "accused 3 1 2000", ""},
                  {2500, "helper 5 2499", ""},
                  {3600, "-", ""}});
}

// While all answers were slow, nobody missed its answer. Now they are quick, and the silence is
// older than a death needs at once.
TEST(FailureDetector, GivesOthersTimeToSpeakHoweverOldTheSilenceIs) {
    DetectorTable table("open dead");
    std::vector<TimedEvent> rows(5, {1500, "helper 5 0", ""});
    rows.insert(rows.end(), {{1500, "watch 1", ""},
                             {2400, "helper 5 900", ""},
                             {3300, "helper 5 1800", ""},
                             {4200, "helper 5 2700", ""}});
    rows.insert(rows.end(), 5, {5000, "helper 5 4999", ""});
    rows.insert(rows.end(), {{5000, "-", "open 1"},
                             {5500, "accused 2 1 4000", ""},
                             {5500, "accused 3 1 4000", ""},
                             {5500, "accused 4 1 4000", ""},
                             {5999, "-", ""},
                             {6000, "-", "dead 1 by me 2 3 4"}});
    table.expect(rows);
}

TEST(FailureDetector, CountsNoAccusationThatIsOlderThanItsValidity) {
    DetectorTable table("suspect trust");
    table.expect({{0, "accused 2 1 2000", "suspect 1"}, {1199, "-", ""}, {1200, "-", "trust 1"}});
}

TEST(FailureDetector, NeedsLessSilenceWhereConnectionsAreRefused) {
    DetectorTable table("ping open accuse dead");
    table.expect({{0, "company 20", ""},
                  {0, "watch 1", ""},
                  {1, "answer 1 0", "ping 1"},
                  {500, "closed 1", "ping 1"},
                  {501, "refused 1", "open 1, ping 1"},
                  {967, "-", ""},
                  {968, "refused 1", "ping 1"},
                  {1100, "helper 5 1099", ""},
                  {1101, "accused 2 1 600", "accuse 1"},
                  {1435, "refused 1", "ping 1"},
                  {1500, "-", ""},
                  {1501, "-", "dead 1 by me 2"}});
}

// All that it offers has ended with it, so nobody waits until it may be back.
TEST(FailureDetector, AProgramThatRefusesConnectionsIsDeadAtOnceButNotOnTheWordOfOne) {
    DetectorTable table("accuse dead");
    table.expect({{0, "company 20", ""},
                  {0, "watch 1", ""},
                  {1, "answer 1 0", ""},
                  {500, "closed 1", ""},
                  {501, "ended 1", ""},
                  {560, "-", ""},
                  {561, "-", "accuse 1"},
                  {700, "-", ""},
                  {701, "accused 2 1 200", "dead 1 by me 2"}});
}

// The answer of another member comes just after the evidence is complete, and before the timer.
TEST(FailureDetector, ADeathThatIsDueIsNotForgottenOverOtherNews) {
    const Timing& timing = timing_of(TimingProfile::Lan);
    FailureDetector detector(timing, kStart);
    detector.set_peer_count(20);
    detector.observe(kStart, 1, kStart);
    detector.on_ack(kStart + 1ms, 1, kStart);
    detector.on_disconnect(kStart + 500ms, 1, FailureDetector::LinkEnd::Closed);
    detector.on_disconnect(kStart + 501ms, 1, FailureDetector::LinkEnd::Ended);
    detector.advance(kStart + 561ms);
    detector.on_accusation(kStart + 562ms, 2, 1, 60ms);
    ASSERT_EQ(detector.deadline(), kStart + 601ms);

    detector.on_helper_answer(kStart + 602ms, 5, 1, kStart + 600ms);

    EXPECT_EQ(detector.deadline(), kStart + 602ms);
}

TEST(FailureDetector, VouchesForWhoeverHasAnsweredSince) {
    DetectorTable table("vouch looking ping suspect");
    table.expect({{0, "contact 1", "ping 1"},
                  {10, "answer 1 0", ""},
                  {500, "accused 2 1 600", "vouch 1 to 2"},
                  {500, "asked 2 1 600", "vouch 1 to 2"},
                  // The ping that was answered is older than the asker's: that proves nothing.
                  {500, "asked 2 1 400", "looking 1 to 2, ping 1"},
                  {501, "answer 1 500", "vouch 1 to 2"}});
}

TEST(FailureDetector, DropsAnAccusationThatItCanDisprove) {
    DetectorTable table("vouch suspect trust");
    table.expect(
        {{0, "accused 2 1 2000", "suspect 1"}, {2, "answer 1 0", "vouch 1 to 2, trust 1"}});
}

// Each recruit accuses the subject to all its observers. Dozens would overload a busy observer.
TEST(FailureDetector, AnObserverRecruitsFewAccusersAndARecruitNone) {
    for (const bool is_observer : {true, false}) {
        DetectorTable table("accuse");
        table.expect({{0, "company 20", ""}, {0, is_observer ? "watch 1" : "contact 1", ""}});
        if (!is_observer) {
            table.expect({{400, "accused 9 1 2000", ""}});
        }
        for (int helper = 2; helper < 8; ++helper) {
            table.expect({{1100, "nack " + std::to_string(helper) + " 1", ""}});
        }
        table.expect({{2700, "-",
                       is_observer ? "accuse 1, accuse 1 2 3 4, accuse 1 2 3 4 5"
                                   : "accuse 1, accuse 1, accuse 1"}});
    }
}

TEST(FailureDetector, BelievesAVoucherForALaterPingOnly) {
    DetectorTable table("open withdrawn ask");
    table.expect({{0, "watch 1", ""},
                  {1000, "-", "open 1, ask 1"},
                  {1100, "helper 2 1000", ""},
                  {1100, "vouch 2 1 0", ""},
                  {1100, "vouch 2 1 900", "withdrawn 1"},
                  // The next time the acker is asked first, and the others half a second later.
                  {3000, "-", "open 1, ask 1 of 2"},
                  {3467, "-", "ask 1"}});
}

// A lost ping to a member that it doesn't observe is not repeated. Later, when members change, it
// observes this member: then the time since that ping is no silence.
TEST(FailureDetector, HoldsNoOldPingAgainstANewSubject) {
    DetectorTable table("open accuse suspect ping");
    table.expect({{0, "contact 1", "ping 1"},
                  // Somebody answers, so this member doesn't doubt itself.
                  {1, "contact 2", "ping 2"},
                  {2, "answer 2 1", ""},
                  {10'000, "watch 1", ""},
                  {10'000, "-", "ping 1"},
                  {10'001, "answer 1 10000", ""}});
}

TEST(FailureDetector, HoldsNoOldPingAgainstWhoeverIsAccused) {
    DetectorTable table("open accuse dead");
    table.expect({{0, "contact 1", ""},
                  {1, "contact 2", ""},
                  {2, "answer 2 1", ""},
                  {10'000, "accused 2 1 2000", ""},
                  {10'000, "accused 3 1 2000", ""},
                  {10'000, "accused 4 1 2000", ""},
                  {10'001, "answer 1 10000", ""}});
}

// Most peers are at this site, so L is 1 s. Member 2 is 270 ms away, and so is member 1, whose
// first ack takes six round trips.
TEST(FailureDetector, GivesANewConnectionToADistantMemberTimeForItsHandshake) {
    DetectorTable table("reconnect accuse answered");
    table.expect({{0, "contact 2", ""},
                  {270, "answer 2 0", ""},
                  {570, "answer 2 300", ""},
                  {600, "watch 1", ""},
                  {2220, "answer 1 600", "answered 1"}});
}

// Else a member that loses most messages would live on by late answers.
TEST(FailureDetector, TakesNoAnswerForLifeThatIsLaterThanAnyTimeout) {
    DetectorTable table("open answered");
    table.expect({{0, "watch 1", ""},
                  {1000, "-", "open 1"},
                  {1400, "answer 1 399", ""},
                  {1400, "answer 1 1000", "answered 1"}});
}

// One ack took 0.9 s, so a death takes 6 s: the spare time is 3.2 s.
TEST(FailureDetector, ReconnectsLaterWhereAcksAreOftenLate) {
    DetectorTable table("reconnect");
    table.expect({{0, "watch 1", ""},
                  {900, "answer 1 0", ""},
                  {1001, "answer 1 1000", ""},
                  // The ping at 2 s stays unanswered. Other members answer.
                  {4000, "helper 5 3999", ""},
                  {6000, "helper 5 5999", ""},
                  {6132, "-", ""},
                  {6600, "-", "reconnect 1"}});
}

// It takes four round trips, here of 600 ms.
TEST(FailureDetector, TakesTheFirstAnswerOnANewConnectionForLifeWhereAllAreSlow) {
    DetectorTable table("vouch");
    std::vector<TimedEvent> rows{{0, "contact 2", ""}};
    rows.insert(rows.end(), 5, {600, "answer 2 0", ""});
    rows.insert(rows.end(), {{600, "contact 1", ""},
                             {3000, "answer 1 600", ""},
                             {3000, "accused 3 1 2500", "vouch 1 to 3"}});
    table.expect(rows);
}

TEST(FailureDetector, TakesNoAnswerToAnExcusedPingForLife) {
    DetectorTable table("open answered withdrawn");
    table.expect({{0, "watch 1", ""},
                  {1000, "-", "open 1"},
                  {1100, "vouch 2 1 900", "withdrawn 1"},
                  {1100, "helper 2 1000", ""},
                  {3000, "-", "open 1"},
                  {3100, "answer 1 1000", ""}});
}

TEST(FailureDetector, AccusesNobodyWhileNobodyAnswersIt) {
    DetectorTable table("accuse dead answered dropped search");
    table.expect(
        {{0, "company 20", ""},
         {0, "watch 1", ""},
         {0, "watch 2", ""},
         {2499, "-", "search, search, accuse 1, accuse 2, search, accuse 1, accuse 2"},
         {9000, "-",
          "search, search, search, search, search, search, search, search, search, search, "
          "search"},
         {9000, "answer 1 8900", "answered 1, dropped 2"}});
}

TEST(FailureDetector, DeclaresNobodyDeadWhereNobodyIsLeft) {
    DetectorTable table("dead");
    table.expect({{0, "company 1", ""}, {0, "watch 1", ""}, {60000, "-", ""}});
    EXPECT_TRUE(table.detector().is_survivor_wait_over());
}

// Two others answer, and then these refuse connections again and again. Whether this member is
// alone soon; it declares nobody dead in any case.
bool is_alone_if_refused_by(const std::vector<int>& refusing,
                            const std::vector<TimedEvent>& before = {}) {
    DetectorTable table("dead");
    std::vector<TimedEvent> events{{0, "company 2", ""},
                                   {0, "watch 1", ""},
                                   {0, "watch 2", ""},
                                   {1, "answer 1 0", ""},
                                   {1, "answer 2 0", ""}};
    events.append_range(before);
    for (int at = 1000; at <= 6000; at += 400) {
        for (const int member : refusing) {
            events.push_back({at, "refused " + std::to_string(member), ""});
        }
    }
    table.expect(events);
    return table.detector().is_survivor_wait_over();
}

TEST(FailureDetector, IsAloneSoonWhereAllOthersRefuseConnections) {
    EXPECT_TRUE(is_alone_if_refused_by({1, 2}));
    EXPECT_FALSE(is_alone_if_refused_by({1})) << "the other is silent: perhaps it is cut off";
    EXPECT_FALSE(is_alone_if_refused_by({1, 2}, {{2, "excuse 2 30000", ""}})) << "it restarts";
}

// While nobody answers, it tells nobody of its suspicion, but still shows it.
TEST(FailureDetector, TrustsNobodyBecauseItDoubtsItself) {
    DetectorTable table("suspect trust dead");
    table.expect({{0, "company 2", ""}, {0, "watch 1", ""}, {1700, "-", "suspect 1"}});
    table.expect({{12000, "-", ""}});
}

TEST(FailureDetector, AccusesNoMemberAfterAPauseUntilANewRequestIsAnswered) {
    DetectorTable table("accuse");
    table.expect({{0, "watch 1", ""},
                  {1000, "helper 5 999", ""},
                  {1500, "pause 500", ""},
                  {2400, "helper 5 1400", ""},
                  {2800, "-", ""},
                  {2900, "helper 5 2899", ""},
                  {3400, "-", "accuse 1"}});
}

TEST(FailureDetector, ForgivesTheSilenceOfAnAnnouncedRestart) {
    DetectorTable table("open withdrawn");
    table.expect({{0, "watch 1", ""},
                  {1000, "-", "open 1"},
                  {1100, "excuse 1 30000", "withdrawn 1"},
                  {30000, "-", ""},
                  {30500, "helper 2 30400", ""},
                  {32000, "-", "open 1"}});
}

TEST(FailureDetector, ForgetsWhoIsGoneAndWhatItSaid) {
    DetectorTable table("trust open");
    table.expect({{0, "watch 1", ""},
                  {0, "accused 2 3 500", ""},
                  {100, "forget 1", ""},
                  {200, "forget 2", "trust 3"},
                  {9000, "-", ""}});
}

TEST(FailureDetector, AsksNobodyTwiceNorWhoIsSilentItself) {
    DetectorTable table("open");
    table.expect({{0, "watch 1", ""}, {0, "watch 2", ""}, {1000, "asks 3 1", "open 1, open 2"}});

    EXPECT_THAT(table.detector().peers().unfit_helpers(kStart + 1s, 1),
                testing::UnorderedElementsAre(1, 1, 2, 3));
    EXPECT_THAT(table.detector().peers().unfit_helpers(kStart + 1s, 2),
                testing::UnorderedElementsAre(2, 1, 2));
}

}  // namespace
}  // namespace memberd
