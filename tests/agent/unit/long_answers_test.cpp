// The agent's limits and refusals for `ring lookup` and `ring plan`.
#include "membership/agent/api/long_answers.hpp"

#include <gtest/gtest.h>

namespace memberd {
namespace {

TEST(LongAnswers, ALookupHasALimitForItsNames) {
    const std::vector<RingMember> members{{"a", "10.0.0.1:1"}};
    const Ring ring = Ring::build(members);
    const std::vector<std::string> keys(kLookupNamesMax / 4, "key");

    EXPECT_EQ(answer_lookup(ring, keys, 4).document.size(), keys.size());
    EXPECT_EQ(answer_lookup(ring, keys, 5).code, "limit");
}

TEST(LongAnswers, APlanHasALimitForTheWeightThatItAdds) {
    std::vector<RingMember> added;
    for (int i = 0; i < 10; ++i) {
        added.push_back({"m" + std::to_string(i), "", 100'000});
    }

    EXPECT_EQ(answer_plan(Ring(), added, {}).document["transfers"].size(), added.size());
    added.push_back({"one", "", 1});
    EXPECT_EQ(answer_plan(Ring(), added, {}).code, "limit");
}

TEST(LongAnswers, APlanCanOnlyRemoveMembersOfTheRing) {
    const LongAnswer answer = answer_plan(Ring(), {}, {"nobody"});

    EXPECT_EQ(answer.code, "unknown_member");
    EXPECT_EQ(answer.message, "no member nobody has a place on the ring");
}

}  // namespace
}  // namespace memberd
