// The rotation rules of version 0.4.0. Members of that version share clusters with today's, and
// the model must find their known faults.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "membership/addons/keys/rotation/rotation_rules.hpp"

namespace memberd::rotation_model {

// All of it is lost in a restart.
struct OldRules {
    // What the member list and the clocks show.
    struct Situation {
        std::string self;
        std::vector<KeyHolder> others;
        std::string program;  // the name of the member that is no agent, if any
        std::int64_t now_ms = 0;
    };

    // Each returns the new keyring.
    [[nodiscard]] Keyring begin(Keyring keyring, NextKey next, const Situation& situation) const;
    [[nodiscard]] Keyring on_key(Keyring keyring,
                                 const std::string& sender,
                                 NextKey next,
                                 const Situation& situation) const;
    [[nodiscard]] Keyring step(Keyring keyring, const Situation& situation);

    [[nodiscard]] static bool sends_key(const Keyring& keyring, const KeyHolder& member);

    std::uint32_t next_id = 0;  // that the other two are about
    bool is_leak_timeout_over = false;
    std::set<std::string> had_others;  // members that were seen to accept several keys
};

}  // namespace memberd::rotation_model
