// How many removed members are remembered, and for how long.
#include "gossip/claims/removed_members.hpp"

#include <gtest/gtest.h>

namespace memberd {
namespace {

using namespace std::chrono_literals;

TEST(RemovedMembers, DropsTheOldestBeyondItsLimitOfCountOrOfAge) {
    RemovedMembers removed;
    for (std::uint64_t key = 0; key <= kRemovedCountMax; ++key) {
        removed.add(key, {{}, Instant(1s * key)});
    }
    EXPECT_FALSE(removed.take(0));
    EXPECT_TRUE(removed.take(1));

    removed.add(2, {{}, Instant(100s)});
    removed.drop_before(Instant(50s));

    EXPECT_FALSE(removed.take(49));
    EXPECT_TRUE(removed.take(50));
    EXPECT_TRUE(removed.take(2)) << "the later removal of a name counts";
}

}  // namespace
}  // namespace memberd
