#include "membership/addons/status/ephemeral_members.hpp"

#include <algorithm>
#include <string_view>

#include "membership/member/diagnosis/ephemeral.hpp"
#include "membership/member/diagnosis/lost_members.hpp"

namespace memberd {

std::set<std::string> last_of_service(const StatusIndex& index, const CrashedServices& crashes) {
    // Of a service's absent ephemeral declarers, the one with the newest declaration stays.
    using Rank = std::pair<std::uint64_t, std::string_view>;
    std::map<std::string_view, Rank> best;
    for (const auto& [name, declaration] : index.of_absent()) {
        if (!declaration.is_ephemeral) {
            continue;
        }
        for (const auto* const services : {&declaration.services, &declaration.failover}) {
            for (const std::string& service : *services) {
                if (!index.staying().contains(service)) {
                    best[service] = std::max(best[service], Rank(declaration.version, name));
                }
            }
        }
    }
    std::set<std::string> last;
    for (const auto& [service, rank] : best) {
        last.emplace(rank.second);
    }
    for (const auto& [service, names] : crashes) {
        if (!index.declared().contains(service) && !names.empty()) {
            last.insert(names.last_name());
        }
    }
    return last;
}

bool may_forget_members(const SharedView& view, WallTime now) {
    if (view.majority() == Majority::Minority || view.majority() == Majority::Unknown ||
        view.problem().kind == ProblemKind::Doubt || view.problem().kind == ProblemKind::Removed) {
        return false;
    }
    const SharedMembers& members = view.members();
    const std::size_t alive = members.count(MemberState::Alive);
    std::size_t counted = 0;
    std::size_t terminated = 0;
    for (const auto& [name, member] : members.not_alive()) {
        if (member.state != MemberState::Left) {
            ++(counts_as_member(member, now) ? counted : terminated);
        }
    }
    if (counted == 0 && view.problem().kind == ProblemKind::Alone) {
        return false;  // The agent hasn't found its cluster yet.
    }
    const auto is_permanent = [](const auto& entry) {
        return entry.second.state != MemberState::Left && !ephemeral_time(entry.second);
    };
    return alive > counted + terminated ||
           (alive > members.count(MemberState::Suspect) + lost_members(view, now).size() &&
            std::ranges::any_of(members, is_permanent));
}

std::vector<std::string> EphemeralTimers::due(const Moment& now, const SharedView& view) {
    const auto before = std::exchange(gone_since_, {});
    std::vector<std::string> names;
    for (const auto& [name, member] : view.members().not_alive()) {
        const auto time = member.is_on_ring() ? std::nullopt : ephemeral_time(member);
        if (!time) {
            continue;
        }
        const auto known = before.find({name, member.generation});
        const Instant since = known == before.end() ? now.at : known->second;
        gone_since_[{name, member.generation}] = since;
        const Duration wait =
            member.state == MemberState::Left ? kLeftFor : std::min(*time, kHealingMax);
        if (now.at >= since + wait && !counts_as_member(member, now.wall)) {
            names.push_back(name);
        }
    }
    if (!gone_since_.empty() && !may_forget_members(view, now.wall)) {
        gone_since_.clear();
        names.clear();
    }
    return names;
}

}  // namespace memberd
