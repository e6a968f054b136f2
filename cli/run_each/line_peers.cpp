#include "cli/run_each/line_peers.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace memberd::failover {
namespace {

// A member that has announced a restart is draining too, but keeps its work items.
bool is_in_maintenance(const MemberInfo& member) {
    return member.health == memberd::Health::Draining &&
           (member.cause != kCauseRestarting || member.tags.contains("maintenance"));
}

}  // namespace

std::string digest_of(const Lines& lines) {
    std::string text;
    for (const std::string& line : lines) {
        text += line + '\n';
    }
    return hex16(ring_key_hash(text));
}

LinePeers find_peers(const View& view,
                     const std::string& service,
                     const std::string& instance,
                     const std::string& digest) {
    LinePeers peers;
    const MemberInfo* const self = view.find(view.agent());
    peers.is_in_maintenance = self != nullptr && is_in_maintenance(*self);
    std::map<std::string, int> counts{{digest, 1}};
    std::set<std::string> differing;
    for (const auto& [name, member] : view.members()) {
        for (const ServiceInstance& each : member.services) {
            if (each.service != service || each.state == ServiceState::Ended) {
                continue;
            }
            if (instance_name(name, each) == instance) {
                peers.has_weight = each.weight_milli > 0;
                continue;
            }
            peers.has_owner |= each.weight_milli > 0;
            peers.has_successor |= each.weight_milli > 0 && !is_in_maintenance(member);
            for (const auto& [key, value] : each.tags) {
                if (key != kItemsTag) {
                    continue;
                }
                ++counts[value];
                if (value != digest) {
                    differing.insert(name);
                }
            }
        }
    }
    const int own_count = counts.extract(digest).mapped();
    if (std::ranges::any_of(counts, [&](const auto& each) { return each.second >= own_count; })) {
        peers.differing.assign_range(differing);
    }
    return peers;
}

}  // namespace memberd::failover
