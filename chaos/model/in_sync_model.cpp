// Visits all states that three hot standbys can reach by the rules of the in-sync set, and checks
// its two invariants: see membership/lease/README.md. failover_model shows that a lease has one
// holder, so this model assumes it.
//
//     in_sync_model                  # exit code 1, and a trace, if an invariant breaks
//     in_sync_model --without RULE   # the same if a rule is missing
//     in_sync_model --rules          # leaves out each rule once: then an invariant must break
//
// Time passes in ticks. In a tick, each standby reports, and then the holder updates the set.
// Between two ticks, machines die and return, replicas lag and catch up, and the holder falls ill,
// recovers, releases the lease or fails its promotion, in any order. The holder's health check
// notices an illness one tick late.
#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <string>
#include <string_view>
#include <type_traits>
#include <unordered_set>
#include <utility>
#include <vector>

namespace memberd::model {
namespace {

using Count = std::uint8_t;

constexpr std::size_t kMachines = 3;
constexpr Count kNoHolder = kMachines;
constexpr Count kSilence = 2;  // ticks without a report; kStandbySilence
constexpr Count kLag = 2;      // ticks of health beside an unfit standby; StandbyRules::health_lag
constexpr Count kMissedMax = 3;  // A machine is stale when it has missed so many ticks of a term.

enum class Rule : Count {
    OnlyMembers,
    DropSilent,
    DropUnfit,
    DropFormer,
    ThisTerm,
    Serving,
    Healthy,
    Lag,
    Carry,
    None
};

// In the order of Rule.
constexpr std::array<std::pair<const char*, const char*>, static_cast<std::size_t>(Rule::None)>
    kRules{{{"only-members", "only the last holder and the set's members take over"},
            {"drop-silent", "the holder drops a standby that no longer reports"},
            {"drop-unfit", "the holder drops a standby that stays unfit"},
            {"drop-former", "a new holder drops the former one, unless that has become a standby"},
            {"this-term", "the holder adds a standby only for a report of this term"},
            {"serving", "the holder adds standbys only after its promotion"},
            {"healthy", "a sick holder drops no standby for being unfit"},
            {"lag", "the holder waits until its own check would have failed"},
            {"carry", "a new holder begins with the old set and the former holder"}}};

enum class Report : Count {
    Unfit,
    Fit,
    Active
};

struct Machine {
    bool is_up = true;
    bool is_member = false;  // of the set in the store
    Report report = Report::Unfit;
    bool is_of_term = false;  // The report is newer than the acquisition.
    Count silent = 0;         // the holder's timers
    Count unfit = 0;
    // The truth, which no machine knows:
    Count missed = 0;       // ticks of this term's service
    bool is_stale = false;  // until it replicates again
    bool is_owed = false;   // It has replicated up to the holder's last healthy tick, and is up.
};

struct State {
    std::array<Machine, kMachines> machines;
    Count last_holder = 0;
    Count holder = 0;
    bool is_serving = true;
    Count sick = 0;  // 0: healthy. 1: the check hasn't noticed yet. 2: it has.
};

std::string bytes_of(const State& state) {
    static_assert(std::has_unique_object_representations_v<State>);
    return {reinterpret_cast<const char*>(&state), sizeof state};
}

// Forgets what can't matter any more, and the machines' names, so that there are fewer states.
State canonical(State state) {
    const bool has_holder = state.holder != kNoHolder;
    for (Machine& machine : state.machines) {
        machine.missed = has_holder && !machine.is_stale ? machine.missed : 0;
        machine.unfit = has_holder && machine.is_member ? machine.unfit : 0;
        machine.silent = has_holder ? machine.silent : 0;
        machine.is_of_term = has_holder && machine.is_of_term && machine.report == Report::Fit &&
                             machine.silent < kSilence;
    }
    state.is_serving = has_holder && state.is_serving;
    state.sick = has_holder ? state.sick : 0;
    std::swap(state.machines.front(), state.machines.at(state.last_holder));
    state.last_holder = 0;
    state.holder = has_holder ? 0 : kNoHolder;
    if (std::memcmp(&state.machines[1], &state.machines[2], sizeof(Machine)) > 0) {
        std::swap(state.machines[1], state.machines[2]);
    }
    return state;
}

struct Step {
    State state;
    const char* text = "";
    std::size_t who = 0;
    const char* broken = nullptr;  // the invariant
};

class InSync {
  public:
    explicit InSync(Rule without) : without_(without) {}

