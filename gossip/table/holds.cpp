// A hold is an ended service instance that keeps its shard keys for its hold time. A run is the
// life of a member from one start to its end. holds.hpp says which member decides about a hold.
#include "gossip/table/holds.hpp"

#include <algorithm>
#include <limits>
#include <tuple>

namespace memberd {
namespace {

// After a peer's restart, a member keeps the peer's earlier holds for this long, so that the new
// run can announce them. If it never does, the two disagree about key owners for this long.
constexpr Duration kHoldCarriedFor = std::chrono::seconds(15);
// Two reports of when an instance ended count as equal if they differ by less than this.
constexpr Duration kHoldTolerance = std::chrono::seconds(2);
// For this long after a peer's death or leave arrives, this member keeps the peer's holds despite a
// report that an operator has forgotten the peer. The peer may still refute that.
constexpr Duration kForgetRefutableFor = std::chrono::seconds(3);

// Special values of HoldReport::version. The first two lose against the version of any real service
// list, and the third, for a member that an operator has forgotten, wins against all.
constexpr std::uint64_t kHoldsUnknown = 0;
constexpr std::uint64_t kHoldsOfEarlierClaim = 1;
constexpr std::uint64_t kHoldsForgotten = std::numeric_limits<std::uint64_t>::max();

// The version of the holds that come from this service list. It also counts changes that have
// arrived out of order, so that the member that knows more changes has the higher version.
std::uint64_t holds_version(const ServiceList* list) {
    if (list == nullptr) {
        return kHoldsUnknown;
    }
    const auto ahead = std::ranges::count_if(
        list->entries(), [&](const auto& one) { return one.number > list->version(); });
    return list->version() + static_cast<std::uint64_t>(ahead);
}

// The instances that have a hold time.
std::vector<ServiceInstance> holdable_in(const ServiceList* list) {
    const auto may_hold = [](const NumberedInstance& entry) {
        return entry.instance.hold_ms != 0 || !entry.more.empty();
    };
    if (list == nullptr || std::ranges::none_of(list->entries(), may_hold)) {
        return {};
    }
    std::vector<ServiceInstance> instances = list->instances();
    std::erase_if(instances, [](const ServiceInstance& one) { return one.hold_ms == 0; });
    return instances;
}

// The number of the latest change of the instance; 0 if the list lacks it.
std::uint64_t change_number(const ServiceList* list, const ServiceInstance& place) {
    if (list == nullptr) {
        return 0;
    }
    const auto is_it = [&](const ServiceInstance& other) { return other.is_same_place(place); };
    std::uint64_t number = 0;
    for (const NumberedInstance& entry : list->entries()) {
        if (is_it(entry.instance) || std::ranges::any_of(entry.more, is_it)) {
            number = std::max(number, entry.number);
        }
    }
    return number;
}

auto* find_hold(auto& holds, const ServiceInstance& place) {
    const auto found = std::ranges::find_if(
        holds, [&](const auto& hold) { return hold.instance.is_same_place(place); });
    return found == holds.end() ? nullptr : &*found;
}

ServiceInstance as_ended(ServiceInstance instance) {
    instance.state = ServiceState::Ended;
    instance.reason.clear();
    instance.problem.clear();
    return instance;
}

}  // namespace

void Holds::on_record_changed(Row row) {
    const Presence presence = presence_of(row);
    if (row == self_ || (!members_.contains(row) && (presence == Presence::Live ||
                                                     holdable_in(table_.services(row)).empty()))) {
        return;
    }
    Entry& entry = entry_of(row);
    if (entry.claim.generation != table_[row].generation) {
        for (Hold& hold : entry.holds) {
            hold.is_inherited = true;
            hold.carried_until = kNever;
        }
    }
    if (presence == Presence::Gone) {
        on_gone(row, entry);
    } else if (presence == Presence::Live) {
        follow_list(row, entry);
    } else if (entry.presence == Presence::Live) {
        // This member is cut off from the peer, and no death gives a time. So the holds begin now.
        hold_running(row, entry, now_);
    }
    entry.presence = presence;
    entry.claim = table_.claim(row);
    drop_expired(row);
}

void Holds::on_gone(Row row, Entry& entry) {
    const Claim claim = table_.claim(row);
    if (entry.presence == Presence::Live) {
        entry.refutable_until = now_ + kForgetRefutableFor;
    }
    if (entry.presence != Presence::Gone) {
        // The holds begin at the death or leave. But if this member has already shown the peer as
        // dead while cut off from it, a death that is declared only now doesn't restart them.
        if (entry.presence == Presence::Live || claim.state == MemberState::Left ||
            table_[row].since < now_ - kHoldTolerance) {
            hold_running(row, entry, table_[row].since);
        }
        entry.version = std::max(holds_version(table_.services(row)), kHoldsOfEarlierClaim);
    } else if (compare(entry.claim, claim) != Verdict::Same) {
        // A departed member has a newer claim. Either an operator has forgotten it, which ends its
        // holds. Or it has returned and departed unnoticed, and then the peers' holds must win.
        const bool is_forgotten = claim.state == MemberState::Left &&
                                  claim.generation == entry.claim.generation &&
                                  claim.incarnation == entry.claim.incarnation;
        entry.version = is_forgotten ? kHoldsForgotten : kHoldsOfEarlierClaim;
        if (entry.claim.state == MemberState::Dead && claim.state == MemberState::Left) {
            entry.holds.clear();
        }
    }
}

void Holds::hold_running(Row row, Entry& entry, Instant ended) {
    for (const ServiceInstance& instance : holdable_in(table_.services(row))) {
        if (instance.state != ServiceState::Ended) {
            Hold* const known = find_hold(entry.holds, instance);
            Hold& hold = known != nullptr ? *known : entry.holds.emplace_back();
            hold = Hold{as_ended(instance), ended};
            changed_.insert(row);
        }
    }
}

void Holds::set_services(Row row, ServiceList list) {
    if (presence_of(row) != Presence::Live) {
        table_.set_services(row, std::move(list));
        return;
    }
    Entry& entry = entry_of(row);
    // An instance may have ended while its agent was restarting, so that the agent's new run never
    // announces it. Its hold begins when it drops out of the list.
    const ServiceList* const before = table_.services(row);
    const std::uint64_t first = first_service_version(table_[row].generation);
    if (row != self_ && before != nullptr && before->has_old(first)) {
        for (const ServiceInstance& instance : holdable_in(before)) {
            if (change_number(before, instance) <= first && change_number(&list, instance) == 0 &&
                find_hold(entry.holds, instance) == nullptr) {
                entry.holds.push_back({as_ended(instance), now_, true});
            }
        }
    }
    table_.set_services(row, std::move(list));
    entry.list_changed = now_;
    follow_list(row, entry);
    drop_expired(row);
}

// Instances that the new run has announced stay, as they can arrive before the news of the restart.
void Holds::end_earlier_runs(Row row, std::uint64_t generation) {
    if (table_.services(row) == nullptr) {
        return;
    }
    Entry& entry = entry_of(row);
    if (presence_of(row) == Presence::Live) {
        hold_running(row, entry, now_);
    }
    for (Hold& hold : entry.holds) {
        hold.is_inherited = true;
    }
    ServiceList list = *table_.services(row);
    list.drop_old(first_service_version(generation));
    table_.set_services(row, std::move(list));
}

// Recomputes a live member's holds: the ended instances of its service list, and earlier holds that
// its present run hasn't announced yet.
void Holds::follow_list(Row row, Entry& entry) {
    const ServiceList* const list = table_.services(row);
    const std::uint64_t first = first_service_version(table_[row].generation);
    const std::vector<Hold> before = std::exchange(entry.holds, {});
    for (const ServiceInstance& instance : holdable_in(list)) {
        if (instance.state == ServiceState::Ended) {
            const Hold* const known = find_hold(before, instance);
            entry.holds.push_back({instance, known == nullptr ? now_ : known->ended,
                                   row != self_ && change_number(list, instance) <= first});
        }
    }
    // Single changes don't show what else the list has, as when the member returns from a death
    // whose record came without its list.
    const bool knows_run = list != nullptr && list->version() > first;
    for (const Hold& hold : before) {
        const bool is_listed = change_number(list, hold.instance) != 0;
        if (!is_listed && (hold.is_inherited || !knows_run)) {
            entry.holds.push_back(hold);
            if (hold.carried_until == kNever || entry.presence != Presence::Live) {
                entry.holds.back().carried_until = now_ + kHoldCarriedFor;
            }
        } else if (hold.carried_until != kNever) {
            changed_.insert(row);
        }
    }
}

// The holds from the later service list win. For the same list, the earlier end wins, and so a hold
// that one of the two members lacks is over. A late message can therefore never prolong a hold.
Holds::Merged Holds::merge(Row row, const HoldReport& heard) {
    Entry& entry = entry_of(row);
    if (std::exchange(entry.presence, Presence::Gone) != Presence::Gone) {
        entry.version = holds_version(table_.services(row));
    }
    if (heard.version == kHoldsForgotten && now_ < entry.refutable_until && has_holds(row)) {
        // The `forget` may come from the small side of a partition, and be refuted. If it is valid,
        // peers will repeat it.
        return {};
    }
    Merged merged{.is_sender_stale = heard.version < entry.version};
    if (heard.version > entry.version) {
        merged.is_corrected = std::exchange(entry.version, heard.version) != kHoldsUnknown;
        if (!entry.holds.empty() || !heard.instances.empty()) {
            changed_.insert(row);
        }
        entry.holds.clear();
        for (const HeldInstance& one : heard.instances) {
            if (find_hold(entry.holds, one.instance) == nullptr) {
                entry.holds.push_back(hold_of(one));
            }
        }
    } else if (heard.version == entry.version) {
        // This member doesn't correct a sender that only reports a later end. Transit time makes
        // every end seem later, so two members would correct each other for ever.
        merged.is_sender_stale = heard.instances.size() > entry.holds.size();
        for (Hold& hold : entry.holds) {
            const HeldInstance* const same = find_hold(heard.instances, hold.instance);
            const std::uint32_t age_ms = same == nullptr ? hold.instance.hold_ms : same->age_ms;
            const Instant ended = now_ - std::chrono::milliseconds(age_ms);
            merged.is_corrected = merged.is_corrected || ended < hold.ended - kHoldTolerance;
            hold.ended = std::min(hold.ended, ended);
        }
    }
    drop_expired(row);
    return merged;
}

void Holds::learn_ages(Row row, const HoldReport& heard) {
    if (!members_.contains(row)) {
        return;
    }
    Entry& entry = entry_of(row);
    for (const HeldInstance& one : heard.instances) {
        if (Hold* const hold = find_hold(entry.holds, one.instance)) {
            // The earlier time of the instance's end wins, unless the report came with a new
            // service list: the instance may then have run and ended once more.
            const Instant ended = hold_of(one).ended;
            hold->ended = entry.list_changed == now_ ? ended : std::min(hold->ended, ended);
        }
    }
    drop_expired(row);
}

void Holds::carry_over(Row row, const HoldReport& saved) {
    for (const HeldInstance& one : saved.instances) {
        if (change_number(table_.services(row), one.instance) == 0 &&
            find(row, one.instance) == nullptr) {
            Hold& hold = entry_of(row).holds.emplace_back(hold_of(one));
            hold.is_inherited = true;
            hold.carried_until = now_ + kHoldCarriedFor;
            changed_.insert(row);
        }
    }
    learn_ages(row, saved);
}

std::vector<ServiceInstance> Holds::expire() {
    std::vector<ServiceInstance> own;
    if (now_ < next_expiry_) {
        return own;
    }
    next_expiry_ = kNever;
    std::erase_if(entry_of(self_).holds, [&](const Hold& hold) {
        const bool is_over = end_of(self_, hold) <= now_;
        if (is_over) {
            own.push_back(hold.instance);
        }
        return is_over;
    });
    for (const Row row : members()) {
        drop_expired(row);
    }
    return own;
}

// Drops a peer's expired holds; expire() drops this member's own. Lowers `next_expiry_` to the
// earliest end of the remaining ones.
void Holds::drop_expired(Row row) {
    Entry& entry = entry_of(row);
    const auto is_over = [&](const Hold& hold) { return end_of(row, hold) <= now_; };
    if (row != self_ && std::erase_if(entry.holds, is_over) > 0) {
        changed_.insert(row);
    }
    for (const Hold& hold : entry.holds) {
        next_expiry_ = std::min(next_expiry_, end_of(row, hold));
    }
    if (entry.holds.empty() && entry.presence == Presence::Live) {
        members_.erase(row);
    }
}

Instant Holds::end_of(Row row, const Hold& hold) const {
    const Instant end = hold.ended + std::chrono::milliseconds(hold.instance.hold_ms);
    const Presence presence = presence_of(row);
    if (row == self_ || presence == Presence::Missing) {
        return end;
    }
    if (presence == Presence::Live) {
        return hold.carried_until == kNever ? kNever : std::min(end, hold.carried_until);
    }
    // A newcomer never hears of an expired record, so no hold may outlast its member's record.
    const bool is_dead = table_[row].state == MemberState::Dead;
    return std::min(end,
                    table_[row].since + (is_dead ? timing_.dead_window : timing_.tombstone_window));
}

std::vector<ServiceInstance> Holds::shown(Row row) const {
    const bool is_live = presence_of(row) == Presence::Live;
    const ServiceList* const list = is_live ? table_.services(row) : nullptr;
    auto instances = list == nullptr ? std::vector<ServiceInstance>() : list->instances();
    if (has_holds(row)) {
        for (const Hold& hold : members_.at(row).holds) {
            if (!is_live || hold.carried_until != kNever) {
                instances.push_back(hold.instance);
            }
        }
        std::ranges::sort(instances, [](const auto& a, const auto& b) {
            return std::tie(a.service, a.number) < std::tie(b.service, b.number);
        });
    }
    return instances;
}

const ServiceInstance* Holds::find(Row row, const ServiceInstance& place) const {
    const Hold* const hold = has_holds(row) ? find_hold(members_.at(row).holds, place) : nullptr;
    return hold == nullptr ? nullptr : &hold->instance;
}

std::vector<std::uint8_t> Holds::encoded(Row row) const {
    if (!members_.contains(row)) {
        return {};
    }
    const Entry& entry = members_.at(row);
    const bool has_departed = entry.presence == Presence::Gone;
    HoldReport report{has_departed ? entry.version : holds_version(table_.services(row)), {}};
    for (const Hold& hold : entry.holds) {
        const auto age = std::chrono::floor<std::chrono::milliseconds>(now_ - hold.ended).count();
        const std::int64_t age_ms = std::clamp<std::int64_t>(age, 0, hold.instance.hold_ms);
        report.instances.push_back({static_cast<std::uint32_t>(age_ms), hold.instance});
    }
    return encode_holds(report);
}

std::vector<Row> Holds::members() const {
    std::vector<Row> rows;
    rows.reserve(members_.size());
    for (const auto& [row, entry] : members_) {
        rows.push_back(row);
    }
    return rows;
}

bool Holds::has_holds(Row row) const {
    return members_.contains(row) && !members_.at(row).holds.empty();
}

bool Holds::has_inherited(Row row) const {
    if (!has_holds(row) || presence_of(row) != Presence::Live) {
        return false;
    }
    const std::vector<Hold>& holds = members_.at(row).holds;
    return std::ranges::any_of(holds, [](const Hold& one) { return one.is_inherited; });
}

Holds::Entry& Holds::entry_of(Row row) {
    return members_.try_emplace(row, Entry{{}, table_.claim(row)}).first->second;
}

Holds::Hold Holds::hold_of(const HeldInstance& heard) const {
    return {heard.instance, now_ - std::chrono::milliseconds(heard.age_ms)};
}

Holds::Presence Holds::presence_of(Row row) const {
    if (row != self_ && is_gone(table_[row].state)) {
        return Presence::Gone;
    }
    return table_[row].is_missing ? Presence::Missing : Presence::Live;
}

}  // namespace memberd
