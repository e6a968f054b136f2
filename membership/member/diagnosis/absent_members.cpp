#include "membership/member/diagnosis/absent_members.hpp"

#include <algorithm>
#include <utility>

#include "membership/member/bootstrap/known_peers.hpp"
#include "membership/member/diagnosis/ephemeral.hpp"
#include "membership/member/diagnosis/lost_members.hpp"

namespace memberd {
namespace {

// While no member changes, only the passing of hours and days matters.
constexpr Duration kAbsenceCheckInterval = std::chrono::seconds(10);

}  // namespace

AbsentMembers::AbsentMembers(AgentCore& core)
    : core_(core),
      last_peers_(core.saved.peers),
      unseen_(last_peers_.begin(), last_peers_.end()),
      dialled_(last_peers_) {
    for (const LostMember& member : core.saved.lost) {
        entries_[member.name] = {member};
    }
}

bool AbsentMembers::tick() {
    if (seen_.is_same(core_.recorder.view().members()) && core_.now < next_check_) {
        return false;
    }
    next_check_ = core_.now + kAbsenceCheckInterval;
    read_changes();
    update_entries();
    const std::vector<Endpoint> before = std::exchange(dialled_, find_dialled());
    return before != dialled_;
}

void AbsentMembers::read_changes() {
    const SharedMembers& members = core_.recorder.view().members();
    std::set<Endpoint> taken;
    std::set<std::string> dropped;
    const auto note = [&](const std::string& name, const MemberInfo* before,
                          const MemberInfo* after) {
        if ((after == nullptr || after->state != MemberState::Dead) && entries_.erase(name) > 0) {
            core_.engine.release_death(name);
        }
        if (before != nullptr && (after == nullptr || after->address != before->address)) {
            const Endpoint address = parse_endpoint(before->address).value_or(Endpoint());
            if (std::ranges::find(last_peers_, address) != last_peers_.end() ||
                members.size() == 1) {  // KnownPeers never saves an empty list.
                dropped.insert(before->address);
            }
        }
        if (const auto address = after == nullptr ? std::nullopt : parse_endpoint(after->address)) {
            unseen_.erase(*address);
            taken.insert(*address);
        }
    };
    members.for_each_change(std::exchange(seen_, members), note);
    // The machine of an unlisted member is back under another name.
    std::erase_if(entries_, [&](const auto& named) {
        return taken.contains(named.second.member.address) && !members.contains(named.first);
    });
    for (auto each = members.begin(); each != members.end() && !dropped.empty(); ++each) {
        dropped.erase((*each).second.address);  // Another member has the address now.
    }
    for (const std::string& address : dropped) {
        drop_address(parse_endpoint(address).value_or(Endpoint()));
    }
}

void AbsentMembers::drop_address(const Endpoint& address) {
    std::erase(last_peers_, address);
    unseen_.erase(address);
    core_.must_save = std::erase(core_.saved.peers, address) > 0 || core_.must_save;
}

// Leaves out ephemeral members, which expire in any case.
std::vector<LostMember> AbsentMembers::find_lost() const {
    const SharedMembers& members = core_.recorder.view().members();
    std::vector<LostMember> unlisted;
    for (const auto& [name, entry] : entries_) {
        // A member that only `seen_` lists was forgotten since the last tick.
        if (!seen_.contains(name)) {
            unlisted.push_back(entry.member);
        }
    }
    std::vector<LostMember> lost =
        lost_members(core_.recorder.view(), core_.wall, std::move(unlisted));
    std::erase_if(lost, [&](const LostMember& each) {
        const MemberInfo* const member = members.get(each.name);
        return each.name == core_.config.name || (member != nullptr && ephemeral_time(*member));
    });
    return lost;
}

void AbsentMembers::update_entries() {
    for (auto& [name, entry] : entries_) {
        entry.outnumbered_at = std::min(entry.outnumbered_at, core_.now);
    }
    for (const LostMember& member : find_lost()) {
        entries_[member.name] = {member};
        core_.engine.retain_death(member.name);
    }
    // An outnumbered member stays a while. Otherwise the extra pod of a rolling update would end a
    // partition for good.
    std::vector<LostMember> kept;
    for (auto each = entries_.begin(); each != entries_.end();) {
        if (each->second.outnumbered_at < core_.now - core_.timing.membership.tombstone_window) {
            core_.engine.release_death(each->first);
            each = entries_.erase(each);
        } else {
            kept.push_back((each++)->second.member);
        }
    }
    if (kept != core_.saved.lost) {
        core_.saved.lost = std::move(kept);
        core_.must_save = true;
    }
}

// Without encryption keys, all dialling ends with `dead_window`: another cluster of the same name
// may have got the address, and the two would merge.
std::vector<Endpoint> AbsentMembers::find_dialled() const {
    const Duration window = core_.timing.membership.dead_window;
    const bool has_keys = core_.config.keys.has_value();
    std::vector<Endpoint> addresses;
    if (core_.now < core_.started.at + window) {
        addresses = last_peers_;
    } else if (has_keys && may_be_other_side(unseen_.size(), seen_.on_ring_count())) {
        addresses.assign(unseen_.begin(), unseen_.end());  // The partition began before this run.
    }
    std::vector<Endpoint> lost;
    for (const auto& [name, entry] : entries_) {
        const bool has_expired = time_between(entry.member.since, core_.wall) > window;
        if (has_expired && !has_keys) {
            std::erase(addresses, entry.member.address);
        } else if (has_expired || !seen_.contains(name)) {
            lost.push_back(entry.member.address);
        }
    }
    if (!lost.empty()) {  // Each member begins elsewhere, or all would dial the same machine.
        const std::uint64_t first = core_.engine.self().claim.instance % lost.size();
        for (std::size_t i = 0; i < std::min(lost.size(), kSavedPeersMax); ++i) {
            addresses.push_back(lost[(first + i) % lost.size()]);
        }
    }
    return addresses;
}

bool AbsentMembers::forget(const std::string& name) {
    const auto entry = entries_.extract(name);
    const Endpoint address =
        entry ? entry.mapped().member.address : parse_endpoint(name).value_or(Endpoint());
    if (!entry && !is_unseen(address)) {
        return false;
    }
    core_.engine.release_death(name);
    drop_address(address);
    update_entries();
    next_check_ = core_.now;
    return true;
}

void AbsentMembers::add_to(Document& info) const {
    Document unlisted = Document::array();
    const std::vector<LostMember> lost = find_lost();
    for (const LostMember& member : lost) {
        if (core_.recorder.view().find(member.name) == nullptr &&
            unlisted.size() < kSavedPeersMax) {
            unlisted.push_back(member.name);
        }
    }
    info["smaller_side"] = lost.empty() ? Document()
                                        : Document{{"lost", lost.size()},
                                                   {"since", rfc3339(lost.back().since)},
                                                   {"unlisted", std::move(unlisted)}};
}

}  // namespace memberd
