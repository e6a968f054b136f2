#include "tests/support/sim/cluster_case.hpp"

#include <cerrno>  // program_invocation_short_name
#include <cstdio>

namespace memberd::sim {

using namespace std::chrono_literals;

ClusterOptions options_of(std::size_t n) {
    const auto* test = ::testing::UnitTest::GetInstance()->current_test_info();
    const auto wanted = GTEST_FLAG_GET(random_seed);
    ClusterOptions options;
    options.n = n;
    options.seed = wanted > 0 ? static_cast<std::uint64_t>(wanted) : 1;
    options.replay = std::string("build/dev/bin/") + program_invocation_short_name +
                     " --gtest_filter=" + test->test_suite_name() + "." + test->name() +
                     " --gtest_random_seed=" + std::to_string(options.seed);
    std::printf("seed %s; replay: %s\n", std::to_string(options.seed).c_str(),
                options.replay.c_str());
    return options;
}

Duration detection_limit(std::size_t n) {
    // With two members there is no third to ask, so a death needs 10 s of silence.
    return n <= 2 ? 20s : 8s;
}

bool sees_all(Cluster& cluster, Duration within) {
    return cluster.run_until([&] { return cluster.all_see_all(); }, within);
}

void expect_sound(const Cluster& cluster) {
    EXPECT_TRUE(cluster.violations().empty()) << cluster.explain();
    EXPECT_GT(cluster.fault_count(), 0U) << "this test has no fault";
    EXPECT_EQ(cluster.idle_faults(), "") << "these faults had no effect";
}

void expect_sound_without_faults(const Cluster& cluster) {
    EXPECT_TRUE(cluster.violations().empty()) << cluster.explain();
    EXPECT_EQ(cluster.fault_count(), 0U);
}

}  // namespace memberd::sim
