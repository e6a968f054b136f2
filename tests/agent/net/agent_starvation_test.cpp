// Agents with too little CPU: one that gets a fiftieth of a core, and a machine with far more busy
// programs than cores.
#include <algorithm>
#include <iostream>
#include <thread>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/net/agent_process.hpp"
#include "tests/support/net/cpu_pressure.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

// Reads events often. A subscriber that waits too long would get a snapshot instead, and miss
// events.
void collect_for(std::chrono::seconds time, const std::vector<EventLog*>& logs) {
    const auto end = std::chrono::steady_clock::now() + time;
    while (std::chrono::steady_clock::now() < end) {
        for (EventLog* log : logs) {
            log->collect();
        }
        std::this_thread::sleep_for(200ms);
    }
}

// Takes 9 s.
TEST(AgentStarvation, AMemberWithAFiftiethOfACoreAccusesNobodyAndIsSoonBack) {
    TestCluster cluster(6);
    // This profile has shorter timeouts than that of the others, so a mistake would show sooner.
    cluster[3].more_arguments = {"--profile", "local"};
    ASSERT_TRUE(cluster.start_all());
    EventLog seed(cluster[0].runtime_dir());
    EventLog other(cluster[5].runtime_dir());

    CpuStarvation starvation(cluster[3].process().pid());
    std::cout << "starved by " << starvation.means() << '\n';
    RecordProperty("starved_by", starvation.means());
    collect_for(8s, {&seed, &other});

    // The agent really got too little CPU.
    EXPECT_GE(starvation.throttled_share(), 0.5);
    EXPECT_LE(starvation.victim_share(), 0.1);
    starvation.lift();
    // The others may have removed it, because it was silent. After a second removal it stays away
    // for a minute.
    EXPECT_TRUE(cluster.expect_all_alive(100s));
    EXPECT_TRUE(cluster.expect_equal_rings({0, 1, 2, 3, 4, 5}, 20s));
    EXPECT_EQ(seed.count(EventType::Dead), seed.count(EventType::Dead, "a3"));
    EXPECT_EQ(other.count(EventType::Dead), other.count(EventType::Dead, "a3"));
    EXPECT_EQ(seed.count(EventType::Suspect), seed.count(EventType::Suspect, "a3"));
    EXPECT_EQ(other.count(EventType::Suspect), other.count(EventType::Suspect, "a3"));
    const Document counters = cluster[3].ask("info")["counters"];
    EXPECT_EQ(counters["deaths"], 0) << counters;
    // The reason is either a slow loop or a pause.
    EXPECT_THAT(
        cluster[3].log(),
        HasSubstr("this agent may be at fault itself, so it accuses no member: this process"));
    std::cout << "it was declared dead " << seed.count(EventType::Dead) << " times and raised "
              << counters["suspicions"] << " suspicions\n";
}

// Runs alone: see tests/CMakeLists.txt.
// Takes 6 s, alone.
TEST(BusyMachine, EightBusyProcessesForEachCoreCauseNoDeath) {
    TestCluster cluster(6);
    ASSERT_TRUE(cluster.start_all());
    EventLog seed(cluster[0].runtime_dir());
    EventLog second(cluster[2].runtime_dir());
    EventLog last(cluster[5].runtime_dir());

    const std::size_t count = std::size_t{8} * std::max(1U, std::thread::hardware_concurrency());
    double loops_ran = 0;
    const auto began = std::chrono::steady_clock::now();
    {
        const BusyLoops loops(count);
        ASSERT_EQ(loops.processes().size(), count);
        collect_for(5s, {&seed, &second, &last});
        loops_ran = loops.cpu_seconds();
    }
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;

    // The other processes really ran, and each had to wait most of the time.
    EXPECT_GE(loops_ran, took.count() / 4);
    EXPECT_LE(loops_ran / static_cast<double>(count), took.count() / 4);
    for (EventLog* log : {&seed, &second, &last}) {
        EXPECT_EQ(log->count(EventType::Dead), 0);
        EXPECT_EQ(log->count(EventType::Ring), 0);
    }
    for (int agent = 0; agent < cluster.size(); ++agent) {
        EXPECT_EQ(cluster[agent].ask("info")["counters"]["deaths"], 0) << agent;
    }
    EXPECT_TRUE(cluster.expect_all_alive(10s));
    EXPECT_TRUE(cluster.expect_equal_rings({0, 1, 2, 3, 4, 5}, 10s));
    std::cout << count << " loops used " << loops_ran << " s of CPU in " << took.count()
              << " s; members suspected at the seed: " << seed.count(EventType::Suspect) << '\n';
}

}  // namespace
}  // namespace memberd::tests