    [[nodiscard]] std::vector<Step> next(const State& state) const {
        std::vector<Step> steps;
        // Any standby may lag in any tick: one bit each.
        for (std::size_t lagging = 0; lagging < 1U << kMachines; ++lagging) {
            if ((lagging >> state.holder & 1U) == 0) {
                steps.push_back(tick(state, lagging));
            }
        }
        for (std::size_t i = 0; i < kMachines; ++i) {
            State next = state;
            Machine& machine = next.machines.at(i);
            machine.is_up = !machine.is_up;
            machine.is_owed = false;
            next.holder = state.holder == i ? kNoHolder : state.holder;
            steps.push_back({next, machine.is_up ? "returns" : "dies", i});
            if (state.holder == kNoHolder && state.machines.at(i).is_up && may_take(state, i)) {
                steps.push_back(acquire(state, i));
            }
        }
        if (state.holder != kNoHolder) {
            add_holder_steps(state, steps);
        }
        return steps;
    }

  private:
    [[nodiscard]] bool has(Rule rule) const { return without_ != rule; }

    // Standbys::may_take()
    [[nodiscard]] bool may_take(const State& state, std::size_t i) const {
        return state.last_holder == i || state.machines.at(i).is_member || !has(Rule::OnlyMembers);
    }

    // Standbys::add_to_acquisition(). The new holder's run may have seen each report just now.
    [[nodiscard]] Step acquire(State state, std::size_t i) const {
        const bool is_stale = state.machines.at(i).is_stale;
        state.machines.at(state.last_holder).is_member = true;
        for (Machine& machine : state.machines) {
            machine.is_member = machine.is_member && has(Rule::Carry);
            machine.is_of_term = false;
            machine.silent = machine.unfit = machine.missed = 0;
        }
        state.machines.at(i) = {true, false, Report::Active};
        state.holder = state.last_holder = static_cast<Count>(i);
        state.is_serving = false;
        state.sick = 0;
        return {state, "acquires the lease", i, is_stale ? "a stale machine leads" : nullptr};
    }

    static void add_holder_steps(const State& state, std::vector<Step>& steps) {
        State next = state;
        next.is_serving = true;
        next.sick = state.is_serving && state.sick == 0 ? 1 : 0;
        for (Machine& machine : next.machines) {
            machine.unfit = state.sick == 2 ? 0 : machine.unfit;
        }
        if (state.sick != 1) {  // An illness lasts until the check has noticed it.
            steps.push_back({next,
                             !state.is_serving ? "is promoted"
                             : next.sick == 1  ? "falls ill"
                                               : "recovers",
                             state.holder});
        }
        next = state;
        next.holder = kNoHolder;
        next.machines.at(state.holder).report = Report::Unfit;
        next.machines.at(state.holder).is_owed = true;
        steps.push_back({next, "is demoted, and releases the lease", state.holder});
    }

    // What the tick means for one machine's data.
    static void replicate(const State& state, bool lags, Machine& machine) {
        const bool is_served = state.holder != kNoHolder && state.is_serving;
        if (is_served && machine.is_up && !lags && state.sick == 0) {
            machine.missed = 0;
            machine.is_stale = false;
            machine.is_owed = true;
        } else if (is_served && (state.sick == 0 || !machine.is_up)) {
            machine.missed = std::min<Count>(machine.missed + 1, kMissedMax);
            machine.is_stale = machine.is_stale || machine.missed == kMissedMax ||
                               (!machine.is_up && machine.report == Report::Active);
            machine.is_owed = false;
        } else if (is_served) {
            machine.missed = 0;  // The bound is for a time without a break.
        }
    }

    // Standbys::updated()
    void update(const State& state, Machine& machine) const {
        const bool is_healthy = state.sick < 2 || !has(Rule::Healthy);
        const bool is_unfit = is_healthy && machine.report != Report::Fit;
        machine.unfit = is_unfit ? std::min<Count>(machine.unfit + 1, kLag) : 0;
        if ((machine.silent == kSilence && has(Rule::DropSilent)) ||
            (machine.report == Report::Active && has(Rule::DropFormer)) ||
            (machine.unfit >= (has(Rule::Lag) ? kLag : 1) && has(Rule::DropUnfit))) {
            machine.is_member = false;
        } else if (machine.report == Report::Fit && machine.silent < kSilence &&
                   (machine.is_of_term || !has(Rule::ThisTerm))) {
            machine.is_member = true;
        }
    }

