// When the outlier reports of several members eject an instance for the whole cluster.
#include "membership/addons/services/registry/outlier_votes.hpp"

#include <gtest/gtest.h>

#include "membership/addons/services/registry/instance_status.hpp"
#include "tests/support/unit/service_samples.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

class OutlierVotesTest : public ::testing::Test {
  protected:
    void complain(const std::string& member, Duration lasts = 15s) {
        votes_.on_vote(now_, kWeb, member, lasts);
    }

    std::string after(Duration time, bool may_be_ejected = true) {
        now_ += time;
        votes_.advance(now_, 3, [&](const auto&, bool) { return may_be_ejected; });
        return votes_.reason(kWeb);
    }

    const OutlierVotes::InstanceKey kWeb{"web", 1};
    OutlierVotes votes_;
    Instant now_{1h};
};

TEST_F(OutlierVotesTest, SeveralMembersMustComplainAtTheSameTime) {
    complain("ash");
    complain("birch");
    complain("birch");
    EXPECT_EQ(after(14s), "");
    complain("cedar");
    EXPECT_EQ(after(1s), "") << "two complaints are too old";
    complain("ash");
    complain("birch");
    complain("birch", 0s);
    EXPECT_EQ(after(1s), "") << "birch has taken it back";
    complain("birch");
    EXPECT_EQ(after(1s), "requests from ash, birch and cedar fail");
}

TEST_F(OutlierVotesTest, EachSicknessIsLongerThanTheOneBefore) {
    for (const Duration length : {30s, 60s, 120s, 120s}) {
        for (const char* member : {"ash", "birch", "cedar", "elm"}) {
            complain(member);
        }
        EXPECT_EQ(after(0s), "requests from ash, birch, cedar and 1 more fail");
        complain("fir", 1h);
        EXPECT_NE(after(length - 1s), "");
        EXPECT_EQ(after(1s), "") << "what was said meanwhile doesn't count";
        after(59s);
    }
    after(1s);
    for (const char* member : {"ash", "birch", "cedar"}) {
        complain(member);
    }
    after(0s);
    EXPECT_EQ(after(30s), "") << "it was well for a minute";
}

TEST_F(OutlierVotesTest, TheOperatorAndTheLimitOfAServiceEndIt) {
    for (const char* member : {"ash", "birch", "cedar"}) {
        complain(member);
    }
    EXPECT_EQ(after(0s, false), "");
    EXPECT_NE(after(0s), "");
    EXPECT_EQ(after(1s, false), "");
    for (const char* member : {"ash", "birch", "cedar"}) {
        complain(member);
    }
    EXPECT_NE(after(0s), "");
    votes_.forget("web");
    EXPECT_EQ(votes_.reason(kWeb), "");
}

// Of ten instances, two may be sick. `sick` names those that are.
bool may_be_ejected(const std::string& sick, char which, const std::string& tag = "") {
    std::vector<MemberInfo> members;
    for (char name = 'a'; name < 'k'; ++name) {
        ServiceInstance instance = sample_instance(1);
        if (sick.contains(name)) {
            // It is shown in one of two ways.
            (name % 2 == 0 ? instance.reason : instance.problem) = "requests from x fail";
        }
        if (!tag.empty()) {
            instance.tags = {{"complaints", tag}};
        }
        members.push_back(sample_member(std::string(1, name), {instance}));
    }
    return memberd::may_be_ejected(sample_view(members), std::string(1, which), sample_instance(1),
                                   sick.contains(which));
}

TEST(MayBeSick, AtMostAFifthOfAServiceButAtLeastOne) {
    EXPECT_TRUE(may_be_ejected("", 'c'));
    EXPECT_TRUE(may_be_ejected("d", 'c'));
    EXPECT_FALSE(may_be_ejected("de", 'c'));
    EXPECT_TRUE(may_be_ejected("cde", 'c')) << "if news have crossed, the last names give way";
    EXPECT_TRUE(may_be_ejected("cde", 'd'));
    EXPECT_FALSE(may_be_ejected("cde", 'e'));
    EXPECT_FALSE(may_be_ejected("", 'c', "off"));
    const View few =
        sample_view({sample_member("a", {sample_instance(1)}), sample_member("b", {})});
    EXPECT_TRUE(memberd::may_be_ejected(few, "a", sample_instance(1), false));
}

}  // namespace
}  // namespace memberd
