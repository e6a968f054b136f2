#include "chaos/sim/contract_checker.hpp"

#include <algorithm>
#include <bit>

#include <fmt/core.h>

namespace memberd::sim {

Contract::Contract(const Timing& timing) : survivor_step(timing.local_health.doubt_max) {
    const int factor = timing.silence_min > timing_of(TimingProfile::Lan).silence_min ? 2 : 1;
    trusted = std::chrono::seconds(10) * factor;
    settled = std::chrono::seconds(30) * factor;
}

Duration Contract::survivor_wait(std::size_t member_count) const {
    return survivor_step * static_cast<int>(std::bit_width(member_count - 1));
}

void ContractChecker::on_conditions(Instant now, const std::vector<Condition>& all) {
    members_.resize(all.size());
    for (ProcessId id = 0; id < all.size(); ++id) {
        Member& member = members_[id];
        const Condition& condition = all[id];
        const bool is_well = condition.standing == Standing::Well && !condition.has_clone;
        if (!is_well || condition.instance != member.condition.instance) {
            member.well_since = kNever;
            member.lists_since.clear();
            member.misses_since.clear();
            member.lacks_owners_since = kNever;
        }
        if (condition.side != member.condition.side ||
            condition.instance != member.condition.instance) {
            member.shows_outsider_since.clear();
        }
        member.well_since = is_well ? std::min(member.well_since, now) : kNever;
        const bool is_away = condition.instance != 0 && (condition.standing == Standing::Stopped ||
                                                         condition.standing == Standing::CutOff);
        member.gone_since = is_away ? std::min(member.gone_since, now) : kNever;
        member.condition = condition;
    }
}

Duration ContractChecker::well_for(Instant now, ProcessId a, ProcessId b) const {
    return now - std::min(now, std::max(members_[a].well_since, members_[b].well_since));
}

void ContractChecker::on_death(const Death& death, Violations& violations) const {
    if (!death.is_of_present_run || std::max(death.observer, death.victim) >= members_.size()) {
        return;
    }
    const Duration well = well_for(death.at, death.observer, death.victim);
    if (well >= contract_.trusted) {
        violations.add(death.at, "G1",
                       fmt::format("{} declares {} dead, though both have been well for {:.1f} s",
                                   name_of(death.observer), name_of(death.victim), seconds(well)));
    }
}

void ContractChecker::poll(Instant now, const Sights& sights, Violations& violations) {
    for (ProcessId id = 0; id < members_.size(); ++id) {
        Member& observer = members_[id];
        if (observer.well_since == kNever) {
            if (observer.condition.side != 0) {
                check_side(now, id, sights(id), violations);
            }
            continue;
        }
        const Sight& sight = sights(id);
        check_listed(now, id, sight, violations);
        const std::string lack = lack_of_owners(sight);
        Instant& since = observer.lacks_owners_since;
        since = lack.empty() ? kNever : std::min(since, now);
        if (since <= now - contract_.settled) {
            violations.add(now, "G4",
                           fmt::format("{} has shown for {:.1f} s that {}", name_of(id),
                                       seconds(now - since), lack));
        }
    }
}

// The time in which a member must be shown as gone that has been missed since `since`.
Duration ContractChecker::time_to_detect(Instant since, std::size_t missed) const {
    std::size_t vanished = 0;
    std::size_t left = 0;
    for (const Member& member : members_) {
        left += member.well_since != kNever ? 1U : 0U;
        vanished +=
            member.gone_since != kNever && member.gone_since >= since - contract_.settled ? 1U : 0U;
    }
    vanished = std::max(vanished, missed);
    return contract_.settled +
           (vanished > left ? contract_.survivor_wait(vanished + left) : Duration::zero());
}

void ContractChecker::check_listed(Instant now,
                                   ProcessId observer,
                                   const Sight& sight,
                                   Violations& violations) {
    std::vector<Instant> before = std::exchange(members_[observer].misses_since, {});
    std::vector<Instant>& misses_since = members_[observer].misses_since;
    const auto is_missed = [this](const Sight::Listed& listed) {
        return !is_gone(listed.state) && members_[listed.process].gone_since != kNever;
    };
    const auto missed = static_cast<std::size_t>(
        std::count_if(sight.members.begin(), sight.members.end(), is_missed));
    std::size_t& missed_most = members_[observer].missed_most;
    missed_most = before.empty() ? missed : std::max(missed_most, missed);
    std::vector<Instant>& lists_since = members_[observer].lists_since;
    lists_since.resize(members_.size(), kNever);
    for (const Sight::Listed& listed : sight.members) {
        const Member& member = members_[listed.process];
        // Until a machine has joined, it and the members aren't in one cluster.
        lists_since[listed.process] = std::min(lists_since[listed.process], now);
        const Duration well =
            std::min(well_for(now, observer, listed.process), now - lists_since[listed.process]);
        if (listed.state == MemberState::Dead && listed.instance == member.condition.instance &&
            well >= contract_.settled) {
            violations.add(
                now, "G2",
                fmt::format("{} shows {} as dead, though both have been well for {:.1f} s",
                            name_of(observer), name_of(listed.process), seconds(well)));
        }
        if (is_gone(listed.state) || member.gone_since == kNever || member.condition.has_clone ||
            member.condition.has_announced_restart) {
            continue;
        }
        before.resize(members_.size(), kNever);
        misses_since.resize(members_.size(), kNever);
        const Instant since = misses_since[listed.process] =
            std::max(std::min(before[listed.process], now), member.gone_since);
        if (now - since >= contract_.settled && now - since >= time_to_detect(since, missed_most)) {
            violations.add(
                now, "G3",
                fmt::format("{} has shown {} as alive for {:.1f} s, though it is {}",
                            name_of(observer), name_of(listed.process), seconds(now - since),
                            member.condition.standing == Standing::CutOff ? "cut off" : "stopped"));
        }
    }
}

// For a side whose members are well, G3 is the stricter rule.
void ContractChecker::check_side(Instant now,
                                 ProcessId observer,
                                 const Sight& sight,
                                 Violations& violations) {
    std::vector<Instant> before = std::exchange(members_[observer].shows_outsider_since, {});
    std::vector<Instant>& shown_since = members_[observer].shows_outsider_since;
    before.resize(members_.size(), kNever);
    shown_since.resize(members_.size(), kNever);
    const Duration limit = contract_.settled + contract_.survivor_wait(members_.size());
    for (const Sight::Listed& listed : sight.members) {
        const Condition& condition = members_[listed.process].condition;
        if (is_gone(listed.state) || condition.side == members_[observer].condition.side ||
            condition.has_clone || condition.has_announced_restart) {
            continue;
        }
        const Instant since = shown_since[listed.process] = std::min(before[listed.process], now);
        if (now - since >= limit) {
            violations.add(
                now, "G5",
                fmt::format("{} has shown {} as alive for {:.1f} s, though its side is cut off",
                            name_of(observer), name_of(listed.process), seconds(now - since)));
        }
    }
}

std::string ContractChecker::lack_of_owners(const Sight& sight) const {
    const auto is_well = [this](ProcessId id) { return members_[id].well_since != kNever; };
    for (const auto& [service, process] : sight.unowned) {
        if (is_well(process)) {
            return fmt::format("{} has no owner, though it is ready on {}", service,
                               name_of(process));
        }
    }
    std::size_t owners = 0;
    std::size_t keyless = 0;
    for (const Sight::Listed& listed : sight.members) {
        if (!is_gone(listed.state)) {
            owners += listed.keys == Sight::Keys::Owned ? 1U : 0U;
            keyless += listed.keys == Sight::Keys::Withheld && is_well(listed.process) ? 1U : 0U;
        }
    }
    return keyless <= owners
               ? ""
               : fmt::format("{} well members own no keys, and only {} own any", keyless, owners);
}

}  // namespace memberd::sim
