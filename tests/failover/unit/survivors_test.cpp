// What a later run concludes from the record of processes that it couldn't kill.
#include "membership/addons/failover/process/survivors.hpp"

#include <optional>
#include <string>

#include <gtest/gtest.h>

namespace memberd::failover {
namespace {

TEST(Survivors, HaveEndedIfTheirOwnMachineHasStartedAgain) {
    const std::string ids = ids_at({"ash's", "first boot", "pid:[1]"}) + ",71.5";
    EXPECT_EQ(have_ended_at({"ash's", "second boot", "pid:[1]"}, ids), true);
    EXPECT_EQ(have_ended_at({"ash's", "first boot", "pid:[1]"}, ids), std::nullopt);
    EXPECT_EQ(have_ended_at({"ash's", "first boot", "pid:[2]"}, ids), false);

    EXPECT_EQ(have_ended_at({"its clone's", "second boot", "pid:[1]"}, ids), false);
    EXPECT_EQ(have_ended_at({"-", "second boot", "pid:[1]"}, ids), false);
    const std::string unknown = ids_at({"-", "first boot", "pid:[1]"}) + ",71.5";
    EXPECT_EQ(have_ended_at({"-", "second boot", "pid:[1]"}, unknown), false);
    EXPECT_EQ(have_ended_at({"-", "second boot", "pid:[1]"}, "first boot,pid:[1],71.5"), true)
        << "a stuck record from before 0.4 names no machine";
}

}  // namespace
}  // namespace memberd::failover
