// For how long an agent lists the virtual IP of a member that is gone.
#include "membership/addons/status/held_vips.hpp"

#include <chrono>
#include <string>
#include <string_view>

#include <gtest/gtest.h>

#include "membership/addons/status/status_tags.hpp"

namespace memberd {
namespace {

class HeldVipsTest : public testing::Test {
  protected:
    HeldVipsTest() { announce("ash", {.held_leases = {"db"}, .vips = {{"10.0.0.9", "db"}}}); }

    void announce(const std::string& name, const StatusTags& facts) {
        MemberInfo& member = members_[name];
        member.state = MemberState::Alive;
        const TagList tags = tags_of(facts);
        member.tags = {tags.begin(), tags.end()};
    }

    void lose_holder(MemberState state, std::string_view cause) {
        ASSERT_TRUE(is_listed_after_a_minute());
        members_["ash"].state = state;
        members_["ash"].cause = cause;
    }

    bool is_listed_after_a_minute() {
        for (int second = 0; second < 60; ++second) {
            now_ += std::chrono::seconds(1);
            file_ = vips_.observe(now_, members_).value_or(file_);
        }
        return !file_.empty();
    }

    Members members_;
    Instant now_;
    HeldVips vips_{now_};
    std::string file_;
};

TEST_F(HeldVipsTest, TheAddressOfAMachineThatDoesNotAnswerIsFree) {
    lose_holder(MemberState::Dead, "");

    EXPECT_FALSE(is_listed_after_a_minute());
}

TEST_F(HeldVipsTest, AnAddressOutlivesAnAgentThatCrashedUntilItsServiceRunsElsewhere) {
    lose_holder(MemberState::Dead, kCauseProcessEnded);
    EXPECT_TRUE(is_listed_after_a_minute());

    announce("elm", {.held_leases = {"db"}});
    EXPECT_FALSE(is_listed_after_a_minute());

    announce("elm", {});
    EXPECT_FALSE(is_listed_after_a_minute());
}

TEST_F(HeldVipsTest, AnAddressOutlivesAnAgentThatLeftUntilItIsForgotten) {
    lose_holder(MemberState::Left, "");
    EXPECT_TRUE(is_listed_after_a_minute());

    members_.erase("ash");
    EXPECT_FALSE(is_listed_after_a_minute());
}

}  // namespace
}  // namespace memberd
