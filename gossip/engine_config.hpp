// What an engine is told: its settings, and what a member can change about itself.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "detector/timing.hpp"
#include "gossip/wire/endpoint.hpp"
#include "gossip/wire/profile.hpp"

namespace memberd {

struct EngineConfig {
    Timing timing = timing_of(TimingProfile::Lan);
    std::string cluster = "default";
    std::size_t flight_recorder_entries = 4096;  // if 0, `memberctl why` has nothing to show
    bool is_in_program = false;  // the member has no agent; only texts for people differ

    // What these texts call this member.
    [[nodiscard]] std::string self_text() const {
        return is_in_program ? "this program" : "this agent";
    }
};

// What a member can change about itself while it runs.
struct Attributes {
    std::string zone;
    std::uint32_t weight_milli = 1000;
    Health health = Health::Ready;
    std::vector<std::pair<std::string, std::string>> tags;  // sorted by key
    std::uint32_t key_id = 0;                               // as in a profile
    std::vector<std::uint32_t> accepted_keys = {};          // as in a profile
    std::string trouble = {};                               // as in a profile
    std::optional<Endpoint> endpoint = {};                  // empty: as before
    std::uint32_t set_weight_milli = 0;                     // as in a profile
    std::optional<std::vector<Order>> orders = {};          // as in a profile
    std::optional<bool> takes_keys = {};                    // as in a profile
    std::optional<KeyringReport> keyring = {};              // as in a profile
};

void set_attributes(Profile& profile, const Attributes& attributes);

}  // namespace memberd
