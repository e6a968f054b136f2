#include "chaos/plan/generator.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <map>

#include "chaos/plan/everyday.hpp"
#include "chaos/plan/values.hpp"
#include "detector/base/check.hpp"
#include "detector/base/random.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr std::array<std::size_t, 11> kClusterSizes{1, 2, 3, 4, 5, 8, 16, 30, 64, 100, 200};
// After a tolerated pause, a member must have time to answer before it may be paused again.
constexpr std::uint64_t kPauseGapMs = 10'000;

// Each name has random numbers of its own, so a change to one kind of fault doesn't affect the
// others.
Random stream(std::uint64_t seed, std::string_view name) {
    std::uint64_t mixed = mix64(seed);
    for (const char letter : name) {
        mixed = mix64(mixed ^ static_cast<unsigned char>(letter));
    }
    return Random(mixed);
}

// The plan so far, and the random choices for one kind of fault. Draw in at most one argument of a
// call: GCC and clang evaluate arguments in different orders, so a seed would mean two plans.
struct Draft {
    Draft(Plan& made, bool mild, Random seeded)
        : plan(made),
          is_mild(mild),
          random(seeded),
          length_ms(static_cast<std::uint64_t>(made.faults_end / 1ms)) {}

    Operation& add(OperationKind kind, std::uint64_t at_ms, Member member = 0) {
        Operation& of = plan.operations.emplace_back();
        of.kind = kind;
        of.at = std::chrono::milliseconds(std::min(at_ms, length_ms));
        of.member = member;
        return of;
    }

    // The operation hits a random member at a random time.
    Operation& add_at_random(OperationKind kind) {
        const Member target = member();
        return add(kind, time_ms(), target);
    }

    // Uniform, both ends included.
    std::uint64_t uniform(std::uint64_t low, std::uint64_t high) {
        return low + random.below(high - low + 1);
    }

    // A random number between low and at most high, on a logarithmic scale. Requires 0 < low <=
    // high.
    std::uint64_t wide(std::uint64_t low, std::uint64_t high) {
        const auto doublings = static_cast<std::uint64_t>(std::bit_width(high / low) - 1);
        const std::uint64_t from = low << random.below(doublings + 1);
        return uniform(from, std::min(2 * from - 1, high));
    }

    Duration wide_ms(std::uint64_t low, std::uint64_t high) {
        return std::chrono::milliseconds(wide(low, high));
    }

    // At least 0.001.
    double share(double max) {
        return static_cast<double>(wide(1, static_cast<std::uint64_t>(max * 1000.0))) / 1000.0;
    }

    bool chance(double p) { return random.chance(p); }

    Member member() { return static_cast<Member>(random.below(member_count(plan))); }

    std::uint64_t time_ms() { return random.below(std::max<std::uint64_t>(length_ms, 1)); }

    Direction direction() { return static_cast<Direction>(random.below(3)); }

    // A random number of members, at most n / divisor.
    std::uint64_t some(std::uint64_t divisor) {
        return wide(1, std::max<std::uint64_t>(plan.n / divisor, 1));
    }

    void restart(std::uint64_t at_ms, Member who) {
        Operation& of = add(OperationKind::Restart, at_ms, who);
        const std::uint64_t state = random.below(8);
        of.state = state < 5   ? DataDirectory::Kept
                   : state < 7 ? DataDirectory::Lost
                               : DataDirectory::Stale;
        // A seed keeps its address. Otherwise a member that has lost its data directory couldn't
        // find the cluster.
        const bool moves = chance(0.25);
        of.address = moves && who >= plan.seed_count ? Address::New : Address::Same;
    }

    Plan& plan;
    const bool is_mild;
    Random random;
    const std::uint64_t length_ms;
};

// --- What happens to processes ---

void add_joins(Draft& draft) {
    const std::uint64_t count = draft.wide(1, std::min<std::uint64_t>(draft.plan.n, 32));
    const bool is_storm = draft.chance(0.3);
    const std::uint64_t at = draft.time_ms();
    for (std::uint64_t i = 0; i < count; ++i) {
        draft.add(OperationKind::Join, is_storm ? at + draft.random.below(100) : draft.time_ms(),
                  static_cast<Member>(draft.plan.n + i));
    }
}

