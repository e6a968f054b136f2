// What /v1/services says about the instances of dead members.
#include "membership/servers/http/service_overview.hpp"

#include <string>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

namespace memberd {
namespace {

MemberInfo serving_member(const std::string& name, const std::string& service) {
    MemberInfo member;
    member.name = name;
    member.address = "192.0.2.1:7747";
    ServiceInstance instance;
    instance.service = service;
    instance.port = 80;
    member.services.push_back(instance);
    return member;
}

View view_with(const std::vector<MemberInfo>& list) {
    Members members;
    for (const MemberInfo& member : list) {
        members.emplace(member.name, member);
    }
    return View(1, 1, "", std::move(members));
}

MemberInfo dead(MemberInfo member) {
    member.state = MemberState::Dead;
    member.services.clear();
    return member;
}

TEST(ServiceOverview, RemembersWhatADeadMemberServedUntilItIsBackOrForgotten) {
    const MemberInfo ash = serving_member("ash", "kv");
    const MemberInfo birch = serving_member("birch", "kv");
    LostServices lost;

    note_lost_services(view_with({ash, birch}), view_with({ash, dead(birch)}), lost);
    ASSERT_EQ(lost.size(), 1U);
    EXPECT_EQ(*lost.get("birch"), birch.services);
    note_lost_services(view_with({ash, dead(birch)}), view_with({dead(ash), dead(birch)}), lost);
    EXPECT_EQ(lost.size(), 2U);
    note_lost_services(view_with({dead(ash), dead(birch)}), view_with({ash}), lost);
    EXPECT_EQ(lost.size(), 0U);
}

TEST(ServiceOverview, TellsWhoHasTheKeysOfADeadInstance) {
    const MemberInfo ash = serving_member("ash", "kv");
    const MemberInfo birch = serving_member("birch", "kv");
    const MemberInfo cedar = serving_member("cedar", "kv");
    const auto overview_of = [](const View& view, const LostServices& lost) {
        Snapshot snapshot;
        snapshot.view = std::make_shared<const SharedView>(view);
        snapshot.lost_services = std::make_shared<const LostServices>(lost);
        Document services = Document::array();
        describe_services(snapshot, [&services](const Document& one) { services.push_back(one); });
        return services;
    };
    const Document before = overview_of(view_with({ash, birch, cedar}), {});
    const Document after =
        overview_of(view_with({ash, birch, dead(cedar)}), {{"cedar", cedar.services}});

    ASSERT_EQ(after.size(), 1U);
    const Document& service = after[0];
    EXPECT_EQ(service["ready"], 2);
    EXPECT_EQ(service["gone"], 1);
    ASSERT_EQ(service["moved"].size(), 2U);
    for (std::size_t i = 0; i < 2; ++i) {
        // What it has now is what it had before, and what came from the dead one.
        EXPECT_EQ(service["moved"][i]["from"], "cedar/kv/1");
        EXPECT_EQ(service["moved"][i]["to"], service["instances"][i]["name"]);
        EXPECT_NEAR(service["instances"][i]["share"].get<double>(),
                    before[0]["instances"][i]["share"].get<double>() +
                        service["moved"][i]["share"].get<double>(),
                    1e-9);
    }
    EXPECT_TRUE(service["instances"][2]["gone"].get<bool>());
    EXPECT_EQ(before[0]["moved"].size(), 0U);
}

}  // namespace
}  // namespace memberd
