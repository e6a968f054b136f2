#include "membership/member/diagnosis/lost_members.hpp"

#include <algorithm>
#include <utility>

#include "detector/base/number.hpp"
#include "membership/member/diagnosis/ephemeral.hpp"
#include "membership/member/diagnosis/quorum.hpp"

namespace memberd {
namespace {

// When a dead member has joined, if that is known. A member of this agent's first list may have
// joined long before, so only its generation tells, which is a start time in seconds.
std::optional<WallTime> join_time(const SharedView& view, const LostMember& death) {
    constexpr Duration kFirstListTakes = std::chrono::seconds(3);
    const WallTime* const seen = view.joined_at(death.name);
    const WallTime* const own_start = view.joined_at(view.agent());
    if (seen != nullptr && own_start != nullptr &&
        time_between(*own_start, *seen) > kFirstListTakes) {
        return *seen;
    }
    const MemberInfo* const member = view.find(death.name);
    if (member == nullptr || std::cmp_greater(member->generation, unix_seconds(death.since))) {
        return std::nullopt;  // It is only remembered, or a clock is wrong.
    }
    return WallTime(std::chrono::seconds(member->generation));
}

// The earliest time at which a partition may have caused this death: a minute before it, but not
// before the member had joined.
WallTime earliest_cause(const SharedView& view, const LostMember& death) {
    const WallTime earliest = time_after(death.since, -LossWatch::kWindow);
    return std::clamp(join_time(view, death).value_or(earliest), earliest, death.since);
}

// Those of `dead`, which is oldest first, that may have a cause in common with `least` of them.
std::vector<LostMember> crowded_deaths(const SharedView& view,
                                       const std::vector<LostMember>& dead,
                                       std::size_t least) {
    std::vector<WallTime> causes;
    causes.reserve(dead.size());
    for (const LostMember& death : dead) {
        causes.push_back(earliest_cause(view, death));
    }
    std::vector<WallTime> sorted = causes;
    std::ranges::sort(sorted);
    std::vector<LostMember> crowded;
    WallTime crowded_at = WallTime::min();  // the latest death so far that began such a crowd
    for (std::size_t i = 0; i < dead.size(); ++i) {
        // The members that were live at this death, and died within a minute of it.
        const auto end = std::ranges::upper_bound(sorted, dead[i].since);
        if (static_cast<std::size_t>(end - sorted.begin()) - i >= least) {
            crowded_at = dead[i].since;
        }
        if (crowded_at >= causes[i]) {
            crowded.push_back(dead[i]);
        }
    }
    return crowded;
}

}  // namespace

std::vector<LostMember> lost_members(const SharedView& view,
                                     WallTime now,
                                     std::vector<LostMember> remembered) {
    const SharedMembers& members = view.members();
    std::erase_if(remembered, [&](const LostMember& each) { return members.contains(each.name); });
    const std::size_t live = members.on_ring_count();
    if (members.count(MemberState::Dead) + remembered.size() < live) {
        return {};
    }
    std::vector<LostMember> dead = std::move(remembered);
    for (const auto& [name, member] : members.not_alive()) {
        if (member.state == MemberState::Dead && counts_as_member(member, now)) {
            dead.push_back({name, parse_endpoint(member.address).value_or(Endpoint()),
                            wall_time_in(member.since)});
        }
    }
    std::ranges::stable_sort(dead, [](const auto& a, const auto& b) { return a.since < b.since; });
    if (view.problem().kind == ProblemKind::Minority) {
        return dead;
    }
    return crowded_deaths(view, dead, live);
}

std::size_t count_long_lost(const SharedView& view,
                            WallTime now,
                            const std::vector<LostMember>& saved) {
    // Well before records become unconfirmed. A short partition changes no tag.
    constexpr Duration kAnnouncedAfter = std::chrono::minutes(5);
    if (saved.empty()) {
        return 0;
    }
    // `saved` alone would overcount: it keeps members for an hour after they are outnumbered.
    const std::vector<LostMember> lost = lost_members(view, now, saved);
    return static_cast<std::size_t>(std::ranges::count_if(lost, [&](const auto& each) {
        const MemberInfo* const member = view.find(each.name);
        return time_between(each.since, now) >= kAnnouncedAfter &&
               (member == nullptr || !ephemeral_time(*member));
    }));
}

std::optional<AnnouncedLoss> announced_loss(const SharedMembers& members, std::size_t least) {
    std::optional<AnnouncedLoss> largest;
    for (const auto& [name, member] : members) {
        const auto tag = member.tags.find(kLostTag);
        if (tag == member.tags.end() || !member.is_on_ring()) {
            continue;
        }
        const std::size_t count = leading_number<std::uint32_t>(tag->second).value_or(0);
        if (largest ? count > largest->count : count >= least) {
            largest = AnnouncedLoss{name, count};
        }
    }
    return largest;
}

}  // namespace memberd
