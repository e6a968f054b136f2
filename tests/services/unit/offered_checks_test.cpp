// What a check that a program registers through a library may do.
#include "membership/addons/services/checks/offered_checks.hpp"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

namespace memberd::services {
namespace {

using checks::Check;

TEST(OfferedChecks, AskOnlyThePortOfTheInstanceOnThisMachine) {
    const auto target = [](const char* address, const char* check) {
        return check_of({{"address", address}, {"check", check}}).target;
    };
    EXPECT_EQ(target("127.0.0.1:80", "/health"), "http://127.0.0.1:80/health");
    EXPECT_EQ(target("198.51.100.7:80", "/health"), "http://localhost:80/health");
    EXPECT_EQ(target("198.51.100.7:80", "tcp"), "localhost:80");
    EXPECT_FALSE(check_of({{"address", "127.0.0.1:80"}, {"check", "/"}}).follows_redirects);
}

TEST(OfferedChecks, FailAfterOneTimeoutOf9SecondsUnlessTheMachineWasPaused) {
    const auto is_sick_after = [](int seconds) {
        checks::CheckSchedule schedule(check_of({{"address", "127.0.0.1:80"}, {"check", "/"}}));
        const Instant end(std::chrono::seconds{seconds});
        schedule.begin(Instant());
        schedule.start_if_due(Instant());
        schedule.ended(end, {!schedule.time_out_if_late(end), ""});
        return schedule.is_sick();
    };
    EXPECT_FALSE(is_sick_after(8));
    EXPECT_TRUE(is_sick_after(9));
    EXPECT_FALSE(is_sick_after(60));
}

TEST(OfferedChecks, NeedThreeErrorsInARowAfterATimeoutToo) {
    checks::CheckSchedule schedule(check_of({{"address", "127.0.0.1:80"}, {"check", "/"}}));
    schedule.begin(Instant());
    std::string verdicts;
    for (const char result : std::string("teeteee")) {  // timeouts and errors
        const Instant begin = schedule.wake_at();
        schedule.start_if_due(begin);
        const Instant end = result == 't' ? schedule.wake_at() : begin;
        schedule.time_out_if_late(end);
        schedule.ended(end, {false, "status 503"});
        verdicts += schedule.has_timed_out() ? 't' : 'e';
    }
    EXPECT_EQ(verdicts, "tttttte");
}

TEST(OfferedChecks, NeverRunACommand) {
    EXPECT_EQ(check_of({{"address", "127.0.0.1:80"}, {"check", "tcp"}}).kind, Check::Kind::Tcp);
    EXPECT_EQ(check_of({{"address", "127.0.0.1:80"}, {"check", "grpc"}}).kind, Check::Kind::Grpc);
    EXPECT_EQ(check_of({{"address", "127.0.0.1:80"}, {"check", "rm"}}).kind, Check::Kind::Http);
}

}  // namespace
}  // namespace memberd::services
