// Decides whether programs on this machine must be told that the agent's answers may be wrong. Pure
// functions.
#pragma once

#include <optional>
#include <string>

#include "gossip/engine.hpp"
#include "membership/config/wording.hpp"
#include "membership/member/core/shared_view.hpp"
#include "membership/member/diagnosis/quorum.hpp"
#include "membership/problem.hpp"

namespace memberd {

// What the agent knows about itself at this moment.
struct Situation {
    std::string name;  // of this member
    EngineStatus status;
    bool is_in_doubt = false;  // Local health is poor, or was within the last seconds.
    QuorumCount majority;
    std::optional<LossWatch::Loss> loss;
    std::string returns_at;  // if the cluster has removed this member: when it tries to return
    std::string unreached;   // as Reachability::problem()
    bool has_given_up_keys = false;  // because most members couldn't reach it
    bool waits_for_seed = false;     // it has seeds, but none has ever answered
    std::string obstacle;            // why it can't ask a seed
    std::string lost_address;        // the agent's address, if the machine has lost it
    std::string silent_seed;         // a seed that accepts connections, but never answers
    Wording wording = kAgentWording;
    WallTime now = {};
    bool is_peer_overdue = false;  // it has the table of its last run, but no peer has answered
    bool is_list_partial = false;  // it hasn't got all of its first member list
};

// The warning about Situation::silent_seed, without a full stop.
std::string text_of_silence(const std::string& seed);

// The most important problem, if there is any. O(members).
Problem find_problem(const Situation& situation, const SharedMembers& members);

}  // namespace memberd
