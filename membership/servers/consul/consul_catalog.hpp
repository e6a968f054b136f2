// The cluster as clients of Consul see it: nodes, and the instances of services on them.
//
// A member is a node, and the name of the cluster its datacenter. Dead members stay listed for an
// hour, and all that they offered is critical. Clients can also register nodes without an agent:
// see consul_external.hpp. Pure functions.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "membership/addons/status/snapshot.hpp"
#include "membership/servers/consul/consul_service_index.hpp"

namespace memberd::consul {

// The agent that answers, and the nodes that its documents include.
struct Scope {
    std::string datacenter;
    std::string self;         // the name of this member
    std::string dead_before;  // RFC 3339. Members that died before this time are not listed
    std::vector<std::pair<std::string, std::string>> meta = {};  // a node must have all of these
    const ServiceIndex* index = nullptr;  // of the snapshot; it only saves time
};

// Which entries of a list a client wants.
struct Choice {
    std::string name;  // of the service, the node or the state; empty: all services
    std::vector<std::string> tags = {};  // an instance must have all of them
    bool only_passing = false;
    std::string near = {};  // a member. Instances on it come first, then those in its zone
};

struct Node {
    std::string name;
    const MemberInfo* member;  // the node itself, or the member that has registered it
    bool has_agent = true;
    // The instance of kNodesService that describes an external node. Nullptr if there is none.
    const ServiceInstance* record = nullptr;
    // The node-level checks that clients have registered. Each is a service without a port.
    std::vector<const ServiceInstance*> checks = {};
    std::vector<const ServiceInstance*> services = {};
};

// The instance's service ID: the one that a client has registered, or else one such as "web-1".
std::string id_of(const ServiceInstance& instance);

// False for members that have left, or died long ago.
bool is_listed(const MemberInfo& member, const Scope& scope);

// What the member offers, or offered when it died.
const std::vector<ServiceInstance>& services_of(const LostServices& lost, const MemberInfo& member);

// The nodes, by name; valid as long as the snapshot. May omit nodes that lack a given `service`.
std::vector<Node> nodes_in(const Snapshot& snapshot,
                           const Scope& scope,
                           std::string_view service = {});

// An instance and its node, which is in a list of nodes_in().
struct ShownInstance {
    const Node* node;
    const ServiceInstance* instance;
};

std::vector<ShownInstance> chosen(const std::vector<Node>& nodes,
                                  const Snapshot& snapshot,
                                  const Choice& choice);

// The order of `near`: 0 if the node is `from`, 1 for another member in its zone, else 2.
int distance(const Node& node, const MemberInfo& from);

// Compares names or tags, ignoring letter case.
bool is_same_name(std::string_view a, std::string_view b);

}  // namespace memberd::consul
