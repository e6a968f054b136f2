// One machine of the rotation model: its folder of keys, its member list, and the product's
// RotationRules. It calls them as KeyRotation does.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "membership/addons/keys/rotation/rotation_rules.hpp"

namespace memberd::rotation_model {

inline constexpr std::size_t kMachines = 3;
inline constexpr std::array<const char*, kMachines> kNames{"ash", "birch", "cedar"};
inline constexpr std::uint32_t kFirstKey = 1;
inline constexpr std::uint32_t kFirstLeakKey = 8;  // keys from here on are made by `--leaked`

enum class Power : std::uint8_t {
    Running,
    Frozen,
    Off
};

// The message new-key.
struct Offer {
    std::size_t from = 0;
    NextKey next;
};

// An entry of a member list. Nothing: the list doesn't have the member.
using Listing = std::optional<KeyHolder>;

struct Machine {
    explicit Machine(std::size_t own_index)
        : index(own_index),
          rules(kNames[own_index], std::nullopt) {}

    [[nodiscard]] KeyHolder metadata() const;
    [[nodiscard]] std::optional<Offer> offer_for(std::size_t other) const;

    void tick();
    void receive(const Offer& offer);
    // `trusted` has a bit for each machine, and is 0 without a leak. Changes nothing if the agent
    // refuses, or only shows the rotation that is under way.
    void rotate(std::uint32_t key, unsigned trusted);
    // Requires that the member list no longer has it. Changes nothing if the agent refuses.
    void forget(std::size_t other, bool was_listed);
    void pass_time(Duration elapsed);
    void power_off();

    std::size_t index;
    Power power = Power::Running;
    int clock_days = 0;
    Keyring keyring{kFirstKey, {kFirstKey}};
    std::array<Listing, kMachines> list;
    bool has_joined = false;
    RotationRules rules;

    // For the invariants only:
    unsigned retired_keys = 0;    // a bit for each key that it has stopped accepting
    bool has_ended_leak = false;  // it has accepted only the key of a `--leaked`

  private:
    [[nodiscard]] std::vector<KeyHolder> others() const;
    void observe();
    void save(Keyring changed);
};

// Equal values have equal fingerprints.
std::string fingerprint(const Machine& machine);
std::string fingerprint(const Listing& listing);
std::string fingerprint(const Offer& offer);

// Such as "ash uses 2, accepts 1 2, rotates to 2".
std::string describe(const Machine& machine);

}  // namespace memberd::rotation_model
