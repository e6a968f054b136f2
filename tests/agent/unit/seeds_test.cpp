// When the names of seeds are resolved, and which addresses are kept.
#include "membership/member/bootstrap/seeds.hpp"

#include <vector>

#include <gtest/gtest.h>

#include "tests/support/unit/start.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

Endpoint at(const char* text) {
    return *parse_endpoint(text);
}

TEST(Seeds, NumericAddressesAreKnownAtOnceAndNamesAreResolvedRepeatedly) {
    const std::vector<HostPort> configured{{"127.0.0.1", 1}, {"seed.example", 2}, {"::1", 3}};
    Seeds seeds(kStart, configured, {at("127.0.0.1:9")});

    EXPECT_EQ(seeds.addresses(),
              (std::vector<Endpoint>{at("127.0.0.1:1"), at("[::1]:3"), at("127.0.0.1:9")}));
    EXPECT_EQ(seeds.due(kStart).size(), 1U);
    EXPECT_TRUE(seeds.due(kStart + 4s).empty());
    EXPECT_EQ(seeds.due(kStart + 5s).size(), 1U);
    EXPECT_EQ(seeds.due(kStart + 2min).size(), 1U);
    EXPECT_EQ(seeds.next_deadline(), kStart + 2min + 30s);
}

TEST(Seeds, AFailedResolutionKeepsTheLastAddresses) {
    const std::vector<HostPort> configured{{"seed.example", 2}};
    Seeds seeds(kStart, configured, {});

    EXPECT_TRUE(seeds.resolved(configured[0], std::vector<Endpoint>{at("10.0.0.1:2")}));
    EXPECT_FALSE(seeds.resolved(configured[0], std::vector<Endpoint>{at("10.0.0.1:2")}));
    EXPECT_FALSE(seeds.resolved(configured[0], Error{ErrorCode::System, "no answer"}));

    EXPECT_EQ(seeds.addresses(), (std::vector<Endpoint>{at("10.0.0.1:2")}));
    EXPECT_EQ(seeds.seeds()[0].error, "no answer");
}

TEST(Seeds, WithoutNamesThereIsNothingToResolve) {
    Seeds seeds(kStart, std::vector<HostPort>{{"127.0.0.1", 1}}, {});
    EXPECT_EQ(seeds.next_deadline(), kNever);
    EXPECT_TRUE(seeds.due(kStart).empty());

    seeds.add(kStart + 1s, std::vector<HostPort>{{"late.example", 1}, {"127.0.0.1", 1}});

    EXPECT_EQ(seeds.seeds().size(), 2U);
    EXPECT_EQ(seeds.next_deadline(), kStart + 1s);
}

TEST(Seeds, AReplacementKeepsAddressesOfNamesThatStay) {
    const std::vector<HostPort> before{{"a.example", 1}, {"127.0.0.1", 2}};
    Seeds seeds(kStart, before, {});
    seeds.resolved(before[0], std::vector<Endpoint>{at("10.0.0.1:1")});

    seeds.replace(kStart, std::vector<HostPort>{{"a.example", 1}, {"127.0.0.1", 3}});

    EXPECT_EQ(seeds.addresses(), (std::vector<Endpoint>{at("10.0.0.1:1"), at("127.0.0.1:3")}));
}

}  // namespace
}  // namespace memberd
