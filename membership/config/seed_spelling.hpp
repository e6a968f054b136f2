// Reads seeds, for the agent, memberctl and join() of the C++ library. Pure functions.
//
// Python and Go split their seeds and add ports themselves, because their join() compares them with
// the seeds of a running agent. The agent that they start reads them here too.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "detector/base/result.hpp"

namespace memberd {

inline constexpr std::uint16_t kDefaultPort = 7747;

// A file that an earlier release has written may have a HOST:PORT whose host is no name. The agent
// must still start with it, and `memberctl join --forget` must still take it back.
enum class SeedSource : std::uint8_t {
    Typed,
    Saved
};

// Returns each seed as HOST:PORT. A text may list several, such as "ash, birch:7750, fd00::7".
// Blanks around a seed and empty places in a list don't count, but each text needs a seed. With the
// default port 0, each seed must have a port.
Result<std::vector<std::string>> read_seeds(const std::vector<std::string>& texts,
                                            std::uint16_t default_port = kDefaultPort,
                                            SeedSource source = SeedSource::Typed);

}  // namespace memberd
