// How long the failures and crashes of this machine's programs are reported.
#include "membership/addons/services/registry/program_reports.hpp"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

namespace memberd {
namespace {

using std::chrono::hours;
using std::chrono::seconds;

Document failed(const std::string& reason,
                unsigned count = 1,
                const std::string& source = "a program") {
    return Document{
        {"service", "mail"}, {"source", source}, {"outage", reason}, {"outages", count}};
}

const Document kWell{{"service", "mail"}, {"source", "a program"}};

class ProgramReportsTest : public ::testing::Test {
  protected:
    [[nodiscard]] std::uint64_t count() const {
        const auto failures = reports.failures();
        return failures.empty() ? 0 : failures.front().count;
    }

    Instant now{seconds(1000)};
    ProgramReports reports;
};

TEST_F(ProgramReportsTest, AFailureLastsAsLongAsItsProgramSaysSo) {
    reports.on_report(now, 5, failed("exit code 3", 2));
    ASSERT_EQ(count(), 2U);
    EXPECT_EQ(reports.failures().front().reason, "exit code 3");
    reports.on_report(now, 5, kWell);
    EXPECT_EQ(count(), 0U);
}

TEST_F(ProgramReportsTest, WhoGivesUpHasStillFailed) {
    reports.on_report(now, 5, failed("exit code 3", 6));
    reports.forget(5);
    reports.expire(now + seconds(3599));
    EXPECT_EQ(count(), 6U);
    reports.on_report(now, 6, failed("exit code 3"));
    EXPECT_EQ(count(), 7U) << "somebody has started it again";
    reports.forget(6);
    reports.expire(now + hours(1));
    EXPECT_EQ(count(), 0U);
}

TEST_F(ProgramReportsTest, AJobThatNoLongerRunsExpires) {
    for (const auto& [name, period_s] : {std::pair("often", 60U), std::pair("daily", 86'400U)}) {
        reports.on_report(now, 5,
                          {{"job", {{"name", name}, {"result", "done"}, {"period_s", period_s}}}});
    }
    for (const auto& [age, left] :
         {std::pair(23, 2U), std::pair(24, 1U), std::pair(71, 1U), std::pair(72, 0U)}) {
        reports.expire(now + hours(age));
        EXPECT_EQ(reports.jobs().size(), left) << age;
    }
}

TEST_F(ProgramReportsTest, ACrashAfterALongRunIsOverAsSoonAsTheProgramRunsAgain) {
    EXPECT_EQ(proven_after(seconds(20)), seconds(41));
    EXPECT_EQ(proven_after(hours(72)), seconds(1));
}

TEST_F(ProgramReportsTest, AFailureEndsWithItsServiceFile) {
    reports.on_report(now, 5, failed("exit code 3", 1, "mail.toml"));
    EXPECT_EQ(count(), 1U);
    reports.forget(5);
    EXPECT_EQ(count(), 0U);
}

TEST_F(ProgramReportsTest, AProcessThatEndsAgainAndAgainIsNotWellInBetween) {
    reports.note_end(now, "mail");
    EXPECT_EQ(count(), 1U);
    reports.note_begin(now, "mail");
    EXPECT_EQ(count(), 0U) << "it was restarted";
    now += seconds(5);
    reports.expire(now - seconds(5));
    reports.note_end(now, "mail");
    reports.note_begin(now, "mail");
    EXPECT_EQ(count(), 2U);
    reports.expire(now + seconds(10));
    EXPECT_EQ(count(), 2U);
    reports.expire(now + seconds(11));
    EXPECT_EQ(count(), 0U);
}

TEST_F(ProgramReportsTest, TheEndOfAProcessThatHasToldMoreIsNoOtherFailure) {
    reports.on_report(now, 5, failed("exit code 3"));
    reports.note_end(now, "mail");
    reports.forget(5);
    ASSERT_EQ(count(), 1U);
    EXPECT_EQ(reports.failures().front().reason, "exit code 3");
}

}  // namespace
}  // namespace memberd
