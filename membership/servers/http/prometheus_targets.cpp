#include "membership/servers/http/prometheus_targets.hpp"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include <nlohmann/json.hpp>

#include "detector/base/number.hpp"
#include "membership/service_document.hpp"

namespace memberd {
namespace {

Document target(std::string address, Document labels) {
    return Document{{"targets", Document::array({std::move(address)})},
                    {"labels", std::move(labels)}};
}

void add_target(const MemberInfo& member, ServiceInstance instance, Document& targets) {
    const auto tag =
        std::ranges::find_if(instance.tags, [](const auto& one) { return one.first == "metrics"; });
    if (tag == instance.tags.end()) {
        return;
    }
    std::string_view path = tag->second;
    if (path.starts_with(':')) {
        path.remove_prefix(1);
        const auto port = take_number<std::uint16_t>(path);
        if (!port) {
            return;
        }
        instance.port = *port;
    }
    std::string address = service_address(member.address, instance);
    if (address.empty()) {
        return;
    }
    Document labels{{"job", instance.service},
                    {"instance", instance_name(member.name, instance)},
                    {"member", member.name},
                    {"zone", member.zone},
                    {"__metrics_path__", path.starts_with('/') ? path : "/metrics"}};
    targets.push_back(target(std::move(address), std::move(labels)));
}

}  // namespace

Document agent_targets(const Snapshot& snapshot,
                       std::uint16_t http_port,
                       const std::string& loopback) {
    Document targets = Document::array();
    for (const auto& [name, member] : snapshot.view->members()) {
        if (member.state != MemberState::Left) {
            const bool is_local = !loopback.empty() && name == text_at(snapshot.info, "name");
            targets.push_back(
                target(is_local ? loopback : service_address(member.address, http_port),
                       Document{{"instance", name}, {"zone", member.zone}}));
        }
    }
    return targets;
}

Document service_targets(const Snapshot& snapshot) {
    Document targets = Document::array();
    for (const auto& [name, member] : snapshot.view->members()) {
        const auto lost = snapshot.lost_services->find(name);
        const bool is_lost = lost != snapshot.lost_services->end();
        for (const ServiceInstance& instance : is_lost ? lost->second : member.services) {
            if (member.state != MemberState::Left) {
                add_target(member, instance, targets);
            }
        }
    }
    return targets;
}

Document share_of(const Document& targets, const ServiceShare& share) {
    Document result = Document::array();
    for (const Document& target : targets) {
        if (share.has(target["labels"]["instance"].get_ref<const std::string&>())) {
            result.push_back(target);
        }
    }
    return result;
}

}  // namespace memberd
