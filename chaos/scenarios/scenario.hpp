// Named experiments on a simulated cluster. Each reports its measurements and whether they are as
// expected.
//
// A run fails if an invariant breaks, if an expectation isn't met, or if a fault had no effect. So
// no scenario can pass because nothing happened.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "chaos/sim/cluster.hpp"
#include "detector/base/result.hpp"

namespace memberd::sim {

// A number that `--set KEY=VALUE` changes, from 0 to `most`. Keys end in their unit.
struct Setting {
    std::string_view key;
    double standard = 0.0;
    double most = 0.0;
    std::string_view meaning;
};

class Trial;

struct Scenario {
    std::string_view name;
    std::string_view summary;
    std::size_t n = 100;  // members at the start, unless the command line says otherwise
    std::span<const Setting> settings;
    void (*run)(Trial& trial);
    bool has_fault = true;
    Duration memory{};  // how long dead and left members are remembered; zero: as usual
};

// All scenarios, sorted by name.
const std::vector<Scenario>& scenarios();
// Null if there is no such scenario.
const Scenario* find_scenario(std::string_view name);

// The scenarios of each file in this folder.
std::span<const Scenario> key_scenarios();
std::span<const Scenario> link_scenarios();
std::span<const Scenario> load_scenarios();
std::span<const Scenario> member_scenarios();
std::span<const Scenario> network_scenarios();
std::span<const Scenario> rapid_scenarios();

// The settings of one run.
struct ScenarioOptions {
    explicit ScenarioOptions(const Scenario& scenario);

    // Applies a setting KEY=VALUE, either the scenario's own or one of kCommonSettings. The error
    // says what is allowed.
    Status set(std::string_view setting);

    const Scenario* scenario;
    ClusterOptions cluster;
    std::map<std::string, double, std::less<>> numbers;
    // Called from time to time with the simulated time that has passed.
    std::function<void(Duration elapsed)> progress;
};

inline constexpr std::string_view kCommonSettings =
    "delay_ms, jitter_ms (of every message), loss (share of all messages), transport (stream or "
    "datagram), checks (on or off), silence_ms (the shortest before a death, 1000 to 10000), "
    "phi_threshold (8 to 32)";

struct Report {
    std::vector<std::pair<std::string, double>> figures;  // names end in their unit
    std::vector<std::string> failures;
    std::string explanation;  // which members disagree, and the first deaths; empty if it passed
    std::uint64_t trace_hash = 0;
    std::uint64_t needless_returns = 0;

    [[nodiscard]] bool passed() const { return failures.empty(); }
};

// One run of a scenario: its cluster and what it reports.
class Trial {
  public:
    explicit Trial(const ScenarioOptions& options);

    Cluster& operator*() { return cluster_; }

    Cluster* operator->() { return &cluster_; }

    // The value of a setting that the scenario declares.
    [[nodiscard]] double number(std::string_view key) const;

    [[nodiscard]] std::size_t count(std::string_view key) const {
        return static_cast<std::size_t>(number(key));
    }

    [[nodiscard]] Duration duration(std::string_view key) const;  // the key must end in _s or _ms

    void run_for(Duration length);
    // Runs for 15 s without faults, so that members have measured their round trips.
    void settle();

    // For a scenario whose settings have turned its only fault off.
    void expect_no_fault() { needs_fault_ = false; }

    // Runs until every running member shows exactly the running members, and reports the time taken
    // as `name`. The run fails if that takes longer than `limit`. Time during which a removed
    // member rightly stays away doesn't count.
    void expect_whole(std::string_view name, Duration limit);
    void expect(bool holds, std::string_view what);

    void add(std::string_view name, double value) {
        report_.figures.emplace_back(std::string(name), value);
    }

    // Reports first_death_s and last_death_s: when these members were declared dead, counted from
    // `since`.
    void add_deaths(std::span<const Member> victims, Instant since);
    // Reports messages and bytes per second and member, since the last call or settle().
    void add_traffic();

    // Adds what all scenarios report: false positives, broken invariants and faults without effect.
    Report finish();

  private:
    const ScenarioOptions& options_;
    Cluster cluster_;
    Report report_;
    bool needs_fault_ = true;
    History before_;
    double member_seconds_ = 0.0;  // the sum of all members' running times since before_
};

Report run_scenario(const ScenarioOptions& options);

// The members 1, 2, ... Member 0 is the seed.
std::vector<Member> first_members(std::size_t count);
// The longest that a cluster may take until all members show these many failed ones as dead.
Duration detection_limit(const ClusterOptions& options, std::size_t victim_count = 1);

}  // namespace memberd::sim
