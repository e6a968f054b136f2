// Scenarios in which all members lack CPU time.
#include <array>

#include <fmt/format.h>

#include "chaos/scenarios/scenario.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

// Load may delay a verdict to 15 s (DETECTION.md, "Load"). The rest is for its dissemination.
constexpr Duration kLoadedDetectionMax = 30s;

constexpr std::array kThrottledSettings{
    Setting{"run_ms", 10, 1000, "how long each member runs at a time"},
    Setting{"every_ms", 700, 10'000, "the period of its CPU quota"},
};

void throttled(Trial& trial) {
    constexpr std::array<Member, 1> kVictim{1};
    trial.settle();
    const Duration period = std::max<Duration>(trial.duration("every_ms"), 1ms);
    for (const Member member : trial->up()) {
        // The periods differ a little, or all members would run at the same time.
        const Duration every = period + period * (member % 11) / 100;
        trial->slow(member,
                    {50us, {}, std::clamp<Duration>(trial.duration("run_ms"), 1ms, every), every});
    }
    trial.run_for(20s);
    const Instant failed = trial->now();
    trial->power_off(kVictim[0]);
    trial.expect(trial->expect_everywhere(kVictim[0], MemberState::Dead, kLoadedDetectionMax),
                 "the lost machine is not dead everywhere after 30 s");
    trial.add_deaths(kVictim, failed);
    trial.run_for(10s);
    trial.expect(trial->deaths_except(kVictim) == 0, "a running member was declared dead");
}

constexpr std::array kBusyPartitionSettings{
    Setting{"small", 6, 1e4, "members that are cut off"},
    Setting{"message_ms", 5, 100, "CPU time for a message; a handshake takes ten times as long"},
    Setting{"duration_s", 20, 1e6, "how long the partition lasts"},
};

// Each side declares members of the other dead. After the healing, all members are busy with
// handshakes, so the accused need long to refute.
void busy_partition(Trial& trial) {
    trial.settle();
    for (const Member member : trial->up()) {
        trial->slow(member, {trial.duration("message_ms"), {}, {}, {}});
    }
    const auto small = static_cast<Member>(trial.count("small"));
    trial->partition({first_members(small)});
    trial.run_for(trial.duration("duration_s"));
    trial->heal();
    const Instant healed = trial->now();
    // No member is well, so the time is that of INSTALL.md, "What an agent needs".
    trial.expect_whole("whole_again_s", 180s);
    trial.run_for(15s);
    const auto is_on_large_side = [small](Member member) { return member == 0 || member > small; };
    // In so large and slow a cluster, the handshakes of the healing starve members of both sides,
    // which then refute too late (DETECTION.md, "Partitions").
    const bool is_starved = trial->up().size() > 100 && trial.duration("message_ms") >= 8ms;
    for (const Death& death : trial->deaths()) {
        const bool is_large = is_on_large_side(death.observer);
        if (is_large == is_on_large_side(death.victim) && death.observer != death.victim &&
            (death.at >= healed ? !is_starved : is_large)) {
            trial.expect(false,
                         fmt::format("{} declares {} dead at {:.3f} s, both on the {} side",
                                     name_of(death.observer), name_of(death.victim),
                                     seconds(death.at - kBeginning), is_large ? "large" : "small"));
            return;
        }
    }
}

constexpr std::array kLoadScenarios{
    Scenario{"busy-partition",
             "a partition heals among busy members: the healing costs no side one of its own", 100,
             kBusyPartitionSettings, busy_partition},
    Scenario{"throttled", "all members have a tight CPU quota: a lost one is dead within 30 s", 5,
             kThrottledSettings, throttled},
};

}  // namespace

std::span<const Scenario> load_scenarios() {
    return kLoadScenarios;
}

}  // namespace memberd::sim
