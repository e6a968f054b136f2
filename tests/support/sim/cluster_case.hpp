// Shared by the tests of clusters: their sizes, their seeds, and the command that repeats a test.
#pragma once

#include <gtest/gtest.h>

#include "chaos/sim/cluster.hpp"

namespace memberd::sim {

// The base of tests that run with several sizes of the cluster.
class Sizes : public ::testing::TestWithParam<std::size_t> {};

// The options for n members. Prints the seed and the command that repeats the test. The seed is 1,
// or that of --gtest_random_seed.
ClusterOptions options_of(std::size_t n);

// How long it may take until all members show a crashed one as dead. Generous, because only the
// result matters here.
Duration detection_limit(std::size_t n);

// How long it may take after a partition until all members show each other as alive.
inline constexpr Duration kHealLimit = std::chrono::seconds(5);

// Runs until all running members show each other as alive. Returns false if that takes longer than
// `within`.
bool sees_all(Cluster& cluster, Duration within);

// Checks that no invariant broke, that the test had a fault, and that every fault had an effect.
void expect_sound(const Cluster& cluster);

// The same for tests without faults.
void expect_sound_without_faults(const Cluster& cluster);

}  // namespace memberd::sim
