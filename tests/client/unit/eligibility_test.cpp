// All ways to a service leave out what this machine can't reach. Outlier ejection takes at most
// half.
#include "membership/client/balancer/eligibility.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cli/commands/services.hpp"
#include "membership/service_table.hpp"
#include "tests/support/unit/service_samples.hpp"

namespace memberd {
namespace {

using ::testing::ElementsAre;
using enum Eligibility;

std::vector<Eligibility> left(std::vector<Eligibility> ready) {
    leave_out_ineligible(ready, [](Eligibility each) { return each; });
    return ready;
}

TEST(Eligibility, LeavesOutWhatThisMachineCannotReachWhileItReachesAnother) {
    EXPECT_THAT(left({Good, Broken, Good}), ElementsAre(Good, Good));
    EXPECT_THAT(left({Broken, Broken, Good}), ElementsAre(Good));
    EXPECT_THAT(left({Broken, Broken, Ejected}), ElementsAre(Ejected));
    EXPECT_THAT(left({Broken, Broken}), ElementsAre(Broken, Broken));
    EXPECT_THAT(left({Broken}), ElementsAre(Broken));
    EXPECT_THAT(left({Suspect, Broken, Good}), ElementsAre(Good));
    EXPECT_THAT(left({Suspect, Suspect}), ElementsAre(Suspect, Suspect));
}

TEST(Eligibility, EjectsAtMostHalfOfWhatThisMachineReaches) {
    EXPECT_THAT(left({Ejected, Ejected, Good}), ElementsAre(Ejected, Good));
    EXPECT_THAT(left({Broken, Broken, Ejected, Ejected}), ElementsAre(Ejected));
}

// One direction is blocked: ash answers others, but not this machine.
class OneDirection : public ::testing::Test {
  protected:
    OneDirection() { members_.front().has_broken_link = true; }

    std::vector<MemberInfo> members_{sample_member("ash", {sample_instance(1)}),
                                     sample_member("birch", {sample_instance(1)}),
                                     sample_member("cedar", {sample_instance(1)})};
};

TEST_F(OneDirection, PickersAvoidItButOwnersStay) {
    const ServiceTable table = ServiceTable().updated(sample_view(members_), "web");
    for (std::uint64_t turn = 0; turn < 20; ++turn) {
        EXPECT_NE(table.pick_in_turn(turn)->member, "ash");
        EXPECT_NE(table.pick_by_key(turn << 58U)->member, "ash");
    }
    members_.front().has_broken_link = false;
    const ServiceTable elsewhere = ServiceTable().updated(sample_view(members_), "web");
    EXPECT_EQ(table.ring().digest(), elsewhere.ring().digest());
}

TEST_F(OneDirection, PickersUseTheOnlyMemberThatThisMachineReaches) {
    members_[1].has_broken_link = true;
    const ServiceTable table = ServiceTable().updated(sample_view(members_), "web");
    for (std::uint64_t turn = 0; turn < 20; ++turn) {
        EXPECT_EQ(table.pick_in_turn(turn)->member, "cedar");
        EXPECT_EQ(table.pick_by_key(turn << 58U)->member, "cedar");
    }
}

TEST_F(OneDirection, ProgramsThatReadJsonSeeThatItWantsNoRequests) {
    Document members = Document::array();
    for (const MemberInfo& member : members_) {
        members.push_back(to_document(member));
    }
    const Document instances = ctl::instances_of(members, "web");
    ASSERT_EQ(instances.size(), 3U);
    EXPECT_EQ(instances[0]["state"], "draining");
    EXPECT_EQ(instances[1]["state"], "ready");
    EXPECT_EQ(ctl::services_text(ctl::shown_instances(members, "web"), std::nullopt, {}),
              "SERVICE  READY  DRAINING  UNREACHED  INSTANCES\n"
              "web      2      0         1          ash:8001 birch:8001 cedar:8001\n");
}

}  // namespace
}  // namespace memberd
