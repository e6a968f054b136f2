#include "membership/addons/keys/rotation/key_rotation.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "membership/addons/keys/files/rotation_files.hpp"
#include "membership/addons/keys/rotation/key_recipients.hpp"
#include "membership/config/words.hpp"
#include "membership/member/core/arguments.hpp"
#include "membership/member/diagnosis/lost_members.hpp"
#include "membership/os/worker.hpp"

namespace memberd {
namespace {

constexpr std::size_t kRosterLineBytes = 32;  // about, without the name
constexpr std::chrono::milliseconds kRosterExitTimeout{500};
// A tick counts for at most this much toward a rotation's timeouts. A paused member couldn't send
// the key, so its pause must not use up the time in which the other members should get it.
constexpr Duration kTickCountsMax = std::chrono::seconds(2);
constexpr std::size_t kNeighbourCount = 8;

// True if the saved roster lacks a permanent member that closely follows `self` by name. So each
// newcomer is at once in the files of a few members, which are in the files of all (README.md, K1).
bool lacks_neighbour(const Roster& saved, const RotationRules& rules, const std::string& self) {
    const Roster& roster = rules.roster();
    auto each = roster.upper_bound(self);
    for (std::size_t i = 0, count = 0; i < roster.size() && count < kNeighbourCount; ++i, ++each) {
        each = each == roster.end() ? roster.begin() : each;
        const KeyHolder* const member = rules.find(each->first);
        if (member == nullptr || member->is_ephemeral ||
            (member->report && member->report->shares_folder)) {
            continue;
        }
        if (!saved.contains(member->name)) {
            return true;
        }
        count += member->is_live() && member->takes_keys == true ? 1 : 0;
    }
    return false;
}

// True if the roster can't wait for its turn. The next run drops each entry that shares no key with
// it, so the file must also follow keys that an operator has replaced in steps.
bool is_roster_urgent(const std::optional<Roster>& saved,
                      const RotationRules& rules,
                      const Keyring& keyring,
                      const std::string& self) {
    return !saved || (saved->contains(self) && saved->at(self).accepted != keyring.accepted) ||
           lacks_neighbour(*saved, rules, self);
}

}  // namespace

// README.md, K4: the member list may lack the other side of a long partition, or of one in which
// this agent has restarted. `listed` is the number of lost members that the list has.
std::string KeyRotation::refusal_for_unlisted(std::size_t listed, bool has_leaked) const {
    const SharedView& view = core_.recorder.view();
    const std::size_t least = view.members().on_ring_count() + (has_leaked ? 0 : 1) +
                              (core_.now < forgets_spread_at_ ? spreading_forgets_ : 0);
    const std::size_t own = lost_members(view, core_.wall, core_.saved.lost).size();
    const std::optional<AnnouncedLoss> loss = own > listed && own >= least
                                                  ? AnnouncedLoss{core_.config.name, own}
                                                  : announced_loss(view.members(), least);
    if (!loss) {
        return "";
    }
    return fmt::format(
        "{0} has lost {1}, so this machine may be partitioned. If they won't come back, "
        "on {0}: memberctl forget NAME",
        loss->by, count_text(loss->count, "member"));
}

void KeyRotation::serve(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const bool has_leaked = request.arguments.contains("trusted");
    const std::vector<std::string> names = arguments.texts("trusted", Arguments::Need::Optional);
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    if (keys_.is_changing()) {
        waiting_.emplace_back(requester, request);
        return;
    }
    // A rotation after a leak supersedes one in progress, which might still send its key to a
    // member that is no longer trusted.
    if (keys_.keyring().next && !has_leaked) {
        keys_.serve(requester, request);
        return;
    }
    keys_.observe_members();
    const std::size_t lost = lost_members(core_.recorder.view(), core_.wall).size();
    std::string refusal =
        keys_.keys().empty()         ? "this cluster uses no keys"
        : core_.engine.awaits_peer() ? "no other member has answered since this agent's restart"
        : !keys_.can_change()
            ? fmt::format(
                  "the agent can't change {}. As root, run: memberctl "
                  "setup",
                  core_.config.keys.value_or(""))
            : rules_.refusal(has_leaked ? std::optional(names) : std::nullopt, lost);
    if (refusal.empty()) {
        refusal = refusal_for_unlisted(lost, has_leaked);
    }
    // After a key leak, the trusted list must name this member: an empty one would trust everyone.
    if (refusal.empty() && has_leaked &&
        std::ranges::find(names, core_.config.name) == names.end()) {
        refusal = "this member must be trusted itself: run this on another one";
    }
    std::vector<Endpoint> trusted;
    for (const std::string& name : names) {
        const KeyHolder* const member = rules_.find(name);
        if (name == core_.config.name) {
            trusted.push_back(core_.address());
        } else if (member != nullptr && member->is_live()) {
            trusted.push_back(member->address);
        } else if (refusal.empty()) {
            refusal = fmt::format("{} is no living member", shortened(name));
        }
    }
    if (trusted.size() > kNewKeyTrustedMax) {
        refusal = fmt::format("this works for at most {} members", kNewKeyTrustedMax);
    }
    if (refusal.empty()) {
        begin(requester, std::move(trusted));
    } else {
        core_.replies.refuse(requester, "refused", refusal);
    }
}

void KeyRotation::begin(const Requester& requester, std::vector<Endpoint> trusted) {
    const Result<ClusterKey> key = make_cluster_key();
    if (!key) {
        core_.replies.refuse(requester, "unavailable", key.error().text);
        return;
    }
    const auto now_ms = static_cast<std::uint64_t>(unix_milliseconds(core_.wall));
    const NextKey next{key->id, now_ms, {}, std::move(trusted)};
    save([next](const auto& rules, const auto& keyring) { return rules.begin(keyring, next); },
         *key,
         [this, requester](const Status& done) {
             if (!done) {
                 core_.replies.refuse(requester, "refused", done.error().text);
                 return;
             }
             core_.log->info("a user of this machine rotates the cluster's encryption key");
             keys_.serve(requester, {});
             tick();
         });
}

void KeyRotation::on_key(const HeardKey& heard) {
    const auto key = key_of_secret(heard.key.secret);
    if (!key || !keys_.can_change() || keys_.is_changing()) {
        return;  // Dropping the key is safe, because the sender repeats it.
    }
    keys_.observe_members();
    const NextKey next{key->id, heard.key.began_ms, heard.key.missing, heard.key.trusted};
    const Rule rule = [from = heard.from, next](const auto& rules, const auto& keyring) {
        return rules.on_key(keyring, from, next);
    };
    if (const Keyring keyring = keys_.keyring(); rule(rules_, keyring) != keyring) {
        core_.log->info("{} gives this member the key {}: the cluster changes to it", heard.from,
                        key_id_text(next.id));
        save(rule, key, log_failure());
    }
}

void KeyRotation::forget(const std::string& name) {
    // The announced losses shrink only a moment later, but a script may rotate at once.
    constexpr Duration kForgetSpreads = std::chrono::seconds(5);
    spreading_forgets_ = core_.now < forgets_spread_at_ ? spreading_forgets_ + 1 : 1;
    forgets_spread_at_ = core_.now + kForgetSpreads;
    rules_.forget(name);
    keys_.observe_members();
}

// Resuming drops departed members from the view. Without this update of the roster, a rotation
// could end without them, and lock them out.
void KeyRotation::on_pause() {
    keys_.observe_members();
}

void KeyRotation::before_output() {
    for (const HeardKey& key : core_.out.keys) {
        on_key(key);
    }
}

void KeyRotation::tick() {
    keys_.tick();
    if (core_.first_list == FirstList::Arriving) {
        return;
    }
    const Duration elapsed = core_.now - std::exchange(last_tick_, core_.now);
    rules_.pass_time(keys_.keyring(), std::min(elapsed, kTickCountsMax));
    if (keys_.is_changing()) {
        return;
    }
    for (const auto& [requester, request] : std::exchange(waiting_, {})) {
        serve(requester, request);
    }
    const Keyring keyring = keys_.keyring();
    if (keyring.next) {
        keys_.observe_members();
    } else {
        keys_.observe_changes();
    }
    const bool may_save = roster_pace_.allows(core_.now);
    const bool is_settled =
        saved_roster_ && settled_revision_ == keys_.revision() && !(is_roster_due_ && may_save);
    if (keys_.is_changing() || !keys_.can_change() || is_settled) {
        return;
    }
    share(keyring);
    if (rules_.step(keyring) != keyring) {
        save(&RotationRules::step, std::nullopt, log_failure());
    } else if (rules_.is_informed()) {
        settled_revision_ = keys_.revision();
        is_roster_due_ =
            !may_save && !is_roster_urgent(saved_roster_, rules_, keyring, core_.config.name);
        if (is_roster_due_) {
            return;  // A change of the keyring doesn't wait: save() writes the roster first.
        }
        if (Roster roster = rules_.roster_to_save(keyring); saved_roster_ != roster) {
            save_roster(std::move(roster));
        }
    }
}

void KeyRotation::save_at_exit() {
    if (!is_roster_due_ || keys_.is_changing() || !keys_.can_change()) {
        return;
    }
    keys_.observe_members();
    Worker disk(1);
    disk.post([folder = *core_.config.keys, roster = rules_.roster_to_save(keys_.keyring()),
               log = core_.log] {
        if (const Status saved = write_roster(folder, roster); !saved) {
            log->error("the roster of key rotations isn't saved: {}", saved.error().text);
        }
    });
    disk.finish(kRosterExitTimeout);
}

void KeyRotation::save(Rule rule,
                       const std::optional<ClusterKey>& new_key,
                       const KeysInUse::Done& done) {
    saved_roster_.reset();
    keys_.change(
        [rule = std::move(rule), rules = rules_, new_key](const std::string& directory) -> Status {
            // Change nothing in a folder whose keys can't be loaded.
            const Result<UsableKeys> usable = load_usable_keys(directory);
            if (!usable) {
                return usable.error();
            }
            // Save the roster (the members for which a rotation waits) before the encryption keys:
            // after a restart, only the roster says which members still need the old key.
            const Keyring before = usable->keyring();
            const Status saved = rules.is_informed()
                                     ? write_roster(directory, rules.roster_to_save(before))
                                     : Status();
            return saved ? save_keyring(directory, before, rule(rules, before), new_key) : saved;
        },
        done);
}

void KeyRotation::save_roster(Roster roster) {
    if (rules_.dropped_count() > 0 && !std::exchange(is_roster_full_, true)) {
        core_.log->warn(
            "a key rotation would wait for only {} of the members that are no longer listed. "
            "Remove those that won't return with: memberctl forget",
            kRosterUnlistedMax);
    }
    saved_roster_ = roster;
    std::size_t bytes = 0;
    for (const auto& [name, entry] : roster) {
        bytes += name.size() + kRosterLineBytes;
    }
    keys_.save_roster(std::move(roster), [this, bytes, log = log_failure()](const Status& done) {
        if (!done) {
            saved_roster_.reset();
        } else if (roster_pace_.allows(core_.now)) {  // Urgent saves don't delay the next turn.
            roster_pace_.spend(core_.now, bytes);
        }
        log(done);
    });
}

void KeyRotation::share(const Keyring& keyring) {
    const std::vector<ClusterKey>& accepted = keys_.keys().accepted;
    const auto key = std::ranges::find_if(accepted, [&](const ClusterKey& each) {
        return keyring.next && each.id == keyring.next->id;
    });
    if (key == accepted.end()) {
        return;
    }
    SharedKey shared{key->secret_key, keyring.next->began_ms, rules_.missing(keyring),
                     keyring.next->trusted};
    shared.missing.resize(std::min(shared.missing.size(), std::size_t{kNewKeyNamesMax}));
    for (const std::string& name :
         draw_key_recipients(rules_.recipients(keyring), rules_.holder_count(keyring), random_)) {
        core_.engine.send_key(core_.now, name, shared, core_.out);
    }
}

// Logs a failure to save a key rotation's state, unless it is a repeat. The next tick retries.
KeysInUse::Done KeyRotation::log_failure() {
    return [this](const Status& done) {
        const std::string failure = done ? "" : done.error().text;
        if (failure != failure_ && !failure.empty()) {
            core_.log->error("this member can't save its part in key rotations: {}", failure);
        }
        failure_ = failure;
    };
}

}  // namespace memberd
