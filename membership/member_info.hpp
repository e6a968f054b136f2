// A member as applications see it: the Member document of LOCAL_API.md section 3.
//
// Part of the client package. Plain values.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/result.hpp"
#include "gossip/members/member.hpp"
#include "gossip/members/service_instance.hpp"
#include "membership/base/abi.hpp"
#include "membership/document.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {

// The member's connections closed or were refused, so its process has ended.
inline constexpr std::string_view kCauseProcessEnded = "process ended";
// The member is silent, but no connection has closed: it is frozen, overloaded or partitioned.
inline constexpr std::string_view kCauseNoAnswer = "no answer";
// The member and the agent use different encryption keys, and one doesn't accept the other's.
inline constexpr std::string_view kCauseOtherKey = "key not accepted";
// The member has announced a restart, and counts as alive until its grace period ends.
inline constexpr std::string_view kCauseRestarting = "restarting";

// The member reports many TCP retransmissions to most of its peers. It works, but slowly.
inline constexpr std::string_view kCauseLosesPackets = "loses many packets";
// The member reports that it reaches its peers but none reaches it, so they declare it dead.
inline constexpr std::string_view kCauseUnreached = "isn't reached by others";

struct MemberInfo {
    std::string name;
    std::string id;       // 16 hex digits; changes when the member's agent restarts
    std::string address;  // "host:port"
    MemberState state = MemberState::Alive;
    std::uint64_t generation = 0;
    std::uint32_t incarnation = 0;
    std::string zone;
    std::uint32_t weight_milli = kRingWeightMilliOne;
    std::map<std::string, std::string> tags;
    Health health = Health::Ready;
    // The member's instances, sorted by service and number. A member that is dead or has left has
    // only ended instances that retain their keys.
    std::vector<ServiceInstance> services;
    std::string since;  // when it entered `state` in this agent's view; RFC 3339, UTC, microseconds
    // What is wrong with the member, as far as this view's agent knows: one of the causes above, or
    // empty. Later versions may add causes.
    std::string cause;
    std::uint32_t restarts = 0;  // how often that agent saw it restart
    // Measured by the agent that this view comes from, at the time when this value was made.
    // Empty if that agent has no measurement.
    std::optional<double> phi;
    std::optional<double> rtt_ms;
    // The member answers its other peers, but not the agent that this view comes from.
    bool has_broken_link = false;
    // The configured weight, if `weight_milli` differs from it to even out the shares of keys
    // (RING.md). 0: they are the same.
    std::uint32_t set_weight_milli = 0;
    // The names of the member's instances that this view's agent has ejected as outliers.
    std::set<std::string> resting = {};

    bool operator==(const MemberInfo&) const = default;

    [[nodiscard]] bool is_on_ring() const {
        return state == MemberState::Alive || state == MemberState::Suspect;
    }

    // True if this view's agent has ejected the instance as an outlier.
    [[nodiscard]] MEMBERD_ABI bool rests(const ServiceInstance& instance) const;
};

MEMBERD_ABI Document to_document(const MemberInfo& member);
MEMBERD_ABI Document to_document(const MemberInfo& member, const ServiceInstance& instance);
MEMBERD_ABI Result<MemberInfo> member_from_document(const Document& document);
MEMBERD_ABI RingMember ring_member(const MemberInfo& member);

// True if the two differ at most in what only one agent has measured: phi, rtt_ms, the link and
// ejections.
MEMBERD_ABI bool same_membership(const MemberInfo& a, const MemberInfo& b);

// Digests, hashes and ids are written as 16 hex digits.
std::string hex16(std::uint64_t number);
std::optional<std::uint64_t> parse_hex16(std::string_view text);

}  // namespace memberd
