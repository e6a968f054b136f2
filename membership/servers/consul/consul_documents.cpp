#include "membership/servers/consul/consul_documents.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <string_view>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>
#include <xxhash.h>

#include "membership/addons/services/consul_tags.hpp"
#include "membership/servers/consul/consul_checks.hpp"
#include "membership/service_document.hpp"

namespace memberd::consul {
namespace {

// Strips the port and brackets from an address such as "192.0.2.1:80" or "[::1]:80".
std::string host_part(std::string_view address) {
    address = address.substr(0, address.rfind(':'));
    if (address.starts_with('[') && address.ends_with(']')) {
        address = address.substr(1, address.size() - 2);
    }
    return std::string(address);
}

// A node's host: that of its member, or for an external node the Address that a client has
// registered. Empty if the view has the external node's services, but not yet the node.
std::string address_of(const Node& node) {
    return node.has_agent           ? host_part(node.member->address)
           : node.record == nullptr ? ""
                                    : text_at(more_of(*node.record), "Address");
}

std::string host_of_instance(const ShownInstance& shown) {
    return shown.instance->host.empty() ? address_of(*shown.node) : shown.instance->host;
}

Document weights_of(const ServiceInstance& instance) {
    const auto weight = std::max(1L, std::lround(instance.request_weight() / 1000.0));
    return Document{{"Passing", weight}, {"Warning", 1}};
}

// Derives an id from the node's name, shaped like Consul's UUIDs. Clients such as Traefik tell
// nodes apart by their ids.
std::string node_id(const std::string& name) {
    const XXH128_hash_t hash = XXH3_128bits(name.data(), name.size());
    return fmt::format("{:08x}-{:04x}-{:04x}-{:04x}-{:012x}", hash.high64 >> 32U,
                       hash.high64 >> 16U & 0xffffU, hash.high64 & 0xffffU, hash.low64 >> 48U,
                       hash.low64 & 0xffffffffffffU);
}

Document node_document(const Node& node, const Scope& scope) {
    const std::string address = address_of(node);
    Document document{{"ID", node_id(node.name)},
                      {"Node", node.name},
                      {"Address", address},
                      {"Datacenter", scope.datacenter},
                      {"TaggedAddresses", {{"lan", address}, {"wan", address}}},
                      {"Meta", Document(node.member->tags)},
                      {"CreateIndex", 1},
                      {"ModifyIndex", 1}};
    if (!node.has_agent) {
        document["Meta"] = node.record == nullptr ? Document::object() : meta_of(*node.record);
    }
    if (node.record != nullptr) {
        add_more(*node.record, "", document);
    }
    return document;
}

Document instance_document(const ShownInstance& shown) {
    Document document{{"ID", id_of(*shown.instance)},
                      {"Service", shown.instance->service},
                      {"Tags", tag_list(*shown.instance)},
                      {"Address", host_of_instance(shown)},
                      {"TaggedAddresses", Document::object()},
                      {"Meta", meta_of(*shown.instance)},
                      {"Port", shown.instance->port},
                      {"Weights", weights_of(*shown.instance)},
                      {"EnableTagOverride", false},
                      {"CreateIndex", 1},
                      {"ModifyIndex", 1}};
    add_more(*shown.instance, "", document);
    return document;
}

// Fills in a Consul check with the settings and result that the instance's member announces.
Document told_check(Document check, const Document& told, const ServiceInstance& instance) {
    check.update(told.is_object() ? told : Document::object());
    const bool is_draining = instance.state == ServiceState::Draining;
    const std::string& problem = is_draining ? instance.problem : instance.reason;
    if (!told.contains("Status") &&
        (instance.state == ServiceState::Unhealthy || (is_draining && !problem.empty()))) {
        check["Status"] = "critical";
        check["Output"] = check["Type"] == "ttl" ? report_in(problem) : problem;
    }
    return check;
}

// A node's own checks: serfHealth, which says whether its agent is alive, and those that clients
// have registered. An external node has serfHealth only while the agent that stores it is dead.
// Its name and texts are Consul's, because some clients look for them.
Document node_checks_of(const Node& node) {
    const bool is_alive = node.member->is_on_ring();
    Document checks = Document::array();
    if (node.has_agent || !is_alive) {
        checks.push_back(check_document(node.name, "serfHealth", "Serf Health Status"));
        checks[0]["Status"] = is_alive ? "passing" : "critical";
        checks[0]["Output"] =
            is_alive ? "Agent alive and reachable" : "Agent not live or unreachable";
    }
    for (const ServiceInstance* const instance : node.checks) {
        const Document told = more_of(*instance).value("Checks", Document::array());
        checks.push_back(told_check(check_document(node.name, id_of(*instance),
                                                   std::string(tag_value(*instance, kCheckTag))),
                                    told.empty() ? Document() : told.front(), *instance));
    }
    if (node.record != nullptr) {
        for (const Document& check : more_of(*node.record).value("Checks", Document::array())) {
            checks.push_back(told_check(check_document(node.name, "", ""), check, *node.record));
        }
    }
    return checks;
}

// The Consul checks of an instance, plus a maintenance check while it is drained. An instance that
// was registered without a check shows one only while something is wrong.
Document instance_checks(const ShownInstance& shown) {
    const ServiceInstance& instance = *shown.instance;
    const std::string id = id_of(instance);
    Document checks = Document::array();
    if (instance.state == ServiceState::Draining) {
        checks.push_back(check_document(shown.node->name, fmt::format("{}{}", kMaintenance, id),
                                        "Service Maintenance Mode"));
        checks[0]["Status"] = "critical";
        checks[0]["Notes"] = instance.reason;
        checks[0]["Type"] = "maintenance";
    }
    const Document usual =
        check_document(shown.node->name, "service:" + id, usual_check_name(instance.service));
    const Document unknown = Document::array({Document::object()});
    const Document told = more_of(instance).value("Checks", unknown);
    for (const Document& check : told.empty() ? unknown : told) {
        Document whole = told_check(usual, check, instance);
        if (!told.empty() || whole["Status"] != "passing") {
            checks.push_back(std::move(whole));
        }
    }
    for (Document& check : checks) {
        check["ServiceID"] = id;
        check["ServiceName"] = instance.service;
        check["ServiceTags"] = tag_list(instance);
    }
    return checks;
}

// Adds a part with one entry for each chosen instance.
void list_entries(const Snapshot& snapshot,
                  const Scope& scope,
                  const Choice& choice,
                  Document (*entry_of)(const ShownInstance&, const Scope&),
                  const AddPart& add) {
    const std::vector<Node> all = nodes_in(snapshot, scope, choice.name);
    for (const ShownInstance& shown : chosen(all, snapshot, choice)) {
        add(shown, [&] { return Document::array({entry_of(shown, scope)}); });
    }
}

Document health_entry(const ShownInstance& shown, const Scope& scope) {
    Document checks = node_checks_of(*shown.node);
    const Document own = instance_checks(shown);
    checks.insert(checks.end(), own.begin(), own.end());
    return Document{{"Node", node_document(*shown.node, scope)},
                    {"Service", instance_document(shown)},
                    {"Checks", std::move(checks)}};
}

// An entry of /v1/catalog/service.
Document service_entry(const ShownInstance& shown, const Scope& scope) {
    Document entry = node_document(*shown.node, scope);
    entry["NodeMeta"] = std::move(entry["Meta"]);
    entry.erase("Meta");
    entry["ServiceID"] = id_of(*shown.instance);
    entry["ServiceName"] = shown.instance->service;
    entry["ServiceAddress"] = host_of_instance(shown);
    entry["ServicePort"] = shown.instance->port;
    entry["ServiceTags"] = tag_list(*shown.instance);
    entry["ServiceMeta"] = meta_of(*shown.instance);
    entry["ServiceWeights"] = weights_of(*shown.instance);
    entry["ServiceEnableTagOverride"] = false;
    add_more(*shown.instance, "Service", entry);
    return entry;
}

void add_service(const std::string& name, const Document& tags, Document& names) {
    Document& known = names[name];
    known = known.is_null() ? Document::array() : std::move(known);
    std::ranges::copy_if(tags, std::back_inserter(known), [&known](const Document& tag) {
        return !std::ranges::contains(known, tag);
    });
}

// An entry of /v1/agent/members.
Document serf_member(const MemberInfo& member, const Scope& scope) {
    constexpr std::array kSerfStates{1, 1, 4, 3};  // alive, alive, failed, left
    const std::string port = member.address.substr(member.address.rfind(':') + 1);
    Document tags(member.tags);
    tags["dc"] = scope.datacenter;
    tags["role"] = "node";
    return Document{{"Name", member.name},
                    {"Addr", host_part(member.address)},
                    {"Port", std::stoi(port)},
                    {"Tags", std::move(tags)},
                    {"Status", kSerfStates.at(static_cast<std::size_t>(member.state))},
                    {"ProtocolMin", 1},
                    {"ProtocolMax", 5},
                    {"ProtocolCur", 2},
                    {"DelegateMin", 2},
                    {"DelegateMax", 5},
                    {"DelegateCur", 4}};
}

}  // namespace

Document check_document(const std::string& node, const std::string& id, const std::string& name) {
    return Document{{"Node", node},
                    {"CheckID", id},
                    {"Name", name},
                    {"Status", "passing"},
                    {"Notes", ""},
                    {"Output", ""},
                    {"ServiceID", ""},
                    {"ServiceName", ""},
                    {"ServiceTags", Document::array()},
                    {"Type", ""},
                    {"Definition", Document::object()},
                    {"CreateIndex", 1},
                    {"ModifyIndex", 1}};
}

Document whole_list(List list, const Snapshot& snapshot, const Scope& scope, const Choice& choice) {
    Document whole = Document::array();
    list(snapshot, scope, choice, [&whole](const ShownInstance&, const MakeEntries& make) {
        for (Document& entry : make()) {
            whole.push_back(std::move(entry));
        }
    });
    return whole;
}

void nodes(const Snapshot& snapshot, const Scope& scope, const Choice& choice, const AddPart& add) {
    std::vector<Node> found = nodes_in(snapshot, scope);
    if (const MemberInfo* from = snapshot.view->find(choice.near)) {
        std::ranges::stable_sort(found, [from](const Node& a, const Node& b) {
            return distance(a, *from) < distance(b, *from);
        });
    }
    for (const Node& node : found) {
        add({&node, nullptr}, [&] { return Document::array({node_document(node, scope)}); });
    }
}

Document node(const Snapshot& snapshot, const Scope& scope, const Choice& choice) {
    const std::vector<Node> all = nodes_in(snapshot, scope);
    const auto found = std::ranges::find_if(
        all, [&choice](const Node& one) { return is_same_name(one.name, choice.name); });
    if (found == all.end()) {
        return {};
    }
    Document own = Document::object();
    for (const ServiceInstance* const instance : found->services) {
        own[id_of(*instance)] = instance_document({&*found, instance});
    }
    return Document{{"Node", node_document(*found, scope)}, {"Services", std::move(own)}};
}

Document service_names(const Document& entries) {
    Document names = Document::object();
    for (const Document& entry : entries) {
        add_service(entry["ServiceName"].get<std::string>(), entry["ServiceTags"], names);
    }
    return names;
}

Document services(const Snapshot& snapshot, const Scope& scope, const Choice& /*choice*/) {
    Document names = Document::object();
    const std::vector<Node> all = nodes_in(snapshot, scope);
    for (const ShownInstance& shown : chosen(all, snapshot, {})) {
        add_service(shown.instance->service, tag_list(*shown.instance), names);
    }
    return names;
}

void service(const Snapshot& snapshot,
             const Scope& scope,
             const Choice& choice,
             const AddPart& add) {
    list_entries(snapshot, scope, choice, service_entry, add);
}

void service_health(const Snapshot& snapshot,
                    const Scope& scope,
                    const Choice& choice,
                    const AddPart& add) {
    list_entries(snapshot, scope, choice, health_entry, add);
}

void service_checks(const Snapshot& snapshot,
                    const Scope& scope,
                    const Choice& choice,
                    const AddPart& add) {
    const std::vector<Node> all = nodes_in(snapshot, scope, choice.name);
    for (const ShownInstance& shown : chosen(all, snapshot, {choice.name})) {
        add(shown, [&shown] { return instance_checks(shown); });
    }
}

Document node_checks(const Snapshot& snapshot, const Scope& scope, const Choice& choice) {
    Document list = Document::array();
    const auto add = [&list](const Document& checks) {
        list.insert(list.end(), checks.begin(), checks.end());
    };
    for (const Node& node : nodes_in(snapshot, scope)) {
        if (is_same_name(node.name, choice.name)) {
            add(node_checks_of(node));
            for (const ServiceInstance* const instance : node.services) {
                add(instance_checks({&node, instance}));
            }
        }
    }
    return list;
}

void checks_in_state(const Snapshot& snapshot,
                     const Scope& scope,
                     const Choice& choice,
                     const AddPart& add) {
    const auto wanted = [&state = choice.name](Document checks) {
        std::erase_if(checks.get_ref<Document::array_t&>(), [&state](const Document& check) {
            return state != "any" && check["Status"] != state;
        });
        return checks;
    };
    const std::vector<Node> all = nodes_in(snapshot, scope);
    for (const Node& node : all) {
        add({&node, nullptr}, [&] { return wanted(node_checks_of(node)); });
    }
    for (const ShownInstance& shown : chosen(all, snapshot, {})) {
        add(shown, [&] { return wanted(instance_checks(shown)); });
    }
}

Document keeper(const Snapshot& snapshot, const Scope& scope, const Choice& choice) {
    const std::vector<Node> all = nodes_in(snapshot, scope);
    const auto found = std::ranges::find_if(all, [&choice](const Node& one) {
        return is_same_name(one.name, choice.name) && one.member->is_on_ring();
    });
    return found == all.end() ? "" : found->member->name;
}

Document agent_self(const Snapshot& snapshot, const Scope& scope, const Choice& /*choice*/) {
    const MemberInfo* const self = snapshot.view->find(scope.self);
    return Document{{"Config",
                     {{"Datacenter", scope.datacenter},
                      {"PrimaryDatacenter", scope.datacenter},
                      {"NodeName", scope.self},
                      {"NodeID", node_id(scope.self)},
                      {"Server", false},
                      {"Version", snapshot.info.value("/versions/memberd"_json_pointer, "")}}},
                    {"Member", self == nullptr ? Document::object() : serf_member(*self, scope)},
                    {"Meta", Document::object()}};
}

Document agent_members(const Snapshot& snapshot, const Scope& scope, const Choice& /*choice*/) {
    Document list = Document::array();
    for (const auto& [name, member] : snapshot.view->members()) {
        if (member.state == MemberState::Dead && member.since < scope.dead_before) {
            continue;
        }
        list.push_back(serf_member(member, scope));
    }
    return list;
}

Document agent_services(const Snapshot& snapshot, const Scope& scope, const Choice& /*choice*/) {
    const Document own = node(snapshot, scope, {scope.self});
    return own.is_null() ? Document::object() : own["Services"];
}

Document agent_checks(const Snapshot& snapshot, const Scope& scope, const Choice& /*choice*/) {
    Document checks = Document::object();
    for (const Document& check : node_checks(snapshot, scope, {scope.self})) {
        if (check["CheckID"] != "serfHealth") {
            checks[check["CheckID"].get<std::string>()] = check;
        }
    }
    return checks;
}

Document peers(const Snapshot& snapshot, const Scope& /*scope*/, const Choice& /*choice*/) {
    Document addresses = Document::array();
    for (const auto& [name, member] : snapshot.view->members()) {
        if (member.state == MemberState::Alive) {
            addresses.push_back(member.address);
        }
    }
    return addresses;
}

Document leader(const Snapshot& snapshot, const Scope& scope, const Choice& choice) {
    const Document all = peers(snapshot, scope, choice);
    return all.empty() || snapshot.lacks_cluster() ? Document("") : all.front();
}

}  // namespace memberd::consul
