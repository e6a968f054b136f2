// When a member with `even_shares` checks its share of the keys.
#include "membership/member/weights/balance_schedule.hpp"

#include <chrono>
#include <set>
#include <string>
#include <vector>

#include <gtest/gtest.h>

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr Instant kSomebodyCame{1000s};

// The seconds after kSomebodyCame at which this member looks, for 5 min.
std::vector<int> schedule_of(BalanceSchedule& schedule) {
    std::vector<int> times;
    for (int second = 0; second < 300; ++second) {
        if (schedule.take_due(kSomebodyCame + std::chrono::seconds(second))) {
            times.push_back(second);
        }
    }
    return times;
}

TEST(BalanceSchedule, AMemberLooksThreeTimesAfterSomebodyHasCome) {
    BalanceSchedule schedule("ash");
    schedule.follow(kSomebodyCame, {{"ash", 1000}}, {{"ash", 1000}});
    EXPECT_FALSE(schedule.is_waiting());
    schedule.follow(kSomebodyCame, {}, {{"birch", 1000}});

    const std::vector<int> times = schedule_of(schedule);
    ASSERT_EQ(times.size(), 3U);
    for (int i = 0; i < 3; ++i) {
        EXPECT_GE(times[static_cast<std::size_t>(i)], 10 + 30 * i);
        EXPECT_LE(times[static_cast<std::size_t>(i)], 40 + 30 * i);
    }
    EXPECT_FALSE(schedule.is_waiting());
}

// Only the keys of a member that fails may move.
TEST(BalanceSchedule, NobodyLooksAfterAMemberIsGone) {
    BalanceSchedule schedule("ash");
    schedule.follow(kSomebodyCame, {}, {{"ash", 1000}, {"birch", 1000}, {"cedar", 1000}});
    EXPECT_TRUE(schedule.is_waiting());
    schedule.follow(kSomebodyCame, {{"cedar", 1000}}, {});
    EXPECT_TRUE(schedule_of(schedule).empty());

    schedule.follow(kSomebodyCame, {{"birch", 1000}}, {{"birch", 500}});
    EXPECT_TRUE(schedule_of(schedule).empty())
        << "birch has fewer keys, as if a part of it was gone";
    schedule.follow(kSomebodyCame, {{"birch", 500}}, {{"birch", 1000}});
    EXPECT_EQ(schedule_of(schedule).size(), 3U);
}

TEST(BalanceSchedule, MembersLookAtDifferentTimes) {
    std::set<int> first;
    for (int i = 0; i < 10; ++i) {
        BalanceSchedule schedule("m" + std::to_string(i));
        schedule.follow(kSomebodyCame, {}, {{"ash", 1000}});
        first.insert(schedule_of(schedule).front());
    }
    EXPECT_GE(first.size(), 6U);
}

}  // namespace
}  // namespace memberd
