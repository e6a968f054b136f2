// Checks the invariants of membership/addons/failover/README.md on the product's supervisor. It
// starts without any record, and tries every schedule that has a bounded number of faults.
//
//     supervisor_model [SCENARIO...]    one fault at any step, and one of a start or a hook
//     supervisor_model --quick          the first of these only where the cluster has settled
//     supervisor_model --pairs          one fault where it has settled, and a second at any step
//     supervisor_model --faults 2       two faults at any step; this takes many hours
//
// The exit code is 1, with the schedule, if an invariant breaks. A step is a change that
// World::signature() sees, or the passing of 2 s or 5 s without one. States that differ only in
// their timers count as one, so the search is systematic, but no proof.
#include <algorithm>
#include <array>
#include <cstdio>
#include <string>
#include <string_view>
#include <vector>

#include "chaos/model/search.hpp"
#include "chaos/model/supervisor/faults.hpp"
#include "chaos/model/supervisor/world.hpp"
#include "membership/addons/failover/store/store_client.hpp"

namespace memberd::failover::model {
namespace {

constexpr std::array kScenarios{
    Scenario{"etcd-unit", kEtcdProperties, true},
    Scenario{"etcd-command", kEtcdProperties},
    Scenario{"etcd-driver", kEtcdProperties, true, true},
    Scenario{"s3-unit", kS3Properties, true},
    Scenario{"s3-driver", kS3Properties, false, true},
    Scenario{"etcd-unchecked", kEtcdProperties, false, false, true},
    Scenario{.name = "etcd-disk", .store = kEtcdProperties, .is_unit = true, .shares_disk = true},
    Scenario{.name = "etcd-fence",
             .store = kEtcdProperties,
             .is_unit = true,
             .shares_disk = true,
             .has_fence = true},
    Scenario{.name = "etcd-stop",
             .store = kEtcdProperties,
             .is_unit = true,
             .has_fence = true,
             .has_stop_command = true}};

struct Budget {
    int general = 1;
    int start_and_hook = 1;
    bool is_quick = false;
    bool is_pair = false;  // is_quick holds only for the first fault.
};

class Model {
  public:
    struct State {
        World world;
        Budget budget;
        std::uint64_t fault = 0;  // the latest, with the age at which it came
        std::uint64_t steps = 0;  // since then
    };

    // Once a cluster is at rest, it no longer matters how it got there.
    static std::uint64_t fingerprint(const State& state) {
        const std::array<std::uint64_t, 5> parts{
            state.world.signature(), static_cast<std::uint64_t>(state.budget.general),
            static_cast<std::uint64_t>(state.budget.start_and_hook),
            state.world.is_at_rest() ? 0 : state.fault,
            state.world.is_at_rest() ? 0 : state.steps + 1};
        return std::hash<std::string_view>()(
            {reinterpret_cast<const char*>(parts.data()), sizeof parts});
    }

    static std::string_view violation(const State& state) { return state.world.violation; }

    static void expand(const State& state, const auto& visit) {
        const Budget& budget = state.budget;
        const bool is_at_rest = state.world.is_at_rest();
        if (!is_at_rest) {
            State next = state;
            next.world.step();
            ++next.steps;
            visit(next, [&next] { return next.world.describe(); });
        }
        if (budget.general > 0 && (is_at_rest || !budget.is_quick)) {
            try_faults(
                state, general_faults(),
                {budget.general - 1, budget.start_and_hook, budget.is_quick && !budget.is_pair},
                visit);
        }
        if (budget.start_and_hook > 0) {
            // The quick form has no general fault after this one.
            const int general = budget.is_quick ? 0 : budget.general;
            try_faults(state, start_and_hook_faults(),
                       {general, budget.start_and_hook - 1, budget.is_quick}, visit);
        }
    }

  private:
    static void try_faults(const State& state,
                           std::span<const Fault> faults,
                           const Budget& left,
                           const auto& visit) {
        for (std::size_t index = 0; index < kNames.size(); ++index) {
            for (const Fault& fault : faults) {
                if (!fault.is_possible(state.world, state.world.machines.at(index))) {
                    continue;
                }
                const std::string text = kNames.at(index) + std::string(fault.text);
                State next{
                    state.world, left,
                    std::hash<std::string>()(text) + static_cast<std::uint64_t>(state.world.age())};
                next.world.begin_fault();
                fault.cause(next.world, next.world.machines.at(index));
                visit(std::move(next), [&text] { return "*** " + text; });
            }
        }
    }
};

int run(std::vector<std::string_view> words) {
    Budget budget;
    budget.is_quick = std::erase(words, "--quick") > 0;
    if (const auto option = std::ranges::find(words, "--faults");
        words.end() - option >= 2 && (option[1] == "1" || option[1] == "2")) {
        budget = {option[1] == "1" ? 1 : 2, 0};
        words.erase(option, option + 2);
    }
    budget = std::erase(words, "--pairs") > 0 ? Budget{2, 0, true, true} : budget;
    const bool runs_all = words.empty();
    std::vector<const Scenario*> chosen;
    for (const Scenario& scenario : kScenarios) {
        if (runs_all || std::erase(words, scenario.name) > 0) {
            chosen.push_back(&scenario);
        }
    }
    if (!words.empty()) {
        std::fputs(
            "usage: supervisor_model [--quick | --pairs | --faults 1 | --faults 2] [SCENARIO...]\n",
            stderr);
        return 2;
    }
    for (const Scenario* const scenario : chosen) {
        Model model;
        const auto verdict = memberd::model::search(model, {World(*scenario), budget},
                                                    memberd::model::SearchOrder::DepthFirst);
        for (const std::string& step : verdict.schedule) {
            std::printf("  %s\n", step.c_str());
        }
        std::printf(
            "%s: %zu states: %s%s\n", scenario->name, verdict.state_count,
            verdict.violation.empty() ? "the invariants hold" : "SAFETY VIOLATION: invariant ",
            verdict.violation.c_str());
        std::fflush(stdout);
        if (!verdict.violation.empty()) {
            return 1;
        }
    }
    return 0;
}

}  // namespace
}  // namespace memberd::failover::model

int main(int count, char** words) {  // NOLINT(bugprone-exception-escape)
    return memberd::failover::model::run({words + 1, words + count});
}
