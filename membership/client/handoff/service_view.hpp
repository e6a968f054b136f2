// What an instance learns from its agent: the input of the handoff rules.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "membership/client/handoff/handoff_state.hpp"
#include "membership/client/handoff/ring_epoch.hpp"

namespace memberd::handoff {

using Names = std::set<std::string, std::less<>>;

enum class Contact : std::uint8_t {
    Current,
    Silent,  // The agent hasn't spoken lately, or the cluster has removed its member.
    AgentDied,
};

// The state of this process's connection to its agent.
struct AgentLink {
    Contact contact = Contact::Current;
    std::uint64_t returns = 0;  // how often the cluster may have declared this machine dead
    std::uint64_t epoch = 0;    // changes when the agent restarts

    bool operator==(const AgentLink&) const = default;
};

// The service, as the agent shows it.
struct ServiceView {
    std::string name;  // of this instance
    std::shared_ptr<const RingEpoch> ring;
    WireStates states;  // of all running instances, including this one
    AgentLink link = {};
    bool is_cut_off = false;  // The agent suspects a network partition.
    bool has_room_for_pins = true;
    // Only a guarded instance reads the rest. An instance that `states` lacks has ended, unless its
    // member is silent.
    Names silent_members = {};
    Names expired_members = {};  // those of them whose copies no longer count
    Names silent_hosts = {};     // the others that had an instance of this service
    std::vector<std::string> silent_seeds = {};
    bool seeks_cluster = false;
    bool is_ephemeral = false;                         // this member
    std::map<std::string, std::string> problems = {};  // of the unhealthy instances
    std::uint64_t unix_ms = 0;                         // the wall clock
    // Only work items have these two.
    Names voters = {};              // the owners of the last ring that the agent has seen settled
    Milliseconds takeover_time{0};  // until a member that loses the vote has stopped its items
};

}  // namespace memberd::handoff
