// How often a test repeats its random trials.
#pragma once

#include <cstdint>

namespace memberd::tests {

// The program was built with a sanitizer, which makes it about four times as slow.
bool is_sanitized();

// `usual`, or with a sanitizer a quarter of it: the first rounds show its faults, and the release
// check runs all rounds in its part `dev`.
std::uint64_t rounds(std::uint64_t usual);

// The number in this variable of the environment, or else `usual`.
std::uint64_t number_from(const char* variable, std::uint64_t usual);

}  // namespace memberd::tests
