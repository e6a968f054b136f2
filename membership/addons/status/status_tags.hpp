// What a member announces about its programs, apart from their instances: which have failed, which
// are candidates for a lease, and whether the lease store answers. It travels in tags, which the
// gossip protocol passes on unread. Pure functions.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/members/member.hpp"
#include "membership/addons/services/registry/program_reports.hpp"
#include "membership/addons/status/declarations.hpp"
#include "membership/document.hpp"
#include "membership/member/core/own_metadata.hpp"
#include "membership/member_info.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd {

struct FailureTag {
    std::string service;
    FailedProgram::Kind kind = FailedProgram::Kind::Own;
    std::string reason;
    std::uint64_t count = 1;
    std::string last_at;  // RFC 3339, UTC, in seconds

    bool operator==(const FailureTag&) const = default;
};

// Virtual IPs, each with the service that holds it.
using Vips = std::set<std::pair<std::string, std::string>>;

struct StatusTags {
    std::vector<FailureTag> failures = {};
    // The services whose lease this member holds, and those for which it is a candidate.
    std::vector<std::string> held_leases = {};
    std::vector<std::string> waits = {};
    std::string store_silent_since = {};  // RFC 3339, UTC; empty if it answers, or isn't used
    // Services for which a supervisor runs here, but wouldn't take over; see failover::Standing.
    std::vector<std::string> unfit = {};
    std::vector<std::string> stale = {};
    std::vector<std::string> off = {};
    Vips vips = {};
    std::vector<std::string> follows = {};  // the services whose file here has `follow`
    // See ObstacleWatch. They are apart from the findings, each of which is a warning to an agent
    // that doesn't know its kind.
    std::vector<MemberFinding> obstacles = {};
    // A holder or a candidate here would notice an outage of the store at once, as with etcd.
    bool renews_in_store = false;
    std::vector<std::string> needs_force = {};  // the services that have that setting here

    bool operator==(const StatusTags&) const = default;
};

inline constexpr std::string_view kFollowsTag = "memberd-follows";

// Leaves out the facts that don't fit into the tags.
TagList tags_of(const StatusTags& facts);
StatusTags status_tags_in(const std::map<std::string, std::string>& tags);

// The services whose lease the member holds, unless that may be stale news: the member is silent or
// restarts, or the lease store can't tell its holder of a successor.
std::vector<std::string> confirmed_leases(const MemberInfo& member, const StatusTags& facts);

// `choices` are a member's possible status tags, best first. Puts further ones before them, which
// also have as many of `terms` as fit into the metadata. So these never displace a fault.
std::vector<TagList> with_ended_terms(std::vector<TagList> choices,
                                      const std::vector<EndedTerm>& terms);

// Reads an array of [ADDRESS, SERVICE], and leaves out other entries.
Vips vips_in(const Document& list);
Vips vips_in_tags(const std::map<std::string, std::string>& tags);

}  // namespace memberd
