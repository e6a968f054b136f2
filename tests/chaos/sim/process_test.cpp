// Equal seeds give equal runs. Then faults of single processes: pauses, blocks and a slow CPU.
#include <array>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

std::uint64_t eventful_run(std::uint64_t seed, TransportKind transport) {
    ClusterOptions options;
    options.n = 12;
    options.seed = seed;
    options.transport = transport;
    options.start = StartMode::AllAtOnce;
    CheckedCluster cluster(options);
    cluster.run_for(5s);
    cluster.lose(0.05);
    cluster.pause_for(3, 8s);
    cluster.run_for(5s);
    cluster.kill(4);
    cluster.cut(5, 6);
    cluster.run_for(20s);
    cluster.heal();
    cluster.restart(4, DataDirectory::Kept, Address::New);
    cluster.set_tag(2, "a", "b");
    cluster.run_for(20s);
    return cluster.world().trace_hash();
}

// Takes 1 s.
TEST(World, EqualSeedsGiveEqualRuns) {
    for (const TransportKind transport : {TransportKind::Datagram, TransportKind::Stream}) {
        const std::uint64_t first = eventful_run(5, transport);
        EXPECT_EQ(first, eventful_run(5, transport));
        EXPECT_NE(first, eventful_run(6, transport));
    }
}

TEST(World, APausedProcessSendsNothingAndReadsItsMessagesLater) {
    CheckedCluster cluster(options_of(5));
    cluster.run_for(10s);
    cluster.pause(1);
    const EngineCounters before = cluster.engine(1).counters();
    cluster.run_for(2s);
    EXPECT_EQ(cluster.engine(1).counters().sent, before.sent);
    EXPECT_EQ(cluster.engine(1).counters().received, before.received);

    cluster.resume(1);

    EXPECT_GT(cluster.engine(1).counters().received, before.received);
}

TEST(World, ScheduledActionsHappenAtTheirTime) {
    CheckedCluster cluster(options_of(2), TestFaults::None);
    std::vector<Instant> seen;
    for (const auto when : {3s, 1s, 2s}) {
        cluster.world().at(kBeginning + when, [&] { seen.push_back(cluster.now()); });
    }

    cluster.run_for(10s);

    EXPECT_EQ(seen, (std::vector<Instant>{kBeginning + 1s, kBeginning + 2s, kBeginning + 3s}));
    EXPECT_EQ(cluster.now(), kBeginning + 10s);
}

TEST(LocalClock, RunsFastOrSlowAndFindsTheTimeOfADeadline) {
    for (const std::int32_t drift : {-500, -1, 0, 1, 500}) {
        const LocalClock clock(drift);
        const Instant later = kBeginning + 10'000s;
        EXPECT_EQ(clock.local(later) - later, 10'000'000us * drift / 1000);
        for (const Duration wait : {Duration(1), Duration(12'345'678'901), Duration(1h)}) {
            const Instant deadline = kBeginning + wait;
            const Instant global = clock.global(deadline);
            EXPECT_GE(clock.local(global), deadline);
            EXPECT_LT(clock.local(global - 1us), deadline);
        }
    }
}

// A fault without effect is reported, so that no test passes because nothing happened.
TEST(IdleFaults, AreReported) {
    CheckedCluster cluster(options_of(3), TestFaults::MayBeIdle);
    cluster.run_for(5s);
    cluster.cut(1, 2);
    cluster.heal();
    cluster.pause(0);
    cluster.resume(0);
    EXPECT_EQ(cluster.idle_faults(),
              "cut from m0001 to m0002, cut from m0002 to m0001, pause of m0000");
    cluster.cut(1, 2);
    cluster.run_for(5s);
    EXPECT_EQ(cluster.idle_faults(), "pause of m0000");
}

// --- The CPU ---

TEST(SlowProcess, NeedsTheTimeOfTenMessagesForAHandshake) {
    CheckedCluster cluster(options_of(2));
    cluster.slow(1, {20ms, {}, {}, {}});

    cluster.run_for(5s);

    EXPECT_GE(cluster.world().faults(1).longest_wait, 220ms);
}

constexpr Instant kStart{1000s};

TEST(Cpu, WithoutAQuotaWorkTakesItsOwnTime) {
    EXPECT_EQ(done_at({5ms, 0ms, {}, {}}, kStart, 5ms), kStart + 5ms);
}

TEST(Cpu, WithAQuotaWorkContinuesInTheNextPeriod) {
    const CpuLimits limits{{}, {}, 20ms, 100ms};

    EXPECT_EQ(done_at(limits, kStart, 20ms), kStart + 20ms);
    EXPECT_EQ(done_at(limits, kStart, 21ms), kStart + 101ms);
    EXPECT_EQ(done_at(limits, kStart + 10ms, 30ms), kStart + 120ms);
    EXPECT_EQ(done_at(limits, kStart + 10ms, 31ms), kStart + 201ms);
    EXPECT_EQ(done_at(limits, kStart + 50ms, 0ms), kStart + 100ms);
}

TEST(SlowMember, ThatIsDeclaredDeadCountsApartFromFalseDeaths) {
    CheckedCluster cluster(options_of(5));
    cluster.run_for(10s);

    cluster.slow(1, {50us, {}, 1ms, 20s});

    EXPECT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, 40s)) << cluster.explain();
    EXPECT_GE(cluster.history().deaths_of_slow_members(), 4U);
    EXPECT_EQ(cluster.history().false_deaths_at_healthy(), 0U);
}

