#include "membership/addons/keys/rotation/rotation_rules.hpp"

#include <algorithm>
#include <iterator>
#include <set>

#include <fmt/format.h>

#include "gossip/wire/messages.hpp"
#include "gossip/wire/metadata.hpp"
#include "gossip/zmq/cluster_keys.hpp"
#include "membership/config/words.hpp"

namespace memberd {
namespace {

// A member saves this often how long a key rotation has waited for absent members, so a restart
// prolongs that grace period by at most this much.
constexpr Duration kWaitedStep = std::chrono::minutes(10);
// After this time, a restarted member lists all that run.
constexpr Duration kListCompleteAfter = std::chrono::minutes(10);

std::uint32_t forgotten_id(const std::string& name) {
    return static_cast<std::uint32_t>(name_key(name) >> 32U);
}

bool is_trusted(const Keyring& keyring, const KeyHolder& member) {
    return !keyring.has_leaked() ||
           std::ranges::find(keyring.next->trusted, member.address) != keyring.next->trusted.end();
}

// No new encryption key goes to or is taken from a member that still accepts a retired one: it may
// be connected to the retired key's holders (README.md, rule 9).
bool accepts_retired(const Keyring& keyring, const KeyHolder& member) {
    return std::ranges::any_of(keyring.retired.keys,
                               [&member](std::uint32_t id) { return member.accepts(id); });
}

RosterEntry entry_of(const KeyHolder& member) {
    const auto& report = member.report;
    const bool is_ready =
        !report || report->next == 0 || (report->next == member.key && report->is_ready);
    return {member.key, member.accepted, member.takes_keys == true, is_ready, member.is_ephemeral};
}

// True if a member's change leaves the roster, and the keys that it has retired, as they are. Its
// death or return matters only if the roster keeps it, or drops others, just while it lives.
bool is_same_for_roster(const KeyHolder& before, const KeyHolder& after) {
    const bool life_matters =
        after.is_ephemeral ||
        (after.report && (after.report->shares_folder || !after.report->forgotten.empty()));
    return entry_of(before) == entry_of(after) && before.report == after.report &&
           (before.is_live() == after.is_live() || !life_matters);
}

bool shares_key(const Keyring& keyring, const RosterEntry& entry) {
    return std::ranges::any_of(keyring.accepted, [&entry](auto id) {
        return entry.key == id || has_key_id(entry.accepted, id);
    });
}

// True if the member doesn't follow this member's rotation yet.
bool needs_key(const Keyring& keyring, const KeyHolder& member) {
    const std::uint32_t id = keyring.next->id;
    if (!member.accepts(id)) {
        return true;
    }
    return member.report && member.report->next != id && member.report->ended != id &&
           member.accepted.size() > 1;
}

void follow_rotation(Keyring& keyring, NextKey next) {
    if (!keyring.accepts(next.id)) {
        keyring.accepted.insert(std::ranges::upper_bound(keyring.accepted, next.id), next.id);
    }
    keyring.next = std::move(next);
}

// Requires that `kept` is accepted, and not among `ids`.
void retire_keys(Keyring& keyring, const std::vector<std::uint32_t>& ids, std::uint32_t kept) {
    for (const std::uint32_t id : ids) {
        if (std::erase(keyring.accepted, id) > 0) {
            keyring.retired.keys.push_back(id);
        }
    }
    keyring.in_use = keyring.accepts(keyring.in_use) ? keyring.in_use : kept;
}

void end_rotation(Keyring& keyring) {
    const std::uint32_t id = keyring.next->id;
    std::vector<std::uint32_t> others = keyring.accepted;
    std::erase(others, id);
    retire_keys(keyring, others, id);
    keyring.retired.ended = id;
    keyring.next.reset();
}

// Drops a key rotation that lacks its new key, or has no old key to retire. That happens after a
// power failure between two file writes, or when a concurrent rotation wins and retires the key.
void drop_void_rotation(Keyring& keyring) {
    if (keyring.next && (!keyring.accepts(keyring.next->id) || keyring.accepted.size() == 1)) {
        keyring.next.reset();
    }
}

// README.md, rule 8: adopt the end of a rotation, and the retired keys, that a peer announces.
void follow_announcement(Keyring& keyring, const KeyHolder& member) {
    const KeyringReport& report = *member.report;
    if (keyring.next && report.ended == keyring.next->id) {
        end_rotation(keyring);
        return;
    }
    // Retire the encryption keys that a peer has retired only if the two keep a key in common.
    // Otherwise the peer's announcement comes from a cluster that has excluded this member.
    const auto kept = std::ranges::find_if(keyring.accepted, [&](auto id) {
        return member.accepts(id) && !has_key_id(report.retired, id);
    });
    if (kept != keyring.accepted.end()) {
        retire_keys(keyring, report.retired, *kept);
        drop_void_rotation(keyring);
    }
}

std::string inability(const KeyHolder& member) {
    if (member.takes_keys != true) {
        return fmt::format(
            "{0} can't write its folder of keys. On {0}, as root, run: memberctl setup. If the "
            "folder is read-only, replace the keys in steps: memberctl help keys",
            member.name);
    }
    if (member.accepted.size() >= ClusterKeys::kAcceptedMax) {
        return fmt::format("{} accepts {} keys already; retire old ones there first", member.name,
                           member.accepted.size());
    }
    return "";
}

}  // namespace

KeyringReport first_keyring_report(const Keyring& keyring) {
    KeyringReport report;
    if (keyring.next) {
        report.next = keyring.next->id;
        report.began_ms = keyring.next->began_ms;
    }
    report.ended = keyring.retired.ended;
    const std::vector<std::uint32_t>& retired = keyring.retired.keys;
    const auto count = std::min<std::ptrdiff_t>(std::ssize(retired), kReportRetiredMax);
    report.retired.assign(retired.end() - count, retired.end());
    return report;
}

// README.md, rule 1: remember each member that shares a key, until an operator forgets it.
void RotationRules::observe(const Keyring& keyring,
                            std::vector<KeyHolder> listed,
                            bool has_joined) {
    listed_ = std::move(listed);
    std::ranges::sort(listed_,
                      [](const KeyHolder& a, const KeyHolder& b) { return a.name < b.name; });
    is_informed_ = is_informed_ || has_joined;
    update_roster(keyring);
}

bool RotationRules::observe_changes(const Keyring& keyring,
                                    std::vector<KeyHolder> changed,
                                    const std::vector<std::string>& unlisted) {
    const auto by_name = [](const KeyHolder& a, const KeyHolder& b) { return a.name < b.name; };
    bool matters = false;
    bool needs_all = false;
    const auto note = [&](const KeyHolder* before, const KeyHolder& after) {
        if (before == nullptr || !is_same_for_roster(*before, after)) {
            needs_all = needs_all || concerns_others(after) ||
                        (before != nullptr && concerns_others(*before));
            matters = update_entry(keyring, after) || matters;
        }
    };
    std::vector<KeyHolder> added;
    for (KeyHolder& member : changed) {
        const auto known = std::ranges::lower_bound(listed_, member, by_name);
        if (known == listed_.end() || known->name != member.name) {
            note(nullptr, added.emplace_back(std::move(member)));
        } else {
            note(&*known, member);
            *known = std::move(member);
        }
    }
    std::vector<const KeyHolder*> gone;  // sorted, like `listed_`
    for (const std::string& name : unlisted) {
        needs_all = needs_all || roster_.contains(name);
        if (const KeyHolder* const member = find(name)) {
            gone.push_back(member);
        }
    }
    std::erase_if(listed_, [&gone](const KeyHolder& member) {
        return std::ranges::binary_search(gone, &member);
    });
    const auto first_added = listed_.insert(listed_.end(), std::make_move_iterator(added.begin()),
                                            std::make_move_iterator(added.end()));
    std::inplace_merge(listed_.begin(), first_added, listed_.end(), by_name);
    if (needs_all) {
        update_roster(keyring);
    }
    return matters || needs_all;
}

// True if a change of this member may change more than its own entry of the roster.
bool RotationRules::concerns_others(const KeyHolder& member) const {
    return (member.report && (member.report->shares_folder || !member.report->forgotten.empty())) ||
           std::ranges::find(forgotten_, member.name) != forgotten_.end() ||
           unlisted_count_ > kRosterUnlistedMax;
}

// Does for one listed member what update_roster() does between rotations. Returns false if step()
// and roster_to_save() give what they gave before.
bool RotationRules::update_entry(const Keyring& keyring, const KeyHolder& member) {
    const auto before = roster_.extract(member.name);
    saved_read_only_.erase(member.name);
    RosterEntry entry = entry_of(member);
    if (entry.key != 0 && shares_key(keyring, entry) && (member.is_live() || !entry.is_ephemeral)) {
        roster_.emplace(member.name, std::move(entry));
    }
    const bool retires_key =
        member.report && std::ranges::any_of(member.report->retired, [&keyring](std::uint32_t id) {
            return keyring.accepts(id);
        });
    return !member.is_ephemeral || (before && !before.mapped().is_ephemeral) || retires_key;
}

void RotationRules::update_roster(const Keyring& keyring) {
    std::erase_if(forgotten_, [this](const std::string& name) { return find(name) != nullptr; });
    if (keyring.next) {
        for (const std::string& name : keyring.next->missing) {
            roster_.try_emplace(name);
        }
    }
    roster_.erase(self_);
    for (const KeyHolder& member : listed_) {
        if (member.is_live() || !member.report || !member.report->shares_folder) {
            roster_.insert_or_assign(member.name, entry_of(member));
        } else {
            // No key rotation waits for a stopped program that shares an agent's key folder.
            roster_.erase(member.name);
        }
    }
    prune_roster(keyring);
}

void RotationRules::prune_roster(const Keyring& keyring) {
    std::set<std::uint32_t> forgotten;
    for (const std::string& name : forgotten_) {
        forgotten.insert(forgotten_id(name));
    }
    for (const KeyHolder& member : listed_) {
        if (member.is_live() && member.report) {
            forgotten.insert(member.report->forgotten.begin(), member.report->forgotten.end());
        }
    }
    std::erase_if(roster_, [this](const auto& named) {
        return named.second.is_ephemeral && !is_live(named.first);
    });
    std::erase_if(saved_read_only_, [this](const auto& name) { return find(name) != nullptr; });
    // Waiting wouldn't help a stopped member that can't take the new key (README.md, rule 1).
    std::erase_if(roster_, [this](const auto& named) {
        return !named.second.takes_keys && find(named.first) == nullptr &&
               !saved_read_only_.contains(named.first);
    });
    const bool keeps_names = keyring.next && !keyring.has_leaked();
    const std::size_t unlisted_max =
        std::max(kRosterUnlistedMax, saved_count_ - std::min(saved_count_, listed_.size()));
    std::size_t unlisted = 0;
    std::erase_if(roster_, [&](const auto& named) {
        const auto& [name, entry] = named;
        if (entry.key == 0 ? !keeps_names : !shares_key(keyring, entry)) {
            return true;
        }
        return find(name) == nullptr &&
               (forgotten.contains(forgotten_id(name)) || ++unlisted > unlisted_max);
    });
    unlisted_count_ = std::min(unlisted, unlisted_max);
    dropped_count_ += unlisted - unlisted_count_;
}

void RotationRules::pass_time(const Keyring& keyring, Duration elapsed) {
    running_for_ = std::min(running_for_ + elapsed, kListCompleteAfter);
    if (running_for_ == kListCompleteAfter) {
        saved_read_only_.clear();
    }
    if (!keyring.next) {
        timers_ = {};
    } else if (keyring.next->id != timers_.key) {
        timers_ = {keyring.next->id, {}, keyring.next->waited};
    } else {
        timers_.in_this_run = std::min(timers_.in_this_run + elapsed, kLeakTimeout);
        timers_.in_all_runs = std::min(timers_.in_all_runs + elapsed, kRotationGrace);
    }
}

void RotationRules::forget(const std::string& name) {
    roster_.erase(name);
    std::erase(forgotten_, name);
    forgotten_.push_back(name);
    if (forgotten_.size() > kReportForgottenMax) {
        forgotten_.erase(forgotten_.begin());
    }
}

std::string RotationRules::refusal(const std::optional<std::vector<std::string>>& trusted,
                                   std::size_t lost_count) const {
    if (!trusted && !is_informed_) {
        return "this member hasn't joined its cluster yet";
    }
    std::size_t live = 1;  // this member
    std::size_t dead = 0;
    for (const KeyHolder& member : listed_) {
        live += member.is_live() ? 1 : 0;
        dead += member.state == MemberState::Dead ? 1 : 0;
        // A member that can't take a new encryption key blocks the rotation, unless the operator
        // has excluded it as untrusted.
        const bool gets_key = trusted ? std::ranges::find(*trusted, member.name) != trusted->end()
                                      : member.is_live() || !member.is_ephemeral;
        if (std::string reason = gets_key ? inability(member) : ""; !reason.empty()) {
            return reason;
        }
    }
    dead = trusted ? dead : std::min(dead, lost_count);
    // A rotation after a leak locks out all absent members. So it needs a strict majority, or both
    // halves of a partition could lock each other out.
    if (dead > live || (trusted && dead == live)) {
        return fmt::format(
            "this machine sees only {} of {} members, so it may be partitioned. If the others "
            "won't come back: memberctl forget NAME",
            live, live + dead);
    }
    return trusted ? lack_of_permanent_members() : "";
}

// README.md, K4: each side of a long partition may forget the other's ephemeral members, and so
// become a majority of its own list. Both sides keep all permanent members, so these must decide.
std::string RotationRules::lack_of_permanent_members() const {
    std::size_t live = is_ephemeral_ ? 0 : 1;
    std::vector<std::string> dead;
    for (const KeyHolder& member : listed_) {
        if (!member.is_ephemeral && member.is_live()) {
            ++live;
        } else if (!member.is_ephemeral && member.state == MemberState::Dead) {
            dead.push_back(member.name);
        }
    }
    // A permanent member that has left may have restarted beyond the partition, and decide there.
    for (const KeyHolder& member : listed_) {
        if (live == 0 && !member.is_ephemeral && member.state == MemberState::Left) {
            dead.push_back(member.name);
        }
    }
    if (dead.empty() || live > dead.size()) {
        return "";
    }
    return fmt::format(
        "this machine sees only {} of {}, so it may be partitioned. If {} won't come back: "
        "memberctl forget {}",
        live, count_text(live + dead.size(), "permanent member"), few_of(dead),
        dead.size() == 1 ? shell_word(dead.front()) : "NAME");
}

// README.md, rule 2: a new key rotation is ordered after all that this member sees.
Keyring RotationRules::begin(Keyring keyring, NextKey next) const {
    if (keyring.next) {
        next.began_ms = std::max(next.began_ms, keyring.next->began_ms + 1);
    }
    for (const KeyHolder& member : listed_) {
        if (member.report && member.report->next != 0) {
            next.began_ms = std::max(next.began_ms, member.report->began_ms + 1);
        }
    }
    follow_rotation(keyring, std::move(next));
    return keyring;
}

// README.md, rules 3 and 9: take a new key only from a trusted member that accepts no retired key.
Keyring RotationRules::on_key(Keyring keyring, const std::string& sender, NextKey next) const {
    const KeyHolder* const member = find(sender);
    if (member == nullptr || !is_trusted(keyring, *member) || accepts_retired(keyring, *member)) {
        return keyring;
    }
    // Ignore a delayed offer of an encryption key that the sender or this member has since retired.
    const bool is_over = !member->accepts(next.id) || next.id == keyring.retired.ended;
    const bool is_news =
        keyring.next ? next.is_newer_than(*keyring.next) : keyring.accepted != std::vector{next.id};
    if (!is_over && is_news) {
        std::erase(next.missing, self_);
        follow_rotation(keyring, std::move(next));
    }
    return keyring;
}

Keyring RotationRules::step(Keyring keyring) const {
    drop_void_rotation(keyring);
    for (const KeyHolder& member : listed_) {
        if (member.report && is_trusted(keyring, member)) {
            follow_announcement(keyring, member);
        }
    }
    if (!keyring.next) {
        return keyring;
    }
    NextKey& next = *keyring.next;
    const Timers timers = timers_.key == next.id ? timers_ : Timers{next.id, {}, next.waited};
    if (keyring.has_leaked() ? may_end_after_leak(next, timers) : may_end(keyring, timers)) {
        end_rotation(keyring);
    } else if (!keyring.has_leaked()) {
        keyring.in_use = may_use(next) ? next.id : keyring.in_use;
        next.waited = std::max(next.waited, timers.in_all_runs / kWaitedStep * kWaitedStep);
        next.missing = missing(keyring);
        next.missing.resize(std::min(next.missing.size(), std::size_t{kNewKeyNamesMax}));
    }
    return keyring;
}

// A member switches to the new encryption key once all live members of its roster accept that key
// (README.md, rule 4). It doesn't wait for one that can't take new keys, which keeps the old key.
bool RotationRules::may_use(const NextKey& next) const {
    return std::ranges::all_of(listed_, [&](const KeyHolder& member) {
        return !member.is_live() || member.accepts(next.id) || member.takes_keys != true ||
               !roster_.contains(member.name);
    });
}

// README.md, rule 5: a member is ready once it and its whole roster use the new key.
bool RotationRules::is_ready(const Keyring& keyring) const {
    return is_informed_ && keyring.in_use == keyring.next->id &&
           std::ranges::all_of(roster_, [&keyring](const auto& named) {
               return named.second.key == keyring.next->id;
           });
}

// README.md, rule 6: a key rotation ends once all members are ready, or after the grace period.
bool RotationRules::may_end(const Keyring& keyring, const Timers& timers) const {
    if (is_ready(keyring) && unready(keyring).empty()) {
        return true;
    }
    // A member that has just started doesn't end a key rotation, even if the grace period for
    // absent members is over: its member list doesn't show yet which members are live.
    const bool is_grace_over =
        timers.in_all_runs >= kRotationGrace && timers.in_this_run >= kLeakTimeout;
    return is_grace_over && std::ranges::all_of(roster_, [&](const auto& named) {
               return named.second.key == keyring.next->id || !is_live(named.first);
           });
}

// README.md, rule 7: after a leak, wait only until the trusted members have the key, at most 10 s.
bool RotationRules::may_end_after_leak(const NextKey& next, const Timers& timers) const {
    std::set<Endpoint> lacking(next.trusted.begin(), next.trusted.end());
    for (const KeyHolder& member : listed_) {
        if (member.accepts(next.id)) {
            lacking.erase(member.address);
        }
    }
    const bool is_only_own_address = lacking.size() <= 1;
    return is_only_own_address || timers.in_this_run >= kLeakTimeout;
}

KeyringReport RotationRules::report(const Keyring& keyring) const {
    KeyringReport report = first_keyring_report(keyring);
    report.is_ready = keyring.next && is_ready(keyring);
    for (const std::string& name : forgotten_) {
        report.forgotten.push_back(forgotten_id(name));
    }
    return report;
}

// README.md, rules 3 and 9: the members to which this member sends the new key.
std::vector<std::string> RotationRules::recipients(const Keyring& keyring) const {
    std::vector<std::string> names;
    for (const KeyHolder& member : listed_) {
        if (keyring.next && member.is_live() && member.takes_keys == true &&
            is_trusted(keyring, member) && !accepts_retired(keyring, member) &&
            needs_key(keyring, member)) {
            names.push_back(member.name);
        }
    }
    return names;
}

std::size_t RotationRules::holder_count(const Keyring& keyring) const {
    const auto sends_key = [id = keyring.next->id](const KeyHolder& member) {
        return member.report && member.report->next == id && member.is_live() &&
               !member.report->shares_folder;
    };
    return 1 + static_cast<std::size_t>(std::ranges::count_if(listed_, sends_key));
}

std::vector<std::string> RotationRules::missing(const Keyring& keyring) const {
    std::vector<std::string> names;
    for (const auto& [name, entry] : roster_) {
        if (keyring.next && !keyring.has_leaked() && entry.key != keyring.next->id &&
            !is_live(name)) {
            names.push_back(name);
        }
    }
    return names;
}

std::vector<std::string> RotationRules::unready(const Keyring& keyring) const {
    std::vector<std::string> names;
    for (const auto& [name, entry] : roster_) {
        if (keyring.next && entry.key == keyring.next->id && !entry.is_ready) {
            names.push_back(name);
        }
    }
    return names;
}

// The saved roster (the members for which a key rotation waits) includes this member: an operator
// may copy the key folder to a new machine, which must then wait for this one. It omits programs
// that read an agent's key folder, because after a restart the member list can't identify them.
// For the same reason, it omits ephemeral members.
Roster RotationRules::roster_to_save(const Keyring& keyring) const {
    Roster saved = roster_;
    for (const KeyHolder& member : listed_) {
        if (member.report && member.report->shares_folder) {
            saved.erase(member.name);
        }
    }
    saved[self_] =
        RosterEntry{keyring.in_use, keyring.accepted, true, !keyring.next, is_ephemeral_};
    std::erase_if(saved, [](const auto& named) { return named.second.is_ephemeral; });
    return saved;
}

const KeyHolder* RotationRules::find(const std::string& name) const {
    const auto found = std::ranges::lower_bound(listed_, name, {}, &KeyHolder::name);
    return found != listed_.end() && found->name == name ? &*found : nullptr;
}

bool RotationRules::is_live(const std::string& name) const {
    const KeyHolder* const member = find(name);
    return member != nullptr && member->is_live();
}

}  // namespace memberd
