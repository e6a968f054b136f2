// When a `memberctl join` counts as refused by all its seeds.
#include "membership/member/bootstrap/join_attempt.hpp"

#include <vector>

#include <gtest/gtest.h>

#include "tests/support/unit/start.hpp"

namespace memberd {
namespace {

const Endpoint kA = *parse_endpoint("127.0.0.1:1");
const Endpoint kB = *parse_endpoint("127.0.0.1:2");
const Endpoint kOther = *parse_endpoint("127.0.0.1:3");
const std::vector<HostPort> kBoth{{"127.0.0.1", 1}, {"127.0.0.1", 2}};

TEST(JoinAttempt, IsRefusedOnceTheLastAddressHasRefusedForTheSameReason) {
    const Seeds seeds(kStart, kBoth, {});
    JoinAttempt join(kBoth);

    join.note_refusal(seeds, kA, "another cluster");
    join.note_refusal(seeds, kA, "another cluster");
    EXPECT_FALSE(join.is_refused(seeds));
    join.note_refusal(seeds, kB, "another cluster");

    EXPECT_TRUE(join.is_refused(seeds));
    EXPECT_EQ(join.reasons(), std::vector<std::string>{"another cluster"});
}

TEST(JoinAttempt, IgnoresTheRefusalsOfOtherSeeds) {
    std::vector<HostPort> configured = kBoth;
    configured.push_back({"127.0.0.1", 3});
    const Seeds seeds(kStart, configured, {});
    JoinAttempt join(kBoth);

    join.note_refusal(seeds, kA, "one");
    join.note_refusal(seeds, kOther, "two");

    EXPECT_FALSE(join.is_refused(seeds));
    EXPECT_EQ(join.reasons(), std::vector<std::string>{"one"});
}

TEST(JoinAttempt, WaitsForAllAddressesOfAName) {
    const std::vector<HostPort> names{{"seed.example", 1}};
    Seeds seeds(kStart, names, {});
    JoinAttempt join(names);
    EXPECT_FALSE(join.is_refused(seeds));
    seeds.resolved(names[0], std::vector<Endpoint>{kA, kB});

    join.note_refusal(seeds, kA, "full");
    EXPECT_FALSE(join.is_refused(seeds));
    join.note_refusal(seeds, kB, "full");

    EXPECT_TRUE(join.is_refused(seeds));
}

}  // namespace
}  // namespace memberd
