#include "chaos/sim/contract_checker.hpp"

#include <algorithm>
#include <bit>
#include <iterator>
#include <numeric>
#include <set>

#include <fmt/format.h>

namespace memberd::sim {
namespace {

// For this long before and after its restart, an agent may not know whether a peer still runs.
constexpr Duration kAroundRestart = std::chrono::seconds(5);

}  // namespace

Contract::Contract(const Timing& timing)
    : survivor_step(timing.local_health.doubt_max),
      restart_grace(timing.membership.restart_grace) {
    const int factor = timing.silence_min > timing_of(TimingProfile::Lan).silence_min ? 2 : 1;
    trusted = std::chrono::seconds(10) * factor;
    settled = std::chrono::seconds(30) * factor;
}

Duration Contract::survivor_wait(std::size_t member_count) const {
    return survivor_step * std::bit_width(member_count - 1);
}

void ContractChecker::on_conditions(Instant now, const std::vector<Condition>& all) {
    members_.resize(all.size());
    for (ProcessId id = 0; id < all.size(); ++id) {
        Member& member = members_[id];
        const Condition& condition = all[id];
        const bool is_well = condition.health == TrueHealth::Well && !condition.has_clone;
        if (!is_well || condition.instance != member.condition.instance) {
            member.well_since = kNever;
            member.lists_since.clear();
            member.united_since.clear();
            member.misses_since.clear();
            member.lacks_owners_since = kNever;
        }
        if (condition.side != member.condition.side ||
            condition.instance != member.condition.instance) {
            member.shows_outsider_since.clear();
        }
        member.well_since = is_well ? std::min(member.well_since, now) : kNever;
        const bool is_away = condition.instance != 0 && (condition.health == TrueHealth::Stopped ||
                                                         condition.health == TrueHealth::CutOff);
        member.gone_since = is_away ? std::min(member.gone_since, now) : kNever;
        if (const auto end = grace_ends_.find(member.condition.instance);
            condition.instance != member.condition.instance && end != grace_ends_.end() &&
            now <= end->second) {
            absences_.emplace_back(end->second - contract_.restart_grace, now);
        }
        member.condition = condition;
    }
    std::erase_if(absences_,
                  [&](const auto& each) { return now >= each.second + contract_.restart_grace; });
}

void ContractChecker::on_restart(Instant now, std::uint64_t instance) {
    grace_ends_.try_emplace(instance, now + contract_.restart_grace);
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

void ContractChecker::poll(Instant now,
                           const ObservedViews& observed_views,
                           Violations& violations) {
    find_clusters(now, observed_views);
    for (ProcessId id = 0; id < members_.size(); ++id) {
        Member& observer = members_[id];
        if (observer.well_since == kNever) {
            if (observer.condition.side != 0) {
                check_side(now, id, observed_views(id), violations);
            }
            continue;
        }
        const ObservedView& observed = observed_views(id);
        check_well(now, id, observed, violations);
        check_gone(now, id, observed, violations);
        const std::string lack = lack_of_owners(observed);
        Instant& since = observer.lacks_owners_since;
        since = lack.empty() ? kNever : std::min(since, now);
        if (since <= now - contract_.settled) {
            violations.add(now, "G4",
                           fmt::format("{} has shown for {:.1f} s that {}", name_of(id),
                                       seconds(now - since), lack));
        }
    }
    check_owners(now, observed_views, violations);
}

// A machine whose seeds are all down can't find the other members, however well it is.
void ContractChecker::find_clusters(Instant now, const ObservedViews& observed_views) {
    std::vector<ProcessId> cluster(members_.size());
    std::ranges::iota(cluster, 0);
    const auto is_in = [this](ProcessId id) {
        return members_[id].well_since != kNever && !members_[id].condition.is_leaving;
    };
    const auto unite = [&](ProcessId a, ProcessId b) {
        const ProcessId from = cluster[b];
        if (from != cluster[a] && is_in(b)) {
            std::ranges::replace(cluster, from, cluster[a]);
        }
    };
    for (ProcessId id = 0; id < members_.size(); ++id) {
        if (!is_in(id)) {
            continue;
        }
        for (const ProcessId seed : members_[id].condition.seeds) {
            unite(id, seed);
        }
        for (const ObservedView::Listed& listed : observed_views(id).members) {
            if (listed.instance == members_[listed.process].condition.instance) {
                unite(id, listed.process);
            }
        }
    }
    for (ProcessId id = 0; id < members_.size(); ++id) {
        std::vector<Instant>& since = members_[id].united_since;
        since.resize(is_in(id) ? members_.size() : 0, kNever);
        for (ProcessId other = 0; other < since.size(); ++other) {
            since[other] = cluster[other] == cluster[id] ? std::min(since[other], now) : kNever;
        }
    }
}

void ContractChecker::check_well(Instant now,
                                 ProcessId observer,
                                 const ObservedView& observed,
                                 Violations& violations) {
    Member& member = members_[observer];
    member.lists_since.resize(members_.size(), kNever);
    std::vector<const ObservedView::Listed*> shown(members_.size());
    for (const ObservedView::Listed& listed : observed.members) {
        shown[listed.process] = &listed;
        member.lists_since[listed.process] = std::min(member.lists_since[listed.process], now);
    }
    for (ProcessId id = 0; id < member.united_since.size(); ++id) {
        const ObservedView::Listed* const listed = shown[id];
        if (listed != nullptr && !is_gone(listed->state)) {
            continue;
        }
        // A machine that joins takes over its seed's list, with the deaths in it.
        const Instant since = std::max(member.united_since[id],
                                       listed != nullptr ? member.lists_since[id] : Instant());
        const Duration well = well_for(now, observer, id);
        if (well >= contract_.settled && since <= now - contract_.settled) {
            violations.add(now, "G2",
                           fmt::format("{} shows {} as {}, though both have been well for {:.1f} s",
                                       name_of(observer), name_of(id),
                                       listed != nullptr ? to_string(listed->state) : "unknown",
                                       seconds(well)));
        }
    }
}

void ContractChecker::check_owners(Instant now,
                                   const ObservedViews& observed_views,
                                   Violations& violations) {
    std::vector<std::pair<ProcessId, const std::vector<ObservedView::Owner>*>> observers;
    std::set<ObservedView::Owner> disputed;
    for (ProcessId id = 0; id < members_.size(); ++id) {
        if (well_for(now, id, id) >= contract_.settled && !members_[id].condition.is_leaving) {
            const std::vector<ObservedView::Owner>& own = observed_views(id).owners;
            const auto& previous = observers.empty() ? own : *observers.back().second;
            std::ranges::set_symmetric_difference(own, previous,
                                                  std::inserter(disputed, disputed.end()));
            observers.emplace_back(id, &own);
        }
    }
    std::erase_if(disputed, [this](ObservedView::Owner each) {
        return members_[each.process].condition.has_clone;
    });
    std::erase_if(disputes_, [&](const auto& each) { return !disputed.contains(each.first); });
    for (const ObservedView::Owner owner : disputed) {
        Opinions& opinions = disputes_[owner];
        Opinions before = std::exchange(opinions, Opinions(members_.size()));
        before.resize(members_.size());
        for (const auto& [id, owners] : observers) {
            const bool is_owner = std::ranges::binary_search(*owners, owner);
            opinions[id] = {
                is_owner, is_owner == before[id].is_owner ? std::min(before[id].since, now) : now};
        }
        check_dispute(now, owner, opinions, violations);
    }
}

void ContractChecker::check_dispute(Instant now,
                                    ObservedView::Owner owner,
                                    const Opinions& opinions,
                                    Violations& violations) const {
    const Instant long_ago = now - contract_.settled;
    const bool is_away = members_[owner.process].gone_since != kNever;
    for (ProcessId a = 0; a < opinions.size(); ++a) {
        if (!opinions[a].is_owner || opinions[a].since >= long_ago) {
            continue;
        }
        for (ProcessId b = 0; b < opinions.size(); ++b) {
            const Instant since =
                std::max({opinions[a].since, opinions[b].since, members_[a].united_since[b]});
            if (opinions[b].is_owner || since >= long_ago ||
                (is_away && now - since <= time_to_detect(since, members_[a].missed_most))) {
                continue;
            }
            violations.add(
                now, "G6",
                fmt::format("for {:.1f} s, {}{} has owned keys at {}, but not at {}",
                            seconds(now - since), owner.instance == 0 ? "" : "an instance of ",
                            name_of(owner.process), name_of(a), name_of(b)));
            return;
        }
    }
}

bool ContractChecker::is_in_grace(Instant now, const ObservedView::Listed& listed) const {
    const auto end = grace_ends_.find(listed.instance);
    if (end != grace_ends_.end() && now < end->second) {
        return true;
    }
    const Member& member = members_[listed.process];
    return member.condition.health == TrueHealth::Stopped &&
           std::ranges::any_of(absences_, [&](const auto& absence) {
               return member.gone_since >= absence.first - kAroundRestart &&
                      member.gone_since <= absence.second + kAroundRestart &&
                      now < absence.second + contract_.restart_grace;
           });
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

void ContractChecker::check_gone(Instant now,
                                 ProcessId observer,
                                 const ObservedView& observed,
                                 Violations& violations) {
    std::vector<Instant> before = std::exchange(members_[observer].misses_since, {});
    std::vector<Instant>& misses_since = members_[observer].misses_since;
    const auto is_missed = [this](const ObservedView::Listed& listed) {
        return !is_gone(listed.state) && members_[listed.process].gone_since != kNever;
    };
    const auto missed =
        static_cast<std::size_t>(std::ranges::count_if(observed.members, is_missed));
    std::size_t& missed_most = members_[observer].missed_most;
    missed_most = before.empty() ? missed : std::max(missed_most, missed);
    for (const ObservedView::Listed& listed : observed.members) {
        const Member& member = members_[listed.process];
        if (is_gone(listed.state) || member.gone_since == kNever || member.condition.has_clone ||
            is_in_grace(now, listed)) {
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
                            member.condition.health == TrueHealth::CutOff ? "cut off" : "stopped"));
        }
    }
}

// For a side whose members are well, G3 is the stricter rule.
void ContractChecker::check_side(Instant now,
                                 ProcessId observer,
                                 const ObservedView& observed,
                                 Violations& violations) {
    std::vector<Instant> before = std::exchange(members_[observer].shows_outsider_since, {});
    std::vector<Instant>& shown_since = members_[observer].shows_outsider_since;
    before.resize(members_.size(), kNever);
    shown_since.resize(members_.size(), kNever);
    const Duration limit = contract_.settled + contract_.survivor_wait(members_.size());
    for (const ObservedView::Listed& listed : observed.members) {
        const Condition& condition = members_[listed.process].condition;
        if (is_gone(listed.state) || condition.side == members_[observer].condition.side ||
            condition.has_clone || is_in_grace(now, listed)) {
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

std::string ContractChecker::lack_of_owners(const ObservedView& observed) const {
    const auto is_well = [this](ProcessId id) { return members_[id].well_since != kNever; };
    for (const auto& [service, process] : observed.unowned) {
        if (is_well(process)) {
            return fmt::format("{} has no owner, though it is ready on {}", service,
                               name_of(process));
        }
    }
    std::size_t owners = 0;
    std::size_t keyless = 0;
    for (const ObservedView::Listed& listed : observed.members) {
        if (!is_gone(listed.state)) {
            owners += listed.keys == ObservedView::Keys::Owned ? 1U : 0U;
            keyless +=
                listed.keys == ObservedView::Keys::Withheld && is_well(listed.process) ? 1U : 0U;
        }
    }
    return keyless <= owners
               ? ""
               : fmt::format("{} well members own no keys, and only {} own any", keyless, owners);
}

}  // namespace memberd::sim
