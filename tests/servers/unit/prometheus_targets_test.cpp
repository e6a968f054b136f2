// The routes below /v1/targets/, and how Prometheus servers share the targets.
#include "membership/servers/http/prometheus_targets.hpp"

#include <map>
#include <set>
#include <string>
#include <vector>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "tests/support/unit/service_samples.hpp"

namespace memberd {
namespace {

ServiceInstance instance_with_metrics(std::uint32_t number, const std::string& tag) {
    ServiceInstance instance = sample_instance(number);
    instance.tags = {{"metrics", tag}, {"role", "x"}};
    return instance;
}

Snapshot snapshot_with(const View& view, LostServices lost = {}) {
    Snapshot snapshot;
    snapshot.view = std::make_shared<const SharedView>(view);
    snapshot.lost_services = std::make_shared<const LostServices>(std::move(lost));
    return snapshot;
}

// "INSTANCE=ADDRESS+PATH ..."
std::string summary(const Document& targets) {
    std::string text;
    for (const Document& target : targets) {
        const Document& labels = target["labels"];
        text += labels["instance"].get<std::string>() + "=" +
                target["targets"][0].get<std::string>() + labels.value("__metrics_path__", "") +
                " ";
    }
    return text;
}

TEST(PrometheusTargets, DeadAgentsStayAndThoseThatHaveLeftGo) {
    const Snapshot snapshot = snapshot_with(
        sample_view({sample_member("a", {}), sample_member("b", {}, MemberState::Dead),
                     sample_member("c", {}, MemberState::Left)}));
    EXPECT_EQ(summary(agent_targets(snapshot, 7780)), "a=192.0.2.1:7780 b=192.0.2.1:7780 ");
}

TEST(PrometheusTargets, OnlyServicesWithTheTagAreListed) {
    const Snapshot snapshot = snapshot_with(sample_view({sample_member(
        "a", {sample_instance(1), instance_with_metrics(2, "/m"), instance_with_metrics(3, ":9/m"),
              instance_with_metrics(4, "yes"), instance_with_metrics(5, ":no")})}));
    EXPECT_EQ(summary(service_targets(snapshot)),
              "a/web/2=192.0.2.1:8002/m a/web/3=192.0.2.1:9/m a/web/4=192.0.2.1:8004/metrics ");
}

TEST(PrometheusTargets, EachBelongsToOneSharerAndToOthersWhenThatIsDead) {
    const auto with_state = [](MemberState state) {
        ServiceInstance sharer = sample_instance(1);
        sharer.service = "prometheus";
        std::vector<MemberInfo> members;
        for (int i = 0; i < 300; ++i) {
            members.push_back(sample_member("m" + std::to_string(1000 + i), {}));
        }
        members.push_back(sample_member("a", {sharer}));
        members.push_back(sample_member("b", {sharer}));
        members.push_back(state == MemberState::Dead ? sample_member("c", {}, state)
                                                     : sample_member("c", {sharer}));
        return snapshot_with(sample_view(members));
    };
    const auto owners = [](const Snapshot& snapshot, std::size_t copies) {
        std::map<std::string, std::string> result;  // by target
        for (const char* name : {"a", "b", "c"}) {
            const ServiceShare share(snapshot.view->copy_of_service("prometheus"), "prometheus",
                                     name, copies);
            for (const Document& target : share_of(agent_targets(snapshot, 7780), share)) {
                result[target["labels"]["instance"]] += name;
            }
        }
        return result;
    };

    const auto before = owners(with_state(MemberState::Alive), 1);
    const auto after = owners(with_state(MemberState::Dead), 1);
    ASSERT_EQ(before.size(), 303U);
    ASSERT_EQ(after.size(), 303U);
    for (const auto& [target, owner] : before) {
        EXPECT_EQ(owner.size(), 1U);
        EXPECT_TRUE(owner == "c" ? after.at(target).size() == 1 : after.at(target) == owner);
    }
    for (const auto& [target, both] : owners(with_state(MemberState::Alive), 2)) {
        EXPECT_EQ(both.size(), 2U);
    }
    EXPECT_FALSE(
        ServiceShare(with_state(MemberState::Dead).view->copy(), "prometheus", "c").is_there());
}

TEST(PrometheusTargets, OfASharerWhoseCheckFailsGoToTheOthers) {
    const auto owners = [](const std::set<std::string>& sick) {
        std::vector<MemberInfo> members;
        for (const std::string name : {"a", "b", "c"}) {
            ServiceInstance sharer = sample_instance(1);
            sharer.state = sick.contains(name) ? ServiceState::Unhealthy : ServiceState::Ready;
            members.push_back(sample_member(name, {sharer}));
        }
        const View view = sample_view(members);
        std::map<std::string, std::string> result;  // by target
        for (const char* name : {"a", "b", "c"}) {
            const ServiceShare share(view, "web", name);
            EXPECT_TRUE(share.is_there());
            for (int target = 0; target < 100; ++target) {
                result[std::to_string(target)] += share.has(std::to_string(target)) ? name : "";
            }
        }
        return result;
    };
    const auto before = owners({});
    for (const auto& [target, owner] : owners({"b"})) {
        EXPECT_TRUE(before.at(target) == "b" ? owner == "a" || owner == "c"
                                             : owner == before.at(target));
    }
    EXPECT_EQ(owners({"a", "b", "c"}), before) << "perhaps only the checks fail";
}

TEST(PrometheusTargets, ServicesOfADeadMemberStay) {
    const View view = sample_view({sample_member("a", {}, MemberState::Dead)});
    EXPECT_EQ(
        summary(service_targets(snapshot_with(view, {{"a", {instance_with_metrics(1, "/m")}}}))),
        "a/web/1=192.0.2.1:8001/m ");
}

}  // namespace
}  // namespace memberd
