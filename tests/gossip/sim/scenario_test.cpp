// Runs every scenario once, with few members and for a short time.
#include "chaos/scenarios/scenario.hpp"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "chaos/scenarios/sweep.hpp"

namespace memberd::sim {
namespace {

// The settings that make a scenario short.
struct Quick {
    std::string_view name;
    std::size_t n = 0;
    std::vector<std::string_view> settings;
};

std::vector<Quick> quick_runs() {
    return {
        {"broken-switch", 20, {"rack=2", "duration_s=50"}},
        {"bursts", 16, {"duration_s=60"}},
        {"busy-partition", 48, {"small=3", "message_ms=8"}},
        {"churn", 8, {"duration_s=900"}},
        {"crash", 16, {}},
        {"crash", 16, {"power=1", "share=0.33"}},
        {"cut-off", 40, {"side=3"}},
        {"cut-off", 20, {"side=4"}},
        {"cut-off", 40, {"side=3", "fault=1", "loss=0.1"}},
        {"cut-off", 100, {"side=3", "fault=2"}},
        {"delay", 12, {"duration_s=30", "transport=datagram"}},
        {"handover", 12, {"copies=2"}},
        {"link-matrix", 7, {"duration_s=50"}},
        {"link-matrix", 7, {"duration_s=50", "one_way=1"}},
        {"link-matrix", 7, {"duration_s=50", "one_way=2"}},
        {"link-matrix", 9, {"duration_s=150", "jitter_ms=300"}},  // endless load
        {"loss-phase", 16, {"on_s=60"}},
        {"loss-phase", 16, {"on_s=60", "transport=datagram"}},
        {"orders", 12, {}},
        {"partition-bridge", 10, {"duration_s=60"}},
        {"partition-half", 16, {"duration_s=20"}},
        // Cuts that end while the halves are still declaring each other dead.
        {"partition-half", 50, {"duration_s=3"}},
        {"partition-half", 50, {"duration_s=3.2", "loss=0.01"}},
        {"partition-half", 50, {"duration_s=4"}},
        {"partition-half", 50, {"duration_s=5"}},
        {"partition-ring", 15, {"duration_s=60"}},
        {"pauses", 16, {"repeats=4"}},
        {"rapid-flipflop", 16, {"victims=2", "cycles=2"}},
        {"rapid-loss80", 16, {"duration_s=60"}},
        {"restart", 16, {}},
        {"services", 16, {"duration_s=5", "each=2"}},
        {"sites", 9, {}},
        {"steady", 16, {"duration_s=20"}},
        {"throttled", 5, {}},
        {"erratic", 8, {"repeats=4"}},
    };
}

Report run(const Quick& quick) {
    const Scenario* const scenario = find_scenario(quick.name);
    EXPECT_NE(scenario, nullptr) << quick.name;
    ScenarioOptions options(*scenario);
    options.cluster.n = quick.n;
    for (const std::string_view setting : quick.settings) {
        const Status status = options.set(setting);
        EXPECT_TRUE(status) << status.error().text;
    }
    return run_scenario(options);
}

std::string test_name(const ::testing::TestParamInfo<Quick>& info) {
    std::string name = std::to_string(info.index) + "_" + std::string(info.param.name);
    for (char& letter : name) {
        letter = letter == '-' ? '_' : letter;
    }
    return name;
}

class QuickScenario : public ::testing::TestWithParam<Quick> {};

INSTANTIATE_TEST_SUITE_P(Each, QuickScenario, ::testing::ValuesIn(quick_runs()), test_name);

// Takes 12 s.
TEST_P(QuickScenario, Passes) {
    const Report report = run(GetParam());
    std::string text;
    for (const std::string& failure : report.failures) {
        text += failure + "\n";
    }
    EXPECT_TRUE(report.passed()) << text << report.explanation;
}

TEST(Scenarios, AreAllInTheListOfQuickRuns) {
    const auto runs = quick_runs();
    for (const Scenario& scenario : scenarios()) {
        EXPECT_TRUE(std::ranges::any_of(runs, [&](const Quick& quick) {
            return quick.name == scenario.name;
        })) << scenario.name;
    }
}

TEST(Scenarios, AreAllSweptAtSmallAndLargeSizesWithValidSettings) {
    for (const Scenario& scenario : scenarios()) {
        std::size_t least = kSweepSizeMax;
        std::size_t most = 0;
        for (std::uint64_t seed = 0; seed < 500; ++seed) {
            const auto swept = swept_run(seed, scenario.name);
            ASSERT_TRUE(swept) << scenario.name;
            least = std::min(least, swept->n);
            most = std::max(most, swept->n);
            ScenarioOptions options(scenario);
            for (const std::string& setting : swept->settings) {
                ASSERT_TRUE(options.set(setting)) << scenario.name << ' ' << setting;
            }
        }
        EXPECT_LE(least, 12U) << scenario.name;
        EXPECT_GT(most, scenario.name == "orders" ? 50U : 128U) << scenario.name;
    }
}

TEST(Scenarios, AreSweptWithTwoToFourMembersAndBothProfiles) {
    std::set<std::pair<std::size_t, TimingProfile>> kinds;
    for (std::uint64_t seed = 0; seed < 500; ++seed) {
        if (const auto swept = swept_run(seed); swept && swept->n <= 4) {
            kinds.emplace(swept->n, swept->profile);
        }
    }
    EXPECT_EQ(kinds.size(), 6U);
}

TEST(ScenarioSettings, ThatAreUnknownOrWrongAreRefused) {
    ScenarioOptions options(*find_scenario("steady"));
    for (const std::string_view setting :
         {"pause_s=1", "duration_s", "duration_s=", "duration_s=-1", "duration_s=1e7",
          "duration_s=1x", "loss=1.5", "checks=maybe", "transport=udp", "duration_s=nan"}) {
        const Status status = options.set(setting);
        ASSERT_FALSE(status) << setting;
        EXPECT_FALSE(status.error().text.empty());
    }
    EXPECT_TRUE(options.set("duration_s=1.5"));
}

}  // namespace
}  // namespace memberd::sim