    [[nodiscard]] Step tick(State state, std::size_t lagging) const {
        const bool has_holder = state.holder != kNoHolder;
        const char* broken = nullptr;
        for (std::size_t i = 0; i < kMachines; ++i) {
            Machine& machine = state.machines.at(i);
            if (i == state.holder) {
                continue;
            }
            const bool lags = (lagging >> i & 1U) != 0;
            replicate(state, lags, machine);
            machine.silent = machine.is_up ? 0 : std::min<Count>(machine.silent + 1, kSilence);
            if (machine.is_up) {
                // While no holder serves, a check such as "the program runs" passes anyway.
                const bool is_link_down = has_holder && state.is_serving && state.sick != 0;
                machine.report = lags || is_link_down ? Report::Unfit : Report::Fit;
                machine.is_of_term = has_holder && state.is_serving;
                machine.is_of_term = machine.is_of_term || !has(Rule::Serving);
            }
            if (has_holder && (state.is_serving || !has(Rule::Serving))) {
                update(state, machine);
            }
            if (machine.is_owed && !may_take(state, i)) {
                broken = "a standby that has all data may not take over";
            }
        }
        state.sick = state.sick == 0 ? 0 : 2;
        return {state, lagging == 0 ? "a tick passes" : "a tick passes, and some standbys lag",
                kMachines, broken};
    }

    Rule without_;
};

// Returns the broken invariant, or null.
const char* search(Rule without, bool prints) {
    constexpr std::array<const char*, kMachines + 1> kNames{"the last holder ", "a standby ",
                                                            "a standby ", ""};
    const InSync model(without);
    std::vector<std::pair<Step, std::size_t>> found{{Step(), 0}};  // each with its predecessor
    found.front().first.state.machines.front().report = Report::Active;
    std::unordered_set<std::string> known{bytes_of(found.front().first.state)};
    for (std::size_t at = 0; at < found.size(); ++at) {
        for (Step& step : model.next(State(found[at].first.state))) {
            step.state = canonical(step.state);
            if (known.insert(bytes_of(step.state)).second || step.broken != nullptr) {
                found.emplace_back(step, at);
            }
            if (step.broken == nullptr) {
                continue;
            }
            std::string trace;
            for (std::size_t i = found.size() - 1; prints && i != 0; i = found[i].second) {
                const Step& one = found[i].first;
                trace.insert(0, std::string("  ") + kNames.at(one.who) + one.text + '\n');
            }
            std::fputs(trace.c_str(), stdout);
            return step.broken;
        }
    }
    std::printf("%zu states, which are all: both invariants hold\n", found.size());
    return nullptr;
}

int run(const std::vector<std::string_view>& words) {
    const bool is_each = words.size() == 1 && words[0] == "--rules";
    bool is_good = true;
    for (std::size_t i = 0; i <= kRules.size(); ++i) {
        const bool is_rule = i < kRules.size();
        const bool is_named =
            is_rule ? words.size() == 2 && words[0] == "--without" && words[1] == kRules.at(i).first
                    : words.empty();
        if (is_named) {
            const char* const broken = search(static_cast<Rule>(i), true);
            return broken == nullptr ? 0 : (std::printf("Now %s.\n", broken), 1);
        }
        if (is_each && is_rule) {
            const char* const broken = search(static_cast<Rule>(i), false);
            std::printf("%-13s%s: else %s\n", kRules.at(i).first, kRules.at(i).second,
                        broken == nullptr ? "NOTHING BREAKS" : broken);
            is_good = is_good && broken != nullptr;
        }
    }
    if (!is_each) {
        std::fputs("usage: in_sync_model [--rules | --without RULE]\n", stderr);
        return 2;
    }
    return is_good ? 0 : 1;
}

}  // namespace
}  // namespace memberd::model

int main(int count, char** words) {
    return memberd::model::run({words + 1, words + count});
}
