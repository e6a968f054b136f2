#include "chaos/sim/history.hpp"

#include <algorithm>

#include <xxhash.h>

namespace memberd::sim {

std::uint64_t History::false_deaths() const {
    return static_cast<std::uint64_t>(
        std::ranges::count_if(deaths, [](const Death& death) { return death.is_false; }));
}

std::uint64_t History::false_deaths_at_healthy() const {
    return static_cast<std::uint64_t>(std::ranges::count_if(
        deaths, [](const Death& death) { return death.is_false && death.observer_is_healthy; }));
}

std::uint64_t History::deaths_of_slow_members() const {
    return static_cast<std::uint64_t>(
        std::ranges::count_if(deaths, [](const Death& death) { return death.is_of_slow_member; }));
}

void TraceHash::add(Bytes bytes) {
    add(XXH3_64bits(bytes.data(), bytes.size()));
}

}  // namespace memberd::sim
