#include "membership/addons/status/status_tags.hpp"

#include <string>
#include <vector>

#include <gtest/gtest.h>

namespace memberd {
namespace {

TEST(StatusTags, AreTheSameAfterTheWayThroughTags) {
    const StatusTags facts{
        {{"my mail", FailedProgram::Kind::Own, "its check fails: a/b", 12, "2026-12-24T15:02:03Z"}},
        {"kv"},
        {"db", "my mail"},
        "2026-12-24T15:02:03Z"};
    const TagList tags = tags_of(facts);
    EXPECT_EQ(status_tags_in({tags.begin(), tags.end()}), facts);
    EXPECT_EQ(
        status_tags_in({{"memberd-failed-1", "later words"}, {"memberd-new", "x"}, {"role", "db"}}),
        StatusTags());
}

}  // namespace
}  // namespace memberd
