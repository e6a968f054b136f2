#include "membership/addons/status/held_vips.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/addons/status/declarations.hpp"
#include "membership/addons/status/status_tags.hpp"

namespace memberd {
namespace {

// A virtual IP stays listed as held for this long after its holder has died or released it. By then
// the kernel has removed it, or a standby of the same service has announced it again.
constexpr Duration kVipListedFor = failover::kTakeoverDelay;

// A holder needs no agent to renew its lease. So if only the agent may have ended, the holder is
// presumed to keep its virtual IPs until its service runs on another member.
bool may_outlive_agent(const MemberInfo& holder,
                       const std::string& service,
                       const SharedMembers& members) {
    const auto runs_it = [&service](const auto& entry) {
        const std::vector<std::string> active = status_tags_in(entry.second.tags).held_leases;
        return entry.second.is_on_ring() && std::ranges::contains(active, service);
    };
    return (holder.state == MemberState::Left || holder.cause == kCauseProcessEnded) &&
           std::ranges::none_of(members, runs_it);
}

}  // namespace

HeldVips::HeldVips(Instant now) : informed_at_(now + kVipListedFor) {}

std::optional<std::string> HeldVips::observe(Instant now, const SharedMembers& members) {
    members.for_each_change(std::exchange(seen_, members), [&](const std::string& name, const auto*,
                                                               const MemberInfo* member) {
        const StatusTags facts = member == nullptr ? StatusTags() : status_tags_in(member->tags);
        holders_.share(members, name, !facts.vips.empty() || !facts.held_leases.empty());
    });
    for (const auto& [name, member] : holders_) {
        for (const auto& [address, service] : vips_in_tags(member.tags)) {
            if (member.is_on_ring() || (seen_at_.contains({address, service, name}) &&
                                        may_outlive_agent(member, service, holders_))) {
                seen_at_[{address, service, name}] = now;
            }
        }
    }
    std::erase_if(seen_at_,
                  [now](const auto& entry) { return now >= entry.second + kVipListedFor; });
    if (seen_at_.empty() && now < informed_at_) {
        return std::nullopt;
    }
    Document list = Document::array();
    for (const auto& [held, at] : seen_at_) {
        list.push_back(Document::array({held[0], held[1], held[2]}));
    }
    const std::string text = list.empty() ? "" : compact_text(list);
    return std::exchange(text_, text) == text ? std::nullopt : text_;
}

}  // namespace memberd
