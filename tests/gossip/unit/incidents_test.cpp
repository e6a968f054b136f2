// Which cause a member's failure is given, from the recorded evidence.
#include "gossip/detection/incidents.hpp"

#include <vector>

#include <gtest/gtest.h>

#include "membership/member_info.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;
using Kind = EvidenceKind;

SourcedEvidence seen(Duration at,
                     Kind kind,
                     const std::string& source = "ash",
                     const std::string& other = "") {
    return {source, {Instant{} + at, kind, "oak", other, {}, 0.0}};
}

Cause latest_cause(const std::vector<SourcedEvidence>& evidence, std::string_view known = {}) {
    return cause_of(findings_of(evidence, latest_of(incidents_of(evidence, "ash"))), known);
}

TEST(Cause, IsTheEndOfTheProcessIfItsConnectionClosed) {
    EXPECT_EQ(latest_cause({seen(1s, Kind::LinkLost), seen(2s, Kind::Suspected)}),
              Cause::ProcessEnded);
    EXPECT_EQ(latest_cause({seen(1s, Kind::PingUnanswered), seen(2s, Kind::Suspected)}),
              Cause::NoAnswer);
}

// What `source` has of a crash without its closed connection, filled up with entries of one kind.
std::vector<SourcedEvidence> rest_of_crash(const std::string& source,
                                           std::size_t count,
                                           Kind filler) {
    std::vector<SourcedEvidence> evidence{seen(1s, Kind::Suspected, source),
                                          seen(2s, Kind::DeclaredDead, source, source)};
    evidence.resize(count, seen(3s, filler, source));
    return evidence;
}

TEST(Cause, IsNotInferredFromAnAnswerThatWasCutOff) {
    const auto cut = rest_of_crash("elm", 64, Kind::PingUnanswered);
    EXPECT_EQ(latest_cause(cut), Cause::Unknown);
    EXPECT_EQ(latest_cause(cut, kCauseProcessEnded), Cause::ProcessEnded);
    EXPECT_EQ(latest_cause(cut, kCauseNoAnswer), Cause::NoAnswer);

    EXPECT_EQ(latest_cause(rest_of_crash("elm", 63, Kind::PingUnanswered)), Cause::NoAnswer);
    EXPECT_EQ(latest_cause(rest_of_crash("ash", 64, Kind::PingUnanswered)), Cause::NoAnswer)
        << "the asker's own entries have no limit";
    EXPECT_EQ(latest_cause(rest_of_crash("elm", 64, Kind::HelperNack)), Cause::NoAnswer)
        << "only repetitive entries were left out, as in a large cluster";
}

TEST(Cause, IsUnknownToThoseWhoSawNothingThemselves) {
    EXPECT_EQ(latest_cause({}), Cause::Unknown);
    EXPECT_EQ(latest_cause({seen(1s, Kind::HeardDead), seen(1s, Kind::AccuserNamed)}),
              Cause::Unknown);
}

TEST(Cause, IsARebootIfASilentMemberReturnsWithAnotherBoot) {
    for (const Kind boot : {Kind::Rebooted, Kind::Relocated}) {
        EXPECT_EQ(
            latest_cause({seen(1s, Kind::Suspected), seen(5h, Kind::Returned), seen(5h, boot)}),
            Cause::Rebooted);
        EXPECT_EQ(latest_cause({seen(1s, Kind::LinkLost), seen(2s, Kind::Suspected),
                                seen(5h, Kind::Returned), seen(5h, boot)}),
                  Cause::ProcessEnded);
    }
}

TEST(Cause, IgnoresEarlierIncidents) {
    EXPECT_EQ(latest_cause(
                  {seen(1s, Kind::LinkLost), seen(2s, Kind::Returned), seen(3s, Kind::Suspected)}),
              Cause::NoAnswer);
    EXPECT_EQ(latest_cause({seen(1s, Kind::LinkLost), seen(60s, Kind::Suspected)}),
              Cause::NoAnswer);
}

// The list of members shows one cause, and `memberctl why` another: that must not be.
TEST(Cause, IsWhatTheAgentHasSaidBefore) {
    const std::vector<SourcedEvidence> evidence{seen(1s, Kind::LinkLost, "ash"),
                                                seen(1s, Kind::PingUnanswered, "elm"),
                                                seen(1s, Kind::PingUnanswered, "yew")};
    EXPECT_EQ(latest_cause(evidence), Cause::NoAnswer);
    EXPECT_EQ(latest_cause(evidence, kCauseProcessEnded), Cause::ProcessEnded);
    EXPECT_EQ(latest_cause({seen(1s, Kind::HeardDead)}, kCauseProcessEnded), Cause::ProcessEnded);
    EXPECT_EQ(to_string(Cause::ProcessEnded), kCauseProcessEnded);
    EXPECT_EQ(to_string(Cause::NoAnswer), kCauseNoAnswer);
    EXPECT_EQ(to_string(Cause::Restarting), kCauseRestarting);
    EXPECT_EQ(to_string(Cause::OtherKey), kCauseOtherKey);
    EXPECT_EQ(latest_cause(evidence, kCauseOtherKey), Cause::OtherKey);
}

TEST(Cause, IsTheLinkIfOthersHadAnswers) {
    std::vector<SourcedEvidence> evidence{seen(1s, Kind::PingUnanswered, "elm"),
                                          seen(4s, Kind::LinkBroken, "elm", "yew")};
    EXPECT_EQ(latest_cause(evidence), Cause::LinkBroken);
    evidence.push_back(seen(60s, Kind::LinkMended, "elm"));
    EXPECT_EQ(latest_cause(evidence), Cause::LinkBroken) << "its end is no trouble of its own";
    evidence.push_back(seen(61s, Kind::Suspected, "yew"));
    EXPECT_EQ(latest_cause(evidence), Cause::NoAnswer);
}

TEST(Cause, IsTheAccuserIfItWasCutOffItself) {
    std::vector<SourcedEvidence> evidence{seen(1s, Kind::PingUnanswered, "elm"),
                                          seen(2s, Kind::Suspected, "elm"),
                                          seen(5s, Kind::Withdrawn, "elm", "elm")};
    EXPECT_EQ(latest_cause(evidence), Cause::AccuserCutOff);
    evidence.back().entry.other.clear();  // Somebody else vouched for it.
    EXPECT_EQ(latest_cause(evidence), Cause::NoAnswer);
}

}  // namespace
}  // namespace memberd
