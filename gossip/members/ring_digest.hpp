// The digest of the ring: one number that is equal on two members if their rings are equal.
//
// The digest is a sum over the members, so a change costs one addition or subtraction, and an agent
// needn't build the ring. docs/reference/RING.md specifies every byte. The hash is not
// cryptographic, so equal digests prove nothing if a member is malicious.
#pragma once

#include <cstdint>
#include <string_view>

namespace memberd {

// Constants of the ring. Changing one would give keys other owners, so it needs a new version
// number. Rings of different versions have different digests.
constexpr std::uint32_t kRingVersion = 1;
constexpr std::uint32_t kRingPointsPerWeight = 160;  // vnodes of a member of weight 1

// Weights are whole thousandths, so that every language and processor computes the same ring.
constexpr std::uint32_t kRingWeightMilliOne = 1000;
constexpr std::uint32_t kRingWeightMilliMax = 100 * kRingWeightMilliOne;

// Seeds for XXH3, one for each purpose: "memberd" in ASCII and a number.
constexpr std::uint64_t kRingPointSeed = 0x6d656d6265726401ULL;
constexpr std::uint64_t kRingKeySeed = 0x6d656d6265726402ULL;
constexpr std::uint64_t kRingTermSeed = 0x6d656d6265726403ULL;
constexpr std::uint64_t kRingDigestSeed = 0x6d656d6265726404ULL;

// The part of one member in the sum: a hash of its name, address ("host:port"), zone and weight.
std::uint64_t ring_digest_term(std::string_view name,
                               std::string_view address,
                               std::uint32_t weight_milli,
                               std::string_view zone);

// The digest of a set of members, including those of weight 0, whatever the order of the changes.
class RingDigest {
  public:
    void add(std::uint64_t term) { sum_ += term; }

    void remove(std::uint64_t term) { sum_ -= term; }

    // O(1). The empty set has a digest too.
    [[nodiscard]] std::uint64_t value() const;

  private:
    std::uint64_t sum_ = 0;  // modulo 2^64
};

}  // namespace memberd
