#include "membership/member/diagnosis/voters.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "membership/local_api/handoff_fields.hpp"
#include "membership/local_api/items_tag.hpp"
#include "membership/member/diagnosis/ephemeral.hpp"
#include "membership/view/vote.hpp"

namespace memberd {
namespace {

struct Owner {
    const MemberInfo* member;
    const ServiceInstance* instance;
};

using Owners = std::map<std::string, Owner>;  // by the name of the instance

// Just after a death, the owners' old reports still look settled. So they must name the ring that
// this agent sees now.
std::optional<SettledRing> settled_ring_of(const Owners& owners) {
    std::string text;
    for (const auto& [name, owner] : owners) {
        text += ring_line(name, owner.instance->weight_milli, owner.member->zone,
                          owner.instance->keys.run);
    }
    const ServiceInstance& first = *owners.begin()->second.instance;
    SettledRing ring{.version = ring_version(text, first.keys.step / kWireSteps),
                     .copies = copies_in(first.keys),
                     .has_work_items = has_work_items(first)};
    for (const auto& [name, owner] : owners) {
        const KeyReport& report = owner.instance->keys;
        const std::optional<HistoryTag> history = history_tag_of(*owner.instance);
        if (!history || !history->knows_ring || report.ring != ring.version ||
            report.agreed != ring.version || report.step % kWireSteps != kWireSteps - 1) {
            return std::nullopt;
        }
        ring.owners.insert(name);
        ring.members.insert(owner.member->name);
    }
    return ring;
}

std::set<std::string> silent_permanent_members(const SharedMembers& members,
                                               const SavedState& saved) {
    std::set<std::string> silent;
    for (const auto& [name, member] : members.not_alive()) {
        if (member.state != MemberState::Left && !ephemeral_time(member)) {
            silent.insert(name);
        }
    }
    for (const auto& [name, peer] : saved.stateful_peers) {
        if (peer.ephemeral_s == 0 && !members.contains(name)) {
            silent.insert(name);
        }
    }
    return silent;
}

}  // namespace

std::map<std::string, SettledRing> find_settled_rings(const std::vector<const MemberInfo*>& hosts) {
    std::map<std::string, Owners> services;
    for (const MemberInfo* const member : hosts) {
        for (const ServiceInstance& instance : member->services) {
            if (instance.weight_milli > 0 && instance.keys.run != 0) {
                services[instance.service].emplace(instance_name(member->name, instance),
                                                   Owner{member, &instance});
            }
        }
    }
    std::map<std::string, SettledRing> rings;
    for (const auto& [service, owners] : services) {
        if (std::optional<SettledRing> ring = settled_ring_of(owners)) {
            rings.emplace(service, *std::move(ring));
        }
    }
    return rings;
}

bool wins_among_permanent_members(const SharedView& view, const SavedState& saved) {
    const SharedMembers& members = view.members();
    std::set<std::string> silent = silent_permanent_members(members, saved);
    std::set<std::string> present;
    for (const auto& [name, member] : members) {
        if (member.state == MemberState::Alive && !ephemeral_time(member)) {
            if (silent.empty()) {
                return true;
            }
            present.insert(name);
        }
    }
    // After a restart, a silent seed may be all that an agent knows of the permanent members.
    if (!silent.empty() || !view.silence().seeds.empty()) {
        return !present.empty() && wins_vote(present, silent);
    }
    for (const auto& [name, member] : members) {
        if (member.state != MemberState::Left) {
            (member.state == MemberState::Alive ? present : silent).insert(name);
        }
    }
    return wins_vote(present, silent);
}

}  // namespace memberd
