// Measures the speed of the ring and its balance. For ring_even_shares and ring_join the counters
// are the result, not the times.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <numeric>
#include <string>
#include <vector>

#include <benchmark/benchmark.h>

#include "detector/base/random.hpp"
#include "membership/ring/change.hpp"
#include "membership/ring/evenness.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {
namespace {

std::vector<RingMember> members_named(const std::string& prefix,
                                      std::size_t count,
                                      std::size_t zones) {
    std::vector<RingMember> members;
    for (std::size_t i = 0; i < count; ++i) {
        const std::string digits = std::to_string(i);
        members.push_back({prefix + digits, "192.0.2.1:" + std::to_string(10000 + i),
                           kRingWeightMilliOne,
                           zones == 0 ? "" : "zone-" + std::to_string(i % zones)});
    }
    return members;
}

std::vector<std::uint64_t> random_hashes(std::size_t count) {
    Random random(1);
    std::vector<std::uint64_t> hashes(count);
    for (auto& hash : hashes) {
        hash = random.next();
    }
    return hashes;
}

void ring_owner(benchmark::State& state) {
    const Ring ring =
        Ring::build(members_named("member-", static_cast<std::size_t>(state.range(0)), 0));
    const auto hashes = random_hashes(1 << 16);
    std::size_t next = 0;
    for ([[maybe_unused]] auto _ : state) {
        benchmark::DoNotOptimize(ring.owner(hashes[next++ & 0xffff]));
    }
}

// Each hash depends on the last owner, so this measures how long one lookup takes.
void ring_owner_latency(benchmark::State& state) {
    const Ring ring =
        Ring::build(members_named("member-", static_cast<std::size_t>(state.range(0)), 0));
    std::uint64_t hash = 1;
    for ([[maybe_unused]] auto _ : state) {
        hash = mix64(hash + ring.owner(hash)->weight_milli);
        benchmark::DoNotOptimize(hash);
    }
}

void ring_key_hash_and_owner(benchmark::State& state) {
    const Ring ring =
        Ring::build(members_named("member-", static_cast<std::size_t>(state.range(0)), 0));
    std::vector<std::string> keys;
    for (const auto hash : random_hashes(1 << 12)) {
        keys.push_back("user:" + std::to_string(hash));
    }
    std::size_t next = 0;
    for ([[maybe_unused]] auto _ : state) {
        benchmark::DoNotOptimize(ring.owner(ring_key_hash(keys[next++ & 0xfff])));
    }
}

void ring_preference_of_3(benchmark::State& state) {
    const Ring ring =
        Ring::build(members_named("member-", static_cast<std::size_t>(state.range(0)), 3));
    const auto hashes = random_hashes(1 << 16);
    std::size_t next = 0;
    for ([[maybe_unused]] auto _ : state) {
        benchmark::DoNotOptimize(ring.preference(hashes[next++ & 0xffff], 3));
    }
}

void ring_pick_at_125_percent(benchmark::State& state) {
    const Ring ring =
        Ring::build(members_named("member-", static_cast<std::size_t>(state.range(0)), 0));
    const auto hashes = random_hashes(1 << 16);
    std::vector<std::uint64_t> loads(ring.members().size(), 0);
    std::uint64_t total = 0;
    std::size_t next = 0;
    for ([[maybe_unused]] auto _ : state) {
        const RingMember* picked = ring.pick(
            hashes[next++ & 0xffff], {[&](std::size_t i) { return loads[i]; }, total}, 1.25);
        ++loads[static_cast<std::size_t>(picked - ring.members().data())];
        ++total;
    }
}

void ring_build(benchmark::State& state) {
    const auto members = members_named("member-", static_cast<std::size_t>(state.range(0)), 3);
    for ([[maybe_unused]] auto _ : state) {
        benchmark::DoNotOptimize(Ring::build(members));
    }
}

void ring_with_one_more(benchmark::State& state) {
    const Ring ring =
        Ring::build(members_named("member-", static_cast<std::size_t>(state.range(0)), 3));
    const RingMember member{"newcomer", "192.0.2.9:7747", kRingWeightMilliOne, "zone-1"};
    for ([[maybe_unused]] auto _ : state) {
        benchmark::DoNotOptimize(ring.with(member));
    }
}

void ring_without_one(benchmark::State& state) {
    const Ring ring =
        Ring::build(members_named("member-", static_cast<std::size_t>(state.range(0)), 3));
    for ([[maybe_unused]] auto _ : state) {
        benchmark::DoNotOptimize(ring.without("member-5"));
    }
}

void ring_moved_ranges(benchmark::State& state) {
    const Ring before =
        Ring::build(members_named("member-", static_cast<std::size_t>(state.range(0)), 3));
    const Ring after = before.without("member-5");
    for ([[maybe_unused]] auto _ : state) {
        benchmark::DoNotOptimize(moved_ranges(before, after));
    }
}

// A change of one member, as the engine computes it: two terms and the digest.
void ring_digest_change(benchmark::State& state) {
    RingDigest digest;
    for ([[maybe_unused]] auto _ : state) {
        digest.add(ring_digest_term("member-17", "192.0.2.17:7747", kRingWeightMilliOne, "zone-1"));
        digest.remove(
            ring_digest_term("member-18", "192.0.2.18:7747", kRingWeightMilliOne, "zone-1"));
        benchmark::DoNotOptimize(digest.value());
    }
}

// Members of weight 1 even out their shares. Then one dies, and after that a new one comes. The
// counters are the fullest and emptiest member in relation to the fair share, and the percentage of
// keys that move to even out shares. Mean of several clusters with different names.
void ring_even_shares(benchmark::State& state) {
    const auto count = static_cast<std::size_t>(state.range(0));
    const int clusters = count >= 1000 ? 5 : 20;
    const auto add = [&](const char* name, double value) {
        state.counters[name] += value / clusters;
    };
    const auto emptiest = [](const Ring& ring) {
        const std::vector<double> shares = ring.shares();
        return *std::ranges::min_element(shares) * static_cast<double>(shares.size());
    };
    for ([[maybe_unused]] auto _ : state) {
        for (int cluster = 0; cluster < clusters; ++cluster) {
            const std::string prefix = std::to_string(cluster) + "-member-";
            const Ring random = Ring::build(members_named(prefix, count, 0));
            const Ring even = evened(random);
            const Ring after_death = even.without(prefix + "1");
            const Ring with_another = after_death.with({prefix + "new", "192.0.2.1:1"});
            add("fullest_before", random.balance());
            add("emptiest_before", emptiest(random));
            add("fullest", even.balance());
            add("emptiest", emptiest(even));
            add("moved", 100 * plan_change(random, even).moved_share);
            add("fullest_after_death", after_death.balance());
            add("emptiest_after_death", emptiest(after_death));
            add("moved_after_join",
                100 * plan_change(with_another, evened(with_another)).moved_share);
        }
    }
}

// How much a joining member moves, divided by its fair share, for 1,000 newcomers with different
// names. Arguments: the number of members with weight 1, and the newcomer's weight in thousandths.
void ring_join(benchmark::State& state) {
    const Ring ring =
        Ring::build(members_named("member-", static_cast<std::size_t>(state.range(0)), 0));
    const double weight = static_cast<double>(state.range(1)) / kRingWeightMilliOne;
    auto newcomers = members_named("newcomer-", 1000, 0);
    std::vector<double> moved;
    for ([[maybe_unused]] auto _ : state) {
        moved.clear();
        for (auto& newcomer : newcomers) {
            newcomer.weight_milli = static_cast<std::uint32_t>(state.range(1));
            double share = 0;
            for (const auto& range : moved_ranges(ring, ring.with(newcomer))) {
                share += range.share();
            }
            moved.push_back(share * (static_cast<double>(state.range(0)) + weight) / weight);
        }
    }
    std::ranges::sort(moved);
    const auto within = std::ranges::upper_bound(moved, 1.15) - moved.begin();
    state.counters["mean"] =
        std::accumulate(moved.begin(), moved.end(), 0.0) / static_cast<double>(moved.size());
    state.counters["p95"] = moved[moved.size() * 95 / 100];
    state.counters["worst"] = moved.back();
    state.counters["within_1.15"] = static_cast<double>(within) / static_cast<double>(moved.size());
}

BENCHMARK(ring_owner)->Arg(10)->Arg(100)->Arg(1000)->Arg(10000);
BENCHMARK(ring_owner_latency)->Arg(1000);
BENCHMARK(ring_key_hash_and_owner)->Arg(1000);
BENCHMARK(ring_preference_of_3)->Arg(10)->Arg(1000)->Arg(10000);
BENCHMARK(ring_pick_at_125_percent)->Arg(1000);
BENCHMARK(ring_build)->Arg(1000)->Arg(10000)->Unit(benchmark::kMicrosecond);
BENCHMARK(ring_with_one_more)->Arg(100)->Arg(1000)->Arg(10000)->Unit(benchmark::kMicrosecond);
BENCHMARK(ring_without_one)->Arg(1000)->Arg(10000)->Unit(benchmark::kMicrosecond);
BENCHMARK(ring_moved_ranges)->Arg(1000)->Arg(10000)->Unit(benchmark::kMicrosecond);
BENCHMARK(ring_digest_change);
BENCHMARK(ring_even_shares)
    ->Arg(5)
    ->Arg(10)
    ->Arg(100)
    ->Arg(1000)
    ->Iterations(1)
    ->Unit(benchmark::kMillisecond);
BENCHMARK(ring_join)
    ->Args({10, 1000})
    ->Args({100, 1000})
    ->Args({1000, 1000})
    ->Args({100, 4000})
    ->Args({1000, 4000})
    ->Iterations(1)
    ->Unit(benchmark::kMillisecond);

}  // namespace
}  // namespace memberd
