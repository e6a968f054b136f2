// Chooses the members to which a holder of a rotation's new key sends it in one second (README.md,
// rule 3).
//
// The choice is random, so the number of holders multiplies each second. If all holders chose the
// same members, the key would reach only a few more each second, and a rotation after a leak would
// end before it has reached a large cluster.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "detector/base/random.hpp"

namespace memberd {

// At most eight members of `lacking`. `holder_count` members choose like this, the caller included.
std::vector<std::string> draw_key_recipients(const std::vector<std::string>& lacking,
                                             std::size_t holder_count,
                                             Random& random);

}  // namespace memberd
