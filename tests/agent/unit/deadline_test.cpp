// Deadlines that last over restarts and changes of the wall clock, and the timeout of poll().
#include "membership/os/deadline.hpp"

#include <gtest/gtest.h>

#include "membership/os/os_clock.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// So many seconds after the boot, and on the wall clock.
Moment moment(std::int64_t boot_s, std::int64_t wall_s) {
    return {Instant(std::chrono::seconds(boot_s)), WallTime{std::chrono::seconds(wall_s)}};
}

Instant after_boot(std::int64_t seconds) {
    return moment(seconds, 0).at;
}

// What the next run of the agent reads from the file.
Deadline saved_and_read(const Deadline& deadline, const Moment& saved, const Moment& read) {
    return {read, deadline.at(), deadline.utc(saved)};
}

TEST(PollTimeout, NeverWaitsForWhatIsPast) {
    EXPECT_EQ(poll_timeout(after_boot(9), kNever), -1);
    EXPECT_EQ(poll_timeout(after_boot(9), Instant::min()), 0);
    EXPECT_EQ(poll_timeout(after_boot(9), after_boot(9) + 1us), 1);
    EXPECT_EQ(poll_timeout(after_boot(9), after_boot(900)), 60'000);
}

TEST(Deadline, StaysWhenTheClockIsSetWhateverTheAgentDoes) {
    Deadline deadline(after_boot(1800));

    deadline.clock_was_set(moment(10, 5000));
    EXPECT_EQ(deadline.at(), after_boot(1800));
    Deadline next = saved_and_read(deadline, moment(10, 5000), moment(20, 5010));
    next.clock_was_set(moment(30, 1000));
    EXPECT_EQ(next.at(), after_boot(1800));
}

TEST(Deadline, IsTheSameMomentAfterAReboot) {
    const Deadline deadline(after_boot(5'000'600));

    const Deadline next = saved_and_read(deadline, moment(5'000'000, 100'000), moment(20, 100'100));

    EXPECT_EQ(next.at(), after_boot(520));
}

TEST(Deadline, IsRightAfterARebootOnceTheClockIs) {
    const Deadline deadline(after_boot(5'000'600));

    Deadline next = saved_and_read(deadline, moment(5'000'000, 100'000), moment(20, 0));
    EXPECT_GT(next.at(), after_boot(100'000)) << "the clock begins in 1970";
    next.clock_was_set(moment(30, 100'110));
    EXPECT_EQ(next.at(), after_boot(520));
    next.clock_was_set(moment(40, 500'000));
    EXPECT_EQ(next.at(), after_boot(520)) << "from then on, the time since the boot counts";
}

TEST(Deadline, OfOldFilesHasOneOfTheTwoTimes) {
    const Moment now = moment(20, 5010);
    EXPECT_EQ(Deadline(now, after_boot(70), std::nullopt).at(), after_boot(70));
    EXPECT_EQ(Deadline(now, std::nullopt, moment(0, 5060).wall).at(), after_boot(70));
    EXPECT_EQ(Deadline(now, std::nullopt, std::nullopt).at(), kNever);
}

TEST(Clocks, TellWhenSomebodyHasSetThem) {
    const Moment begin = moment(100, 5000);
    EXPECT_EQ(clock_change(begin, moment(200, 5100)), 0s);
    EXPECT_EQ(clock_change(begin, moment(200, 5101)), 0s) << "they are not read at the same time";
    EXPECT_EQ(clock_change(begin, moment(200, 5105)), 5s);
    EXPECT_EQ(clock_change(begin, moment(200, 5095)), -5s);
}

}  // namespace
}  // namespace memberd
