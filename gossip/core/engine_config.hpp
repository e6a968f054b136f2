// The settings of an engine, and the attributes that a member can change while it runs.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "detector/timing.hpp"
#include "gossip/wire/endpoint.hpp"
#include "gossip/wire/metadata.hpp"

namespace memberd {

struct EngineConfig {
    Timing timing = timing_of(TimingProfile::Lan);
    std::string cluster = "default";
    std::size_t flight_recorder_entries = 4096;  // if 0, `memberctl why` has nothing to show
    bool is_in_program = false;  // an embedded member; only texts for the operator differ

    // How texts for the operator refer to this member.
    [[nodiscard]] std::string self_text() const {
        return is_in_program ? "this program" : "this agent";
    }
};

// How far the start of a member has come. The engine's caller knows the seeds, so it decides this.
enum class StartPhase : std::uint8_t {
    AwaitsSeeds,  // a seed or a peer of the last run may still answer
    MetSeeds,     // the member no longer waits for a seed, but may still lack the member list
    Over,         // the member tells its peers that it knows the cluster
};

// How much of the member list a starting member has.
struct ListProgress {
    std::uint64_t records = 0;  // how many new members and service lists syncs have brought
    bool has_list = false;      // it has some peer's whole list, but that peer may be starting too
    bool is_whole = false;      // it has the list of the whole cluster
    bool has_pages = false;     // The list takes several messages.
    bool lacks_pages = false;   // A page has announced more records, which may still be missing.
    bool is_partial = false;    // It lacks pages, or has met peers whose list it may lack.
};

// The part of its Metadata that a member can change while it runs. Metadata explains the fields.
struct Attributes {
    std::string zone;
    std::uint32_t weight_milli = 1000;
    Health health = Health::Ready;
    std::vector<std::pair<std::string, std::string>> tags;  // sorted by key
    std::uint32_t key_id = 0;
    std::vector<std::uint32_t> accepted_keys = {};
    std::string trouble = {};
    std::optional<Endpoint> endpoint = {};  // empty: the address stays the same
    std::uint32_t set_weight_milli = 0;
    std::vector<Cordon> cordons = {};
    std::optional<bool> takes_keys = {};
    std::optional<KeyringReport> keyring = {};
};

void set_attributes(Metadata& metadata, const Attributes& attributes);

}  // namespace memberd
