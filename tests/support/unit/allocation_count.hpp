// Counts how often this thread allocates memory with `new`. The unit tests replace the global
// operator for this.
#pragma once

#include <cstdint>

namespace memberd::tests {

// The number of allocations since the thread began.
std::uint64_t allocation_count();

}  // namespace memberd::tests
