#include "chaos/sim/accuracy_checker.hpp"

#include <algorithm>
#include <utility>

#include <fmt/core.h>

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

// A death is based on evidence that is younger than this.
constexpr Duration kEvidenceMax = 10s;
// Health is looked at this often, so a fault may have been this much longer than it seems.
constexpr Duration kSeenLate = 500ms;
// After a fault, the cluster is whole again within this time.
constexpr Duration kMendedWithin = 10s;
// A gossiped death is fresh up to the age of 1 s, in whole seconds.
constexpr Duration kFreshFor = 2s;
// Larger clusters are not checked: the table of pairs would be too large.
constexpr std::size_t kProcessesMax = 2'000;
// A process that reaches less than one in so many healthy ones is at fault: the rest may remove it.
constexpr std::size_t kFewOthers = 4;

}  // namespace

void AccuracyChecker::set_health(Instant now, const std::vector<ProcessHealth>& all) {
    if (all.size() > kProcessesMax) {
        return;
    }
    if (all.size() != count_) {
        std::vector<Instant> before(all.size() * all.size(), kNever);
        for (std::size_t i = 0; i < count_; ++i) {
            std::copy_n(healthy_since_.begin() + static_cast<std::ptrdiff_t>(i * count_), count_,
                        before.begin() + static_cast<std::ptrdiff_t>(i * all.size()));
        }
        healthy_since_ = std::move(before);
        count_ = all.size();
        faults_.resize(count_);
        was_healthy_.resize(count_);
    }
    const auto healthy = static_cast<std::size_t>(
        std::count_if(all.begin(), all.end(),
                      [](const ProcessHealth& each) { return each.group != 0 && !each.is_away; }));
    unclear_until_ = healthy == 0 ? kNever : std::min(unclear_until_, now);
    for (std::size_t a = 0; a < count_; ++a) {
        for (std::size_t b = 0; b < count_; ++b) {
            const bool is_pair = all[a].group != 0 && all[a].group == all[b].group;
            Instant& since = healthy_since_[a * count_ + b];
            if (is_pair && since == kNever && was_healthy_[a] && was_healthy_[b]) {
                healed_at_ = now;
            }
            since = is_pair ? std::min(since, now) : kNever;
        }
        const bool is_alone = all[a].reach <= 1 && healthy > 1;
        Faults& faults = faults_[a];
        faults.is_cut_off = std::size_t{all[a].reach} * 4 < healthy * 3;
        if (all[a].is_unsteady) {
            faults.mended.push_back(now);
        }
        if (all[a].group == 0 || is_alone || all[a].reach * kFewOthers < healthy) {
            if (faults.since == kNever) {
                // Short faults that follow each other closely act like a long one.
                faults.since = now - faults.ended < timing_.silence_min ? faults.began : now;
            }
        } else if (faults.since != kNever) {
            faults.began = std::exchange(faults.since, kNever);
            faults.ended = now;
            if (now - faults.began + kSeenLate >= timing_.silence_min) {
                faults.mended.push_back(now);
            }
        }
    }
    if (healthy * 4 < std::exchange(healthy_before_, healthy) * 3) {
        mass_failure_until_ = now + timing_.silence_max;
    }
    std::transform(all.begin(), all.end(), was_healthy_.begin(),
                   [](const ProcessHealth& each) { return each.group != 0; });
}

void AccuracyChecker::began(ProcessId process) {
    std::erase_if(dead_, [process](const auto& entry) {
        return entry.first.first == process || entry.first.second == process;
    });
    if (process < faults_.size()) {
        faults_[process].mended.clear();
    }
}

void AccuracyChecker::died(const Death& death, Violations& violations) {
    if (!death.is_of_present_run) {
        return;
    }
    const Pair pair{death.observer, death.victim};
    dead_.insert_or_assign(pair, death.at);
    const Instant since = healthy_since(pair);
    const bool is_right = (death.observer_is_away && may_stay_away(death.at, death.observer)) ||
                          (death.victim_is_away && may_stay_away(death.at, death.victim));
    // The rest may remove a member that was cut off with few others, and these then learn of it.
    const bool was_removed = death.victim_is_away && !death.is_first_hand &&
                             death.victim < faults_.size() &&
                             faults_[death.victim].ended > death.at - kEvidenceMax;
    if (since != kNever && !is_right && !was_removed && death.at - since > kEvidenceMax &&
        !has_crossed_at_healing(death)) {
        violations.add(
            death.at, "I14",
            fmt::format("{} declares {} dead, though both are healthy since {:.1f} s",
                        name_of(death.observer), name_of(death.victim), seconds(death.at - since)));
    }
}

// Whether the victim's death is fresh, and a member that had declared it on the other side of a
// partition has become the observer's peer since. A side that is still cut off has no part in it.
bool AccuracyChecker::has_crossed_at_healing(const Death& death) const {
    bool has_healed = false;
    for (const auto& [pair, at] : dead_) {
        const Instant since = healthy_since({pair.first, death.observer});
        if (pair.second == death.victim && since != kNever) {
            if (death.at - at > kFreshFor) {
                return false;
            }
            has_healed = has_healed || (since > at && healed_at_ > at);
        }
    }
    return has_healed && !death.is_first_hand;
}

void AccuracyChecker::poll(Instant now, const Views& views, Violations& violations) {
    std::erase_if(dead_, [&](const auto& entry) {
        return !views.shows_dead(entry.first.first, entry.first.second);
    });
    for (auto& [pair, at] : dead_) {
        const Instant since = healthy_since(pair);
        const bool is_away = views.stays_away(pair.second);
        if (since != kNever && ((is_away && may_stay_away(now, pair.second)) ||
                                (views.stays_away(pair.first) && may_stay_away(now, pair.first)))) {
            at = now;
        }
        // Two small fragments find each other only when it is their turn among all the dead, which
        // a member contacts one at a time.
        const Duration round = 2 * timing_.membership.contact_interval * static_cast<int>(count_);
        if (since != kNever && faults_[pair.first].since != kNever && now - since < round) {
            at = now;
        }
        if (since != kNever && now - std::max(since, at) > kMendedWithin) {
            violations.add(
                now, "I14",
                fmt::format("{} shows {} as dead, though both are healthy since {:.1f} s{}",
                            name_of(pair.first), name_of(pair.second), seconds(now - since),
                            is_away ? "; it stays away by itself" : ""));
            return;
        }
    }
}

bool AccuracyChecker::may_stay_away(Instant now, ProcessId member) const {
    if (member >= faults_.size()) {
        return false;
    }
    if (faults_[member].is_cut_off || now < mass_failure_until_) {
        return true;  // Too few of those answer that it asks.
    }
    const FlapSettings& settings = timing_.membership.flapping;
    // A removal counts for `window` after the return from the one before, which may take `next`.
    const Instant oldest = now - 2 * (settings.window + settings.next);
    if (unclear_until_ >= oldest) {
        return true;
    }
    const std::vector<Instant>& mended = faults_[member].mended;
    return std::count_if(mended.begin(), mended.end(),
                         [oldest](Instant at) { return at >= oldest; }) >= 2;
}

}  // namespace memberd::sim
