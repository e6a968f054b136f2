// Requests that wait for a peer or a thread until their deadline.
#include "membership/member/core/pending.hpp"

#include <string>

#include <gtest/gtest.h>

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr Instant kNow{1000s};

TEST(Pending, GivesEachRequestBackOnce) {
    Pending<std::string> pending(2);
    const std::uint64_t a = pending.add("a", kNow + 1s);
    const std::uint64_t b = pending.add("b", kNow + 2s);

    EXPECT_TRUE(pending.is_full());
    EXPECT_EQ(pending.pop(a), "a");
    EXPECT_EQ(pending.pop(a), std::nullopt);
    EXPECT_EQ(pending.find(a), nullptr);
    EXPECT_EQ(*pending.find(b), "b");
    EXPECT_FALSE(pending.is_full());
}

TEST(Pending, TakesOnlyWhatIsLate) {
    Pending<std::string> pending(3);
    pending.add("late", kNow + 1s);
    const std::uint64_t shortened = pending.add("shortened", kNow + 9s);
    pending.add("waits", kNow + 2s);
    pending.shorten(shortened, kNow + 1s);
    pending.shorten(shortened, kNow + 5s);

    EXPECT_EQ(pending.next_deadline(), kNow + 1s);
    EXPECT_EQ(pending.take_late(kNow + 999ms), std::vector<std::string>{});
    EXPECT_EQ(pending.take_late(kNow + 1s), (std::vector<std::string>{"late", "shortened"}));
    EXPECT_EQ(pending.next_deadline(), kNow + 2s);
}

}  // namespace
}  // namespace memberd