void add_clones(Draft& draft) {
    for (std::uint64_t count = draft.wide(1, 4); count > 0; --count) {
        const auto number = static_cast<Member>(member_count(draft.plan));
        const Member original = draft.member();
        if (original >= draft.plan.seed_count) {  // the address of a seed must stay its own
            draft.add(OperationKind::Clone, draft.time_ms(), number).other = original;
        }
    }
}

void add_kills(Draft& draft) {
    const bool is_power = draft.chance(0.3);
    for (std::uint64_t count = draft.wide(1, std::min<std::uint64_t>(2 * draft.plan.n, 40));
         count > 0; --count) {
        const std::uint64_t at = draft.time_ms();
        const Member member = draft.member();
        draft.add(is_power ? OperationKind::PowerOff : OperationKind::Kill, at, member);
        if (draft.chance(0.75)) {
            draft.restart(at + draft.wide(50, 60'000), member);
        }
    }
}

void add_mass_restart(Draft& draft) {
    const std::uint64_t at = draft.time_ms();
    const std::uint64_t down = draft.wide(100, 30'000);
    const std::uint64_t spread = draft.wide(1, 10'000);
    const bool everybody = draft.chance(0.5);
    for (Member member = 0; member < draft.plan.n; ++member) {
        if (everybody || draft.chance(0.5)) {
            draft.add(OperationKind::Kill, at, member);
            draft.restart(at + down + draft.random.below(spread), member);
        }
    }
}

void add_rolling_restart(Draft& draft) {
    std::uint64_t at = draft.time_ms();
    const std::uint64_t down = draft.wide(50, 10'000);
    const std::uint64_t gap = draft.wide(100, 10'000);
    const bool is_announced = draft.chance(0.5);
    for (Member member = 0; member < draft.plan.n && at + down < draft.length_ms; ++member) {
        draft.add(is_announced ? OperationKind::AnnounceRestart : OperationKind::Kill, at, member);
        draft.add(OperationKind::Restart, at + down, member);
        at += down + gap;
    }
}

void add_pauses(Draft& draft) {
    const auto tolerated = static_cast<std::uint64_t>(tolerated_pause(draft.plan.profile) / 1ms);
    std::map<Member, std::vector<std::uint64_t>> times;
    for (std::uint64_t count = draft.wide(1, std::min<std::uint64_t>(2 * draft.plan.n, 40));
         count > 0; --count) {
        const std::uint64_t at = draft.time_ms();
        const Member member = draft.member();
        const Duration length = draft.wide_ms(50, draft.is_mild ? tolerated : 60'000);
        std::vector<std::uint64_t>& before = times[member];
        const bool is_soon = std::ranges::any_of(before, [&](std::uint64_t other) {
            return std::max(at, other) - std::min(at, other) < kPauseGapMs;
        });
        if (!draft.is_mild || !is_soon) {
            before.push_back(at);
            draft.add(OperationKind::Pause, at, member).length = length;
        }
    }
}

void add_blocks(Draft& draft) {
    for (std::uint64_t count = draft.some(1); count > 0; --count) {
        Operation& of = draft.add_at_random(OperationKind::Block);
        of.length = draft.wide_ms(50, 60'000);
        of.direction = draft.direction();
    }
}

void add_slowness(Draft& draft) {
    for (std::uint64_t count = draft.some(2); count > 0; --count) {
        Operation& of = draft.add_at_random(OperationKind::Slow);
        of.length = draft.wide_ms(500, 120'000);
        of.cpu.per_message = draft.wide_ms(1, 500);
        of.cpu.per_timer = draft.wide_ms(1, 500);
        if (draft.chance(0.5)) {
            of.cpu.every = draft.wide_ms(100, 10'000);
            of.cpu.run = std::max<Duration>(
                of.cpu.every / static_cast<std::int64_t>(draft.uniform(2, 50)), 1ms);
        }
    }
}

void add_leaves(Draft& draft) {
    for (std::uint64_t count = draft.some(2); count > 0; --count) {
        const std::uint64_t at = draft.time_ms();
        const Member member = draft.member();
        draft.add(OperationKind::Leave, at, member);
        if (draft.chance(0.5)) {
            draft.restart(at + draft.wide(500, 60'000), member);
        }
    }
}

void add_clock_jumps(Draft& draft) {
    for (std::uint64_t count = draft.wide(1, 4); count > 0; --count) {
        const auto far = static_cast<double>(draft.wide(1, 300'000'000));
        const bool is_forward = draft.chance(0.5);
        draft.add_at_random(OperationKind::JumpClock).jump_seconds = is_forward ? far : -far;
    }
}

void add_tags(Draft& draft) {
    const bool is_storm = draft.chance(0.3);
    const std::uint64_t begin = draft.time_ms();
    for (std::uint64_t i = draft.wide(1, 100); i > 0; --i) {
        const std::uint64_t at = is_storm ? begin + draft.random.below(1000) : draft.time_ms();
        Operation& of = draft.add(OperationKind::SetTag, at, draft.member());
        of.key = "k" + std::to_string(draft.random.below(3));
        of.value = std::to_string(i);
    }
}

// Forgets members that were killed.
void add_forgets(Draft& draft) {
    std::vector<std::pair<std::uint64_t, Member>> killed;
    for (const Operation& of : draft.plan.operations) {
        if (of.kind == OperationKind::Kill || of.kind == OperationKind::PowerOff) {
            killed.emplace_back(of.at / 1ms, of.member);
        }
    }
    for (std::uint64_t count = draft.wide(1, 8); count > 0 && !killed.empty(); --count) {
        const auto [at, member] = killed[draft.random.below(killed.size())];
        const Member asked = draft.member();
        draft.add(OperationKind::Forget, at + draft.wide(3'000, 40'000), asked).other = member;
    }
}

// --- What happens to the network ---

void add_cuts(Draft& draft) {
    const auto kind = draft.chance(0.5) ? OperationKind::CutOneWay : OperationKind::Cut;
    for (std::uint64_t count = draft.wide(1, 20); count > 0; --count) {
        Operation& of = draft.add_at_random(kind);
        of.other = draft.member();
        of.length = draft.wide_ms(100, 60'000);
    }
}

void add_partitions(Draft& draft) {
    for (std::uint64_t count = draft.wide(1, 4); count > 0; --count) {
        // From 1 % to half of the members.
        const double share = static_cast<double>(draft.wide(1, 50)) / 100.0;
        std::vector<std::vector<Member>> groups(draft.chance(0.7) ? 1 : 2);
        for (Member member = 0; member < member_count(draft.plan); ++member) {
            for (std::vector<Member>& group : groups) {
                if (draft.chance(share)) {
                    group.push_back(member);
                    break;
                }
            }
        }
        Operation& of = draft.add(OperationKind::Partition, draft.time_ms());
        of.groups = std::move(groups);
        of.length = draft.wide_ms(500, 120'000);
    }
}

void add_losses(Draft& draft) {
    const double mild = draft.plan.n >= 16 ? 0.2 : 0.1;
    for (std::uint64_t count = draft.is_mild ? 1 : draft.wide(1, 3); count > 0; --count) {
        Operation& of = draft.add(OperationKind::Lose, draft.time_ms());
        of.loss = draft.share(draft.is_mild ? mild : 0.9);
        of.length = draft.wide_ms(1'000, 120'000);
    }
}

void add_delays(Draft& draft) {
    const std::uint64_t max = draft.is_mild ? 50 : 3'000;
    Operation& of = draft.add(OperationKind::Delay, draft.time_ms());
    of.delay = draft.wide_ms(1, max);
    of.jitter = draft.wide_ms(1, max / 2);
    of.length = draft.wide_ms(1'000, 120'000);
}

void add_bursts(Draft& draft) {
    Operation& of = draft.add(OperationKind::Burst, draft.time_ms());
    of.off = draft.wide_ms(100, 20'000);
    of.on = draft.wide_ms(50, 5'000);
    of.loss = draft.chance(0.5) ? 1.0 : draft.share(1.0);
    of.length = draft.wide_ms(1'000, 120'000);
}

void add_mangling(Draft& draft) {
    Operation& of = draft.add(OperationKind::Mangle, draft.time_ms());
    of.duplicate = draft.share(0.5);
    of.reorder = draft.share(0.5);
    // TCP's checksum detects corrupted data. Datagrams have no protection until members
    // authenticate each other, so corruption could cause anything.
    of.corrupt = draft.plan.transport == TransportKind::Stream ? draft.share(0.2) : 0.0;
    of.length = draft.wide_ms(1'000, 120'000);
}

void add_degradations(Draft& draft) {
    for (std::uint64_t count = draft.some(3); count > 0; --count) {
        Operation& of = draft.add_at_random(OperationKind::Degrade);
        of.direction = draft.direction();
        of.loss = draft.chance(0.3) ? 1.0 : draft.share(1.0);
        of.length = draft.wide_ms(500, 120'000);
    }
}

void add_flip_flops(Draft& draft) {
    for (std::uint64_t count = draft.some(8); count > 0; --count) {
        Operation& of = draft.add_at_random(OperationKind::FlipFlop);
        of.direction = draft.direction();
        of.on = draft.wide_ms(200, 25'000);
        of.off = draft.wide_ms(200, 25'000);
        of.length = draft.wide_ms(5'000, 120'000);
    }
}

void add_firewalls(Draft& draft) {
    for (std::uint64_t count = draft.some(3); count > 0; --count) {
        Operation& of = draft.add_at_random(OperationKind::Reject);
        of.direction = draft.direction();
        of.length = draft.wide_ms(500, 120'000);
    }
}

struct FaultKind {
    std::string_view name;
    bool is_ever_mild;
    void (*add)(Draft& draft);
};

// The order matters: members must have joined the plan before other faults can hit them.
constexpr std::array kKinds{
    FaultKind{"join", true, add_joins},
    FaultKind{"clone", false, add_clones},
    FaultKind{"kill", true, add_kills},
    FaultKind{"mass-restart", false, add_mass_restart},
    FaultKind{"rolling-restart", true, add_rolling_restart},
    FaultKind{"pause", true, add_pauses},
    FaultKind{"block", false, add_blocks},
    FaultKind{"slow", false, add_slowness},
    FaultKind{"leave", true, add_leaves},
    FaultKind{"jump_clock", true, add_clock_jumps},
    FaultKind{"tags", true, add_tags},
    FaultKind{"forget", true, add_forgets},
    FaultKind{"cut", false, add_cuts},
    FaultKind{"partition", false, add_partitions},
    FaultKind{"lose", true, add_losses},
    FaultKind{"delay", true, add_delays},
    FaultKind{"burst", false, add_bursts},
    FaultKind{"mangle", true, add_mangling},
    FaultKind{"degrade", false, add_degradations},
    FaultKind{"flip_flop", false, add_flip_flops},
    FaultKind{"reject", false, add_firewalls},
};

// --- The cluster ---

void draw_cluster(Draft& draft, std::size_t n_max) {
    Plan& plan = draft.plan;
    do {
        plan.n = kClusterSizes[draft.random.below(kClusterSizes.size())];
    } while (plan.n > n_max);
    const std::uint64_t profile = draft.random.below(10);
    plan.profile = profile < 3 && plan.n <= 4 ? TimingProfile::Pair
                   : profile < 7              ? TimingProfile::Lan
                   : profile < 8              ? TimingProfile::Local
                                              : TimingProfile::Wan;
    plan.transport = draft.chance(0.6) ? TransportKind::Stream : TransportKind::Datagram;
    plan.start = static_cast<StartMode>(draft.random.below(3));
    plan.seed_count = draft.uniform(1, std::min<std::size_t>(plan.n, 3));
    // Members that start one by one, 100 ms apart, must all have started by then.
    plan.faults_end =
        std::max<Duration>(draft.wide_ms(8'000, 120'000), 1s + 100ms * static_cast<int>(plan.n));
    const std::uint64_t delay_max = plan.profile == TimingProfile::Wan ? 100 : 5;
    if (plan.profile == TimingProfile::Wan) {
        plan.delay = draft.wide_ms(1, delay_max);
        plan.jitter = plan.delay / 10;
    }
    plan.zone_count =
        draft.chance(0.3) ? static_cast<std::uint32_t>(draft.uniform(2, 4)) : plan.zone_count;
    for (std::uint32_t link = 0; link < plan.zone_count * plan.zone_count; ++link) {
        const std::uint32_t from = link / plan.zone_count;
        const std::uint32_t to = link % plan.zone_count;
        if (from != to) {
            plan.zone_links.push_back({from, to, draft.wide_ms(1, delay_max)});
        }
    }
}

void draw_drifts(Draft& draft) {
    const std::uint64_t drift = draft.wide(10, draft.is_mild ? 500 : 20'000);
    for (std::size_t i = 0; i < draft.plan.n; ++i) {
        draft.plan.drifts.push_back(static_cast<std::int32_t>(draft.random.below(2 * drift + 1)) -
                                    static_cast<std::int32_t>(drift));
    }
}

// memberd tolerates loss, corruption and pauses only one at a time. Corrupted messages count as
// lost, and after a pause messages must get through.
void keep_promises_apart(Plan& plan) {
    const auto has = [&plan](const auto& fault) {
        return std::ranges::any_of(plan.operations, fault);
    };
    const bool is_lossy = has([](const Operation& of) { return of.kind == OperationKind::Lose; });
    const bool is_corrupt = has([](const Operation& of) { return of.corrupt > 0.0; });
    for (Operation& of : plan.operations) {
        of.corrupt = is_lossy ? 0.0 : of.corrupt;
        if (of.kind == OperationKind::Pause && (is_lossy || is_corrupt)) {
            *of.length /= 2;
        }
    }
}

}  // namespace

Plan generate_plan(std::uint64_t seed, std::size_t n_max) {
    const bool is_everyday = stream(seed, "everyday").chance(0.4);
    if (is_everyday && stream(seed, "long-absence").chance(0.25)) {
        return long_absence_plan(seed);
    }
    Plan plan = is_everyday ? everyday_plan(seed) : Plan();
    // Only a hold of more than 30 s can break rule 6, and only a short one lets a service lose all
    // its owners, which rule 4 is about.
    if (Random holds = stream(seed, "hold"); holds.chance(0.5)) {
        plan.hold = std::chrono::seconds(40 + holds.below(260));
    }
    if (Random thresholds = stream(seed, "threshold"); thresholds.chance(0.25)) {
        plan.timing["phi_threshold"] = static_cast<double>(16 + 8 * thresholds.below(3));
    }
    Random values = stream(seed, "values");
    if (is_everyday) {
        add_values(plan, values);
        return plan;
    }
    plan.seed = seed;
    Draft cluster(plan, false, stream(seed, "cluster"));
    draw_cluster(cluster, std::max<std::size_t>(n_max, 1));
    plan.no_false_deaths = cluster.chance(0.5);
    Draft constants(plan, plan.no_false_deaths, stream(seed, "constants"));
    if (constants.chance(0.5)) {
        draw_drifts(constants);
    }
    for (const FaultKind& kind : kKinds) {
        Draft draft(plan, plan.no_false_deaths, stream(seed, kind.name));
        if (draft.chance(0.5) && (kind.is_ever_mild || !draft.is_mild)) {
            kind.add(draft);
        }
    }
    if (plan.no_false_deaths) {
        keep_promises_apart(plan);
    }
    std::ranges::stable_sort(plan.operations,
                             [](const Operation& a, const Operation& b) { return a.at < b.at; });
    add_values(plan, values);
    const Status status = check(plan);
    MEMBERD_CHECK(status.has_value(), status.error().text);
    return plan;
}

}  // namespace memberd::sim
