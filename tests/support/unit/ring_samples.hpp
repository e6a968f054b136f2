// Members and keys for the tests of the ring.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "detector/base/random.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {

// Members with the names "m-0000", "m-0001" and so on, of equal weight, spread over `zones` zones
// (0 means no zones).
std::vector<RingMember> equal_members(std::size_t count, std::size_t zones);

// Up to `count_max` members with random names, weights and zones. Some have weight 0, some have no
// zone.
std::vector<RingMember> random_members(Random& random, std::size_t count_max);

// The hashes of the keys "key-0", "key-1" and so on.
std::vector<std::uint64_t> fixed_key_hashes(std::size_t count);

// The name of the owner, or an empty text if there is none.
std::string owner_name(const Ring& ring, std::uint64_t key_hash);

std::vector<std::string> preference_names(const Ring& ring,
                                          std::uint64_t key_hash,
                                          std::size_t replicas);

}  // namespace memberd
