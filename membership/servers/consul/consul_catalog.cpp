#include "membership/servers/consul/consul_catalog.hpp"

#include <algorithm>
#include <cctype>
#include <map>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "membership/addons/services/consul_tags.hpp"
#include "membership/client/balancer/eligibility.hpp"
#include "membership/servers/consul/consul_external.hpp"
#include "membership/servers/http/http_message.hpp"

namespace memberd::consul {
namespace {

bool has_meta(const Node& node, const Scope& scope) {
    const Document meta = scope.meta.empty() ? Document()
                          : node.has_agent   ? Document(node.member->tags)
                          : node.record      ? meta_of(*node.record)
                                             : Document::object();
    return std::ranges::all_of(scope.meta, [&meta](const auto& wanted) {
        return meta.value(wanted.first, Document()) == wanted.second;
    });
}

// True if the node's member is alive, and no check of the node fails. For an external node, the
// member is the one that stores it, and only the statuses that clients have reported count.
bool is_well(const Node& node) {
    const Document checks =
        node.record == nullptr ? Document() : more_of(*node.record).value("Checks", Document());
    return node.member->is_on_ring() &&
           std::ranges::all_of(
               node.checks,
               [](const auto* check) { return check->state == ServiceState::Ready; }) &&
           std::ranges::none_of(checks, [](const Document& check) {
               return check.is_object() && check.value("Status", Document()) == "critical";
           });
}

// As in Consul, an instance passes only if its node's checks pass too.
bool is_passing(const ShownInstance& shown) {
    return shown.instance->state == ServiceState::Ready && is_well(*shown.node);
}

// If several agents have registered the same agentless node, a live agent's registration wins.
void add_external(const MemberInfo& keeper,
                  const ServiceInstance& instance,
                  std::map<std::string, Node>& nodes) {
    const std::string_view name = tag_value(instance, kNodeTag);
    Node& node =
        nodes.try_emplace(lower_case(name), Node{std::string(name), &keeper, false}).first->second;
    if (instance.service == kNodesService) {
        node.record = node.record == nullptr ? &instance : node.record;
    } else if (std::ranges::none_of(node.services, [&](const auto* known) {
                   return id_of(*known) == id_of(instance);
               })) {
        node.services.push_back(&instance);
    }
}

std::vector<const MemberInfo*> members_to_read(const Snapshot& snapshot,
                                               const Scope& scope,
                                               std::string_view service) {
    if (scope.index != nullptr && !service.empty()) {
        return scope.index->members_for(service);
    }
    std::vector<const MemberInfo*> all;
    for (const auto& [name, member] : snapshot.view->members()) {
        all.push_back(&member);
    }
    return all;
}

bool has_tags(const ServiceInstance& instance, const std::vector<std::string>& wanted) {
    const Document tags = wanted.empty() ? Document() : tag_list(instance);
    return std::ranges::all_of(wanted, [&tags](const std::string& tag) {
        return std::ranges::any_of(tags, [&tag](const Document& own) {
            return is_same_name(own.get_ref<const std::string&>(), tag);
        });
    });
}

}  // namespace

bool is_same_name(std::string_view a, std::string_view b) {
    return std::ranges::equal(
        a, b, [](unsigned char x, unsigned char y) { return std::tolower(x) == std::tolower(y); });
}

bool is_listed(const MemberInfo& member, const Scope& scope) {
    return member.is_on_ring() ||
           (member.state == MemberState::Dead && member.since >= scope.dead_before);
}

const std::vector<ServiceInstance>& services_of(const LostServices& lost,
                                                const MemberInfo& member) {
    const auto found = lost.find(member.name);
    return found == lost.end() ? member.services : found->second;
}

std::string id_of(const ServiceInstance& instance) {
    const std::string_view id = tag_value(instance, kIdTag);
    return id.empty() ? fmt::format("{}-{}", instance.service, instance.number) : std::string(id);
}

int distance(const Node& node, const MemberInfo& from) {
    return !node.has_agent                  ? 2
           : node.member->name == from.name ? 0
           : node.member->zone == from.zone ? 1
                                            : 2;
}

std::vector<Node> nodes_in(const Snapshot& snapshot, const Scope& scope, std::string_view service) {
    std::vector<Node> nodes;
    std::map<std::string, Node> external;  // by their names in lower case
    const std::vector<const MemberInfo*> members = members_to_read(snapshot, scope, service);
    for (const bool is_alive : {true, false}) {
        for (const MemberInfo* const member : members) {
            if (member->is_on_ring() != is_alive || !is_listed(*member, scope)) {
                continue;
            }
            Node& node = nodes.emplace_back(Node{member->name, member});
            for (const ServiceInstance& instance : services_of(*snapshot.lost_services, *member)) {
                if (instance.state == ServiceState::Ended) {
                    continue;
                }
                if (!tag_value(instance, kNodeTag).empty()) {
                    add_external(*member, instance, external);
                } else if (!tag_value(instance, kCheckTag).empty()) {
                    node.checks.push_back(&instance);
                } else {
                    node.services.push_back(&instance);
                }
            }
        }
    }
    // A member of the same name supersedes an external node.
    for (const auto& [name, member] : snapshot.view->members()) {
        if (external.empty()) {
            break;
        }
        if (is_listed(member, scope)) {
            external.erase(lower_case(name));
        }
    }
    for (auto& [name, node] : external) {
        nodes.push_back(std::move(node));
    }
    std::erase_if(nodes, [&scope](const Node& node) { return !has_meta(node, scope); });
    std::ranges::sort(nodes, [](const Node& a, const Node& b) { return a.name < b.name; });
    return nodes;
}

std::vector<ShownInstance> chosen(const std::vector<Node>& nodes,
                                  const Snapshot& snapshot,
                                  const Choice& choice) {
    std::vector<ShownInstance> found;
    for (const Node& node : nodes) {
        for (const ServiceInstance* const instance : node.services) {
            const ShownInstance shown{&node, instance};
            if ((choice.name.empty() || is_same_name(instance->service, choice.name)) &&
                (!choice.only_passing || is_passing(shown)) && has_tags(*instance, choice.tags)) {
                found.push_back(shown);
            }
        }
    }
    if (choice.only_passing) {
        if (!choice.name.empty() && !found.empty()) {
            snapshot.service_uses->note(found.front().instance->service);
        }
        leave_out_ineligible(found, [](const ShownInstance& each) {
            return each.node->has_agent ? eligibility_of(*each.node->member, *each.instance)
                                        : Eligibility::Good;
        });
    }
    if (const MemberInfo* from = snapshot.view->find(choice.near)) {
        std::ranges::stable_sort(found, [from](const ShownInstance& a, const ShownInstance& b) {
            return distance(*a.node, *from) < distance(*b.node, *from);
        });
    }
    return found;
}

}  // namespace memberd::consul
