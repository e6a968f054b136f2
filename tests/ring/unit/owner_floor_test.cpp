// How many members may give up their keys, on the ring of the members and on that of a service.
#include "membership/member/core/owner_floor.hpp"

#include <gtest/gtest.h>

#include "gossip/wire/link_tags.hpp"

namespace memberd {
namespace {

class OwnerFloor : public testing::Test {
  protected:
    MemberInfo& add(std::vector<ServiceInstance> services = {}) {
        const std::string name = "m" + std::to_string(members.size());
        MemberInfo& member = members[name];
        member.name = name;
        member.services = std::move(services);
        return member;
    }

    static ServiceInstance web(std::uint32_t number = 1) {
        ServiceInstance instance;
        instance.service = "web";
        instance.number = number;
        return instance;
    }

    Rings allowed(const std::vector<ServiceInstance>& own = {web()}) {
        return rings_with_enough_owners(View(1, 1, "", members), "me", own);
    }

    Members members;
};

TEST_F(OwnerFloor, FewerMembersGiveUpTheirKeysThanKeepThem) {
    add();
    EXPECT_FALSE(allowed().has_members);
    MemberInfo& second = add();
    EXPECT_TRUE(allowed().has_members);
    second.state = MemberState::Dead;
    EXPECT_FALSE(allowed().has_members);
}

TEST_F(OwnerFloor, AllReasonsCountTogetherButAConfiguredWeightOfZeroDoesnt) {
    add();
    add();
    MemberInfo& third = add();
    third.weight_milli = 0;
    const MemberInfo without_weight = third;
    EXPECT_TRUE(allowed().has_members);

    third.tags.emplace(kDampedTag, "true");
    EXPECT_FALSE(allowed().has_members);
    third = without_weight;
    third.health = Health::Unhealthy;
    EXPECT_FALSE(allowed().has_members) << "a crash loop";
    third = without_weight;
    third.weight_milli = 1000;
    third.cause = kTroublePoorlyReached;
    EXPECT_FALSE(allowed().has_members) << "it is about to give up its keys";
}

TEST_F(OwnerFloor, EachServiceNeedsEnoughReadyOwnersOfItsOwn) {
    add({web()});
    add();
    EXPECT_EQ(allowed(), (Rings{true, {}}));

    ServiceInstance& other = add({web()}).services.front();
    EXPECT_EQ(allowed(), (Rings{true, {"web"}}));
    EXPECT_EQ(allowed({web(1), web(2)}), (Rings{true, {}}));

    other.state = ServiceState::Draining;
    EXPECT_EQ(allowed(), (Rings{true, {}}));

    other = web();
    ServiceInstance withheld = web();
    withheld.requests_milli = std::exchange(withheld.weight_milli, 0);
    add({withheld});
    EXPECT_EQ(allowed(), (Rings{true, {}}));
}

}  // namespace
}  // namespace memberd
