// What an instance learns from its agent: the input of the handoff rules.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>

#include "membership/client/handoff/handoff_state.hpp"
#include "membership/client/handoff/ring_epoch.hpp"

namespace memberd::handoff {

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
    std::set<std::string, std::less<>> silent_members = {};
    std::string silent_host = {};  // one of them that had an instance of this service
    std::string silent_seed = {};
    std::uint64_t unix_ms = 0;  // the wall clock
};

}  // namespace memberd::handoff
