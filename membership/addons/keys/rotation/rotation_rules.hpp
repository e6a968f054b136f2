// The rules by which a member takes part in key rotations. README.md beside this file has the
// invariants, and numbers the rules. chaos/model/rotation checks this class.
//
// There is no coordinator: each member reads the metadata of the other members, and decides for
// itself. No clock, file or socket: functions return the keyring that the caller must save.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "detector/base/time.hpp"
#include "gossip/members/member.hpp"
#include "gossip/wire/endpoint.hpp"
#include "gossip/wire/keyring_report.hpp"
#include "membership/addons/keys/files/keyring.hpp"

namespace memberd {

// A rotation waits this long for absent members. One that returns later needs an invitation.
inline constexpr Duration kRotationGrace = std::chrono::hours(7 * 24);
// After a leak, a rotation waits only this long. A trusted member that lacks the new key then needs
// an invitation.
inline constexpr Duration kLeakTimeout = std::chrono::seconds(10);
// The roster keeps this many members that the member list no longer has. A starting member lists no
// other yet, so the roster may always be as long as the last run saved it.
inline constexpr std::size_t kRosterUnlistedMax = 1024;

// Another member in the member list, as its metadata says.
struct KeyHolder {
    std::string name;
    MemberState state = MemberState::Alive;
    Endpoint address;
    std::uint32_t key = 0;  // in use
    std::vector<std::uint32_t> accepted = {};
    std::optional<bool> takes_keys = {};       // as in Metadata
    std::optional<KeyringReport> report = {};  // nothing if it uses no keys
    bool is_ephemeral = false;

    [[nodiscard]] bool is_live() const {
        return state == MemberState::Alive || state == MemberState::Suspect;
    }

    [[nodiscard]] bool accepts(std::uint32_t id) const {
        return key == id || has_key_id(accepted, id);
    }
};

// The keyring report that a member announces before it has observed any peer.
KeyringReport first_keyring_report(const Keyring& keyring);

// One object for each run of a member.
class RotationRules {
  public:
    // `saved` is the roster of the last run, if there was one.
    RotationRules(std::string self, std::optional<Roster> saved)
        : self_(std::move(self)),
          is_informed_(saved.has_value()),
          roster_(std::move(saved).value_or(Roster())) {
        roster_.erase(self_);
        saved_count_ = roster_.size();
        for (const auto& [name, entry] : roster_) {
            if (!entry.takes_keys) {
                saved_read_only_.insert(name);
            }
        }
    }

    // Records the peers in the member list. `has_joined` is false while no seed has let this member
    // in. The functions below decide by the latest call.
    void observe(const Keyring& keyring, std::vector<KeyHolder> listed, bool has_joined);

    // The same between rotations, for the keyring of the last call, given only what has changed
    // since: `changed`, and those that are no longer listed, both sorted by name. Returns
    // false if step() and roster_to_save() give what they gave before.
    bool observe_changes(const Keyring& keyring,
                         std::vector<KeyHolder> changed,
                         const std::vector<std::string>& unlisted);

    // Whether this member is ephemeral, so that a copy of its key folder must not wait for it.
    // Returns true if that has changed.
    bool set_ephemeral(bool is_ephemeral) {
        return std::exchange(is_ephemeral_, is_ephemeral) != is_ephemeral;
    }

    // Adds `elapsed` to the time for which this member has followed the rotation.
    void pass_time(const Keyring& keyring, Duration elapsed);
    // `memberctl forget`. Requires that the member list no longer has that member.
    void forget(const std::string& name);

    // Each of the following returns the keyring to save.

    // Why a rotation can't begin: a sentence without a full stop. Empty if it can. After a leak,
    // `trusted` names the members that may have the new key. A plain rotation counts only
    // `lost_count` of the dead members against this side; see lost_members().
    [[nodiscard]] std::string refusal(const std::optional<std::vector<std::string>>& trusted,
                                      std::size_t lost_count = SIZE_MAX) const;
    // `memberctl keys rotate`. `next.began_ms` is the time of day.
    [[nodiscard]] Keyring begin(Keyring keyring, NextKey next) const;
    // Handles the message new-key.
    [[nodiscard]] Keyring on_key(Keyring keyring, const std::string& sender, NextKey next) const;
    // Call this once a second.
    [[nodiscard]] Keyring step(Keyring keyring) const;

    [[nodiscard]] KeyringReport report(const Keyring& keyring) const;
    // The members that need the new key, and may get it.
    [[nodiscard]] std::vector<std::string> recipients(const Keyring& keyring) const;
    // How many live members send the new key, this one included. Requires a rotation.
    [[nodiscard]] std::size_t holder_count(const Keyring& keyring) const;
    // The absent members for which the rotation waits, because they don't use the new key.
    [[nodiscard]] std::vector<std::string> missing(const Keyring& keyring) const;
    // The members that use the new key, but haven't yet reported that no peer needs the old one.
    [[nodiscard]] std::vector<std::string> unready(const Keyring& keyring) const;
    // The content of the file `roster`.
    [[nodiscard]] Roster roster_to_save(const Keyring& keyring) const;
    [[nodiscard]] const KeyHolder* find(const std::string& name) const;

    [[nodiscard]] const Roster& roster() const { return roster_; }

    // How many members the roster has dropped in this run because it was full.
    [[nodiscard]] std::size_t dropped_count() const { return dropped_count_; }

    // False while this member has neither joined nor loaded a saved roster. Its roster is then
    // empty from ignorance, so the member must not conclude that no peer needs the old key.
    [[nodiscard]] bool is_informed() const { return is_informed_; }

    // How long this member has followed the present rotation.
    struct Timers {
        std::uint32_t key = 0;  // of that rotation
        Duration in_this_run{};
        Duration in_all_runs{};
    };

    [[nodiscard]] const Timers& timers() const { return timers_; }

  private:
    [[nodiscard]] std::string lack_of_permanent_members() const;
    [[nodiscard]] bool concerns_others(const KeyHolder& member) const;
    bool update_entry(const Keyring& keyring, const KeyHolder& member);
    void update_roster(const Keyring& keyring);
    void prune_roster(const Keyring& keyring);
    [[nodiscard]] bool is_live(const std::string& name) const;
    [[nodiscard]] bool is_ready(const Keyring& keyring) const;
    [[nodiscard]] bool may_use(const NextKey& next) const;
    [[nodiscard]] bool may_end(const Keyring& keyring, const Timers& timers) const;
    [[nodiscard]] bool may_end_after_leak(const NextKey& next, const Timers& timers) const;

    std::string self_;
    bool is_informed_;
    bool is_ephemeral_ = false;
    Roster roster_;
    std::size_t saved_count_ = 0;  // the size of the last run's roster
    std::size_t dropped_count_ = 0;
    std::size_t unlisted_count_ = 0;      // in the roster, at most
    std::vector<KeyHolder> listed_;       // sorted by name
    std::vector<std::string> forgotten_;  // on this member, oldest first
    Timers timers_;
    // The members of the last run's roster that can't take keys. They may still run, so they stay
    // until this run has had the time to list them.
    std::set<std::string> saved_read_only_;
    Duration running_for_{};
};

}  // namespace memberd
