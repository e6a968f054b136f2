// The short spellings of seeds that operators may use: "ash" and "ash,birch:7750". Pure functions.
//
// The libraries' join() has a rule of its own, because its default port is that of `listen`.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace memberd {

inline constexpr std::uint16_t kDefaultPort = 7747;

// Splits each text at its commas, and drops the blanks beside them. An empty seed stays.
std::vector<std::string> split_seeds(const std::vector<std::string>& texts);

// Splits the texts, and gives each bare host the default port. A malformed seed stays as it is, for
// the caller to refuse: such as a mere number, an empty seed, or IPv6 without brackets.
std::vector<std::string> expand_seeds(const std::vector<std::string>& texts);

}  // namespace memberd
