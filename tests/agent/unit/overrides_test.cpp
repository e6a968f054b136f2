// Tags and seeds that were set by command override the configuration.
#include "membership/member/core/overrides.hpp"

#include <gtest/gtest.h>

namespace memberd {
namespace {

TEST(Overrides, TagsWinOverTheConfiguration) {
    const TagList configured{{"role", "store"}, {"zone", "a"}};
    Overrides overrides;
    set_tag(overrides, "role", "web");
    set_tag(overrides, "new", "1");
    unset_tag(overrides, "zone", configured);

    EXPECT_EQ(combined_tags(configured, overrides), (TagList{{"new", "1"}, {"role", "web"}}));

    // What only a command has set is gone without a trace.
    unset_tag(overrides, "new", configured);
    set_tag(overrides, "zone", "b");
    EXPECT_EQ(overrides.tags.size(), 2U);
    EXPECT_EQ(combined_tags(configured, overrides), (TagList{{"role", "web"}, {"zone", "b"}}));
}

TEST(Overrides, SeedsAreAddedOnce) {
    const std::vector<HostPort> configured{{"a", 1}};
    Overrides overrides;
    overrides.seeds = {{"a", 1}, {"a", 2}};

    EXPECT_EQ(combined_seeds(configured, overrides), (std::vector<HostPort>{{"a", 1}, {"a", 2}}));
}

}  // namespace
}  // namespace memberd