// --- Blocks ---

TEST(Block, OfSendingStillReceives) {
    CheckedCluster cluster(options_of(5));
    cluster.run_for(10s);
    cluster.block(1, Blocking::Sends);
    const std::uint64_t received = cluster.engine(1).counters().received;

    EXPECT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, 10s)) << cluster.explain();
    EXPECT_GT(cluster.engine(1).counters().received, received);
    EXPECT_EQ(cluster.history().false_deaths(), 0U) << cluster.explain();
    EXPECT_EQ(cluster.deaths_except(std::array<Member, 1>{1}), 0U) << cluster.explain();

    cluster.unblock(1);

    EXPECT_TRUE(sees_all(cluster, 10s)) << cluster.explain();
}

TEST(Block, OfReceivingStillSends) {
    CheckedCluster cluster(options_of(5));
    cluster.run_for(10s);
    cluster.block(1, Blocking::Receives);
    const std::uint64_t received = cluster.engine(1).counters().received;

    EXPECT_TRUE(cluster.expect_everywhere(1, MemberState::Dead, 10s)) << cluster.explain();
    EXPECT_EQ(cluster.engine(1).counters().received, received);
    EXPECT_EQ(cluster.history().false_deaths_at_healthy(), 0U) << cluster.explain();

    cluster.unblock(1);

    EXPECT_GT(cluster.engine(1).counters().received, received);
    EXPECT_TRUE(sees_all(cluster, 10s)) << cluster.explain();
}

// --- Slow CPUs ---

TEST(SlowCpu, DelaysMessagesAndTimersAndRemovesNobodyElse) {
    CheckedCluster cluster(options_of(10));
    cluster.run_for(15s);
    cluster.slow(1, {150ms, 20ms, {}, {}});
    EXPECT_FALSE(cluster.world().is_healthy(1));
    cluster.set_tag(0, "role", "web");  // Several peers forward it at once, so messages queue.
    cluster.run_for(60s);

    EXPECT_GT(cluster.world().faults(1).longest_wait, 200ms) << "no message had to wait";
    EXPECT_GT(cluster.world().faults(1).longest_turn_delay, 100ms) << "no timer was late";
    EXPECT_EQ(cluster.history().false_deaths(), 0U) << cluster.explain();

    cluster.end_slowness(1);

    // It was removed twice, so it waits a minute before it returns.
    EXPECT_TRUE(sees_all(cluster, 75s)) << cluster.explain();
    EXPECT_TRUE(cluster.world().is_healthy(1));
}

TEST(SlowCpu, WithASmallQuotaCausesNoDeath) {
    CheckedCluster cluster(options_of(10));
    cluster.run_for(15s);
    cluster.slow(1, {1ms, 1ms, 2ms, 100ms});
    cluster.run_for(60s);

    EXPECT_GT(cluster.world().faults(1).longest_wait, 50ms);
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
    EXPECT_TRUE(cluster.everywhere(1, MemberState::Alive)) << cluster.explain();
}

TEST(SlowCpu, ThatStopsForSecondsNoticesItsPauses) {
    CheckedCluster cluster(options_of(10));
    cluster.run_for(15s);
    cluster.slow(1, {{}, {}, 100ms, 5s});
    cluster.run_for(60s);

    EXPECT_GT(cluster.world().faults(1).pauses_noticed, 5U);
    EXPECT_EQ(cluster.history().false_deaths(), 0U) << cluster.explain();
    EXPECT_EQ(cluster.deaths_except(std::array<Member, 1>{1}), 0U) << cluster.explain();

    cluster.end_slowness(1);

    // It was removed again and again, so it stays away for up to 10 min.
    EXPECT_TRUE(sees_all(cluster, 11min)) << cluster.explain();
}

TEST(SlowCpu, CanAlsoBePausedBlockedAndKilled) {
    CheckedCluster cluster(options_of(5));
    cluster.run_for(10s);
    cluster.slow(1, {5ms, 1ms, {}, {}});
    cluster.run_for(1s);
    cluster.block(1);
    cluster.run_for(1s);
    cluster.unblock(1);
    cluster.pause_for(1, 1s);
    cluster.run_for(2s);
    cluster.slow(2, {50ms, 1ms, {}, {}});
    cluster.run_for(1s);
    cluster.kill(2);
    cluster.run_for(800ms);
    cluster.restart(2);
    cluster.end_slowness(1);

    EXPECT_TRUE(sees_all(cluster, 10s)) << cluster.explain();
    EXPECT_TRUE(cluster.deaths().empty()) << cluster.explain();
}

}  // namespace
}  // namespace memberd::sim
