// What a member remembers from one run to the next.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "gossip/joining/restart.hpp"
#include "gossip/wire/cordon.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/base/wall_time.hpp"
#include "membership/member/core/crash_loop.hpp"
#include "membership/member/core/overrides.hpp"
#include "membership/member/core/weight_corrections.hpp"

namespace memberd {

// A cordon that this member knows; see cordons.hpp.
struct KnownCordon {
    Cordon cordon;
    bool is_announced_here = false;

    bool operator==(const KnownCordon&) const = default;
};

// A member that has died in what may be a partition; see diagnosis/lost_members.hpp.
struct LostMember {
    std::string name;
    Endpoint address;
    WallTime since;

    bool operator==(const LostMember&) const = default;
};

// A peer that has guarded instances; see diagnosis/silence_watch.hpp.
struct StatefulPeer {
    Endpoint address;
    std::set<std::string> services = {};
    bool is_silent = false;
    std::uint32_t ephemeral_s = 0;  // its setting `ephemeral`; 0 for a permanent member

    bool operator==(const StatefulPeer&) const = default;
};

struct SavedState {
    std::uint64_t generation = 0;
    std::vector<Endpoint> peers;
    Overrides overrides = {};
    CrashLoop restarts = {};
    // Random, not 0, and the same as long as the data directory exists. A machine that was built
    // anew has another one.
    std::uint64_t id = 0;
    WeightCorrections corrections = {};
    std::vector<KnownCordon> cordons = {};
    std::int64_t saved_at_s = 0;  // when the last run has saved this, since 1970; not in the file
    // This member's own addresses that have led to the cluster, oldest first; see AdvertiseAddress.
    std::vector<Endpoint> addresses = {};
    std::vector<LostMember> lost = {};
    // The addresses of seeds whose silence is no news; see UnmetSeeds.
    std::set<Endpoint> excused_seeds = {};
    // The last run was of a version that didn't save those. So any seed may have been a member.
    bool is_from_before_seeds = false;
    std::map<std::string, StatefulPeer> stateful_peers = {};  // by name
    std::set<Endpoint> released_seeds = {};  // They are gone; see bootstrap/seed_watch.hpp.
    std::map<std::string, std::set<std::string>> voters = {};  // as Silence::voters
    // The last run was of a version that didn't save those. So any stateful peer may be a voter.
    bool is_from_before_voters = false;

    bool operator==(const SavedState&) const = default;
};

}  // namespace memberd
