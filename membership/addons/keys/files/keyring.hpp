// What a member keeps in its folder of keys for key rotations, without the secrets.
// membership/addons/keys/rotation/README.md has the rules that use it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "membership/addons/keys/files/next_key.hpp"

namespace memberd {

inline bool has_key_id(const std::vector<std::uint32_t>& ids, std::uint32_t id) {
    return std::ranges::find(ids, id) != ids.end();
}

// The file `retired`.
struct Retirements {
    std::uint32_t ended = 0;               // the key of the last rotation that has ended here
    std::vector<std::uint32_t> keys = {};  // never accepted again; oldest first

    bool operator==(const Retirements&) const = default;
};

struct Keyring {
    std::uint32_t in_use = 0;
    std::vector<std::uint32_t> accepted = {};  // sorted; includes `in_use`
    std::optional<NextKey> next = {};
    Retirements retired = {};

    bool operator==(const Keyring&) const = default;

    [[nodiscard]] bool accepts(std::uint32_t id) const { return has_key_id(accepted, id); }

    [[nodiscard]] bool has_leaked() const { return next && !next->trusted.empty(); }

    // The keys that an invitation gives to a new machine, the one to use first. During a rotation
    // they include the new key, because the rotation may end before that machine has joined.
    [[nodiscard]] std::vector<std::uint32_t> keys_for_invitation() const {
        if (!next || !accepts(next->id)) {
            std::vector<std::uint32_t> all = accepted;
            std::iter_swap(all.begin(), std::ranges::find(all, in_use));
            return all;
        }
        return has_leaked() || in_use == next->id ? std::vector{next->id}
                                                  : std::vector{in_use, next->id};
    }
};

// What another member last announced about its keys.
struct RosterEntry {
    std::uint32_t key = 0;  // in use; 0 if the member is known only by name
    std::vector<std::uint32_t> accepted = {};
    bool takes_keys = true;
    bool is_ready = false;  // as far as that member knows, no member needs another key than `key`
    bool is_ephemeral = false;  // The entry is never saved, and ends when the member is gone.

    bool operator==(const RosterEntry&) const = default;
};

// The file `roster`: the other members that have one of this member's keys, by name. Unlike the
// member list, it outlasts a restart, and keeps a member however long it has been away.
using Roster = std::map<std::string, RosterEntry>;

}  // namespace memberd
