#include "detector/accusations.hpp"

#include <vector>

#include <gtest/gtest.h>

namespace memberd {
namespace {

// The detector shows a suspect from add() until its end is reported.
TEST(Accusations, ReportTheEndOfEachThatTheyHaveCalledNewAlsoIfTheListWasFull) {
    constexpr MemberId kSubjectCount = 5000;
    const Instant expires_at{std::chrono::seconds(10)};
    Accusations accusations;
    std::vector<MemberId> added;
    for (MemberId subject = 0; subject < kSubjectCount; ++subject) {
        if (accusations.add(subject, kThisMember, expires_at)) {
            added.push_back(subject);
        }
    }

    EXPECT_LT(accusations.size(), kSubjectCount);
    EXPECT_EQ(accusations.expire(expires_at), added);
}

}  // namespace
}  // namespace memberd
