// One or more messages of every type. tests/gossip/data/wire_vectors.txt has their bytes.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/wire/messages.hpp"
#include "gossip/wire/profile.hpp"

namespace memberd::tests {

struct Sample {
    std::string name;
    std::vector<std::uint8_t> bytes;
};

// The sender of all sample messages.
Envelope sample_envelope();
// The profile of a member in the samples.
Profile sample_profile(std::string_view name = "node-00007");

std::vector<Sample> message_samples();
std::vector<Sample> profile_samples();

std::string to_hex(const std::vector<std::uint8_t>& bytes);

}  // namespace memberd::tests
