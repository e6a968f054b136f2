// The cluster in the documents of Consul's HTTP API, as far as clients need them to find services.
//
// An instance that should get no requests has a check that is critical. Pure functions.
#pragma once

#include <string>
#include <string_view>

#include "membership/addons/status/snapshot.hpp"
#include "membership/servers/consul/consul_catalog.hpp"
#include "membership/servers/consul/consul_lists.hpp"

namespace memberd::consul {

// The prefix of the id of the check that a drained instance has. The service's ID follows.
inline constexpr std::string_view kMaintenance = "_service_maintenance:";

// A passing check of a node. Callers change its keys for other checks.
Document check_document(const std::string& node, const std::string& id, const std::string& name);

using Find = Document (*)(const Snapshot&, const Scope&, const Choice&);

// All entries of a list, as one array.
Document whole_list(List list, const Snapshot& snapshot, const Scope& scope, const Choice& choice);

// /v1/catalog/...
void nodes(const Snapshot& snapshot, const Scope& scope, const Choice& choice, const AddPart& add);
Document node(const Snapshot& snapshot, const Scope& scope, const Choice& choice);
void service(const Snapshot& snapshot,
             const Scope& scope,
             const Choice& choice,
             const AddPart& add);
// Maps the name of each service in `entries`, an answer of service(), to its tags.
Document service_names(const Document& entries);
// Maps the name of every service to its tags, without building the entries first.
Document services(const Snapshot& snapshot, const Scope& scope, const Choice& choice);

// /v1/health/...
void service_health(const Snapshot& snapshot,
                    const Scope& scope,
                    const Choice& choice,
                    const AddPart& add);
void service_checks(const Snapshot& snapshot,
                    const Scope& scope,
                    const Choice& choice,
                    const AddPart& add);
Document node_checks(const Snapshot& snapshot, const Scope& scope, const Choice& choice);
// `choice.name` is the state: any, passing, warning or critical.
void checks_in_state(const Snapshot& snapshot,
                     const Scope& scope,
                     const Choice& choice,
                     const AddPart& add);

// The name of the live member that has registered a node: the node itself if it has an agent. Empty
// if there is none.
Document keeper(const Snapshot& snapshot, const Scope& scope, const Choice& choice);

// /v1/agent/...
Document agent_self(const Snapshot& snapshot, const Scope& scope, const Choice& choice = {});
Document agent_members(const Snapshot& snapshot, const Scope& scope, const Choice& choice = {});
Document agent_services(const Snapshot& snapshot, const Scope& scope, const Choice& choice = {});
// Omits the check of the agent's own liveness, as Consul does.
Document agent_checks(const Snapshot& snapshot, const Scope& scope, const Choice& choice = {});

// /v1/status/peers: the addresses of all live members, since each can answer queries.
Document peers(const Snapshot& snapshot, const Scope& scope, const Choice& choice = {});
// /v1/status/leader. memberd has no leader, but names one: clients ask to see if the cluster works.
// Empty while this agent hasn't found its cluster.
Document leader(const Snapshot& snapshot, const Scope& scope, const Choice& choice = {});

}  // namespace memberd::consul
