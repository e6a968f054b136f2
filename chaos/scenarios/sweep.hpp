// Turns a seed into one run of a sweep: a scenario, a size from 2 to 200, and settings that keep
// the run short. Faults of the detector hide at sizes and seeds that no chosen test has.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "chaos/scenarios/scenario.hpp"

namespace memberd::sim {

inline constexpr std::size_t kSweepSizeMax = 200;

struct SweptRun {
    std::string_view scenario;
    std::size_t n = 0;
    TimingProfile profile = TimingProfile::Lan;
    std::vector<std::string> settings;  // as for --set
};

// Every other seed gives nothing: it stands for a random plan (plan/generator.hpp). The others take
// the scenarios in turn.
std::optional<SweptRun> swept_run(std::uint64_t seed);

// The same for one scenario. Nothing if there is no such scenario.
std::optional<SweptRun> swept_run(std::uint64_t seed, std::string_view scenario);

}  // namespace memberd::sim
