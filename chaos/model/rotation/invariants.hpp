// The invariants K1 to K3 of membership/addons/keys/rotation/README.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "chaos/model/rotation/cluster.hpp"
#include "chaos/model/rotation/search.hpp"

namespace memberd::rotation_model {

inline constexpr std::size_t kStranger = 2;

// A state of the search.
struct World {
    Cluster cluster{};
    Id late_key = 0;  // 4 times the message that is still on its way, plus its receiver
    // A bit for each machine:
    std::uint8_t excluded = 0;      // by `--leaked`, `forget`, or the end of the grace period
    std::uint8_t without_past = 0;  // reinstalled, so it began without a roster
    // How many have happened:
    std::uint8_t rotations = 0;
    std::uint8_t leaks = 0;
    std::uint8_t faults = 0;

    bool operator==(const World&) const = default;
};

// The first violated invariant, or an empty text. K1 and K3 are about the future, so this plays
// three endings: the machines that are down return, stay away, or are forgotten.
std::string check(Gossip& gossip, const Scenario& scenario, const World& world);

}  // namespace memberd::rotation_model
