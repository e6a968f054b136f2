// Visits all states in which a candidate acquires a new lock without the usual wait, while the
// store loses records. membership/addons/leases/rules/README.md, "A new lock", explains the rules.
//
//     new_lock_model    # exit code 1 if two run at once, or if one of the rules isn't needed
//
// The times come from the product's store_age.hpp. The other holder follows none of these rules.
// Time passes in ticks, between which anything may happen, or nothing.
#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <string>
#include <string_view>

#include "chaos/model/search.hpp"
#include "membership/addons/leases/rules/store_age.hpp"

namespace memberd::model {
namespace {

using Ticks = std::uint8_t;

constexpr Duration kTick = std::chrono::milliseconds(500);
// With a clock that is 10 % slow, the holder relies on a write for as long as candidates wait.
constexpr auto kTtl = static_cast<Ticks>(failover::kTakeoverDelay / kTick);
constexpr Ticks kOldest = kTtl + 3;
constexpr std::chrono::seconds kCountdown{100};

enum class Without : std::uint8_t {
    Restart,
    AgeKey,
    AgeCondition,
    Agent,
    LateGrant,
    Condition,
    None
};
constexpr std::array kRuleTexts{
    "a restored store begins its countdown anew",
    "the countdown counts only while its key exists",
    "the countdown's key is written only if the lock's record is unchanged",
    "the candidate needs the grant of its own agent",
    "that grant counts only once the lost writes have expired",
    "the lock is acquired only if its record is unchanged"};

enum class Phase : std::uint8_t {
    Idle,
    SawNew,        // The candidate has read or created the record `new`.
    HasCountdown,  // It has found no key, and begun a countdown.
    SawKey,
    Waits,
    Granted,
    Runs
};

class NewLockModel {
  public:
    struct State {
        bool has_key = false;
        Ticks age = 0;  // of the countdown that the key names, or last named
        bool is_held = false;
        Ticks holder_runs = 0;    // for so long, unless it renews or gets an extension
        Ticks agent_refuses = 0;  // The candidate's agent is a witness of the holder.
        Phase phase = Phase::Idle;
        bool is_unchanged = false;  // the record that the candidate has seen
        Ticks own_age = 0;          // of the countdown that the candidate has begun or found
        Ticks wait = 0;
    };

    explicit NewLockModel(Without without) : without_(without) {}

    static std::uint64_t fingerprint(const State& state) { return hash_of_bytes(state); }

    static std::string_view violation(const State& state) {
        return state.phase == Phase::Runs && state.holder_runs > 0 ? "Now both run." : "";
    }

    void expand(const State& state, const auto& visit) const {
        const auto step = [&](bool is_possible, const char* text, const auto& change) {
            if (is_possible && state.phase != Phase::Runs) {
                State next = state;
                change(next);
                visit(next, [text] { return std::string(text); });
            }
        };
        step(true, "time passes", pass_time);
        add_store_steps(state, step);
        add_holder_steps(state, step);
        add_candidate_steps(state, step);
    }

  private:
    static void pass_time(State& state) {
        for (Ticks* const age : {&state.age, &state.own_age}) {
            *age = std::min(static_cast<Ticks>(*age + 1), kOldest);
        }
        for (Ticks* const left : {&state.holder_runs, &state.agent_refuses, &state.wait}) {
            *left = static_cast<Ticks>(std::max(*left - 1, 0));
        }
    }

    static Ticks wait_for(Ticks age) {
        const auto remaining = std::chrono::floor<std::chrono::seconds>(kCountdown - age * kTick);
        const Instant end = failover::lost_writes_expire_at(
            Instant(), failover::age_of_countdown(kCountdown, remaining));
        return static_cast<Ticks>((end - Instant()) / kTick);
    }

    void add_store_steps(const State& state, const auto& step) const {
        step(true, "all keys are deleted", [this](State& next) {
            next.is_held = next.is_unchanged = false;
            next.has_key = next.has_key && without_ == Without::AgeKey;
        });
        for (const bool has_key : {false, true}) {
            step(true, "the store is restored or rebuilt, without the lock", [&](State& next) {
                next.is_held = next.is_unchanged = false;
                next.has_key = has_key;
                next.age = without_ == Without::Restart ? next.age : Ticks{0};
                next.own_age = 0;
            });
        }
        step(true, "the store elects a leader", [](State& next) { next.age = next.own_age = 0; });
        step(!state.has_key, "another candidate begins the countdown", [](State& next) {
            next.has_key = true;
            next.age = 0;
        });
    }

    static void add_holder_steps(const State& state, const auto& step) {
        step(state.holder_runs == 0 || state.is_held, "the holder writes", [](State& next) {
            next.is_held = true;
            next.is_unchanged = false;
            next.holder_runs = kTtl;
        });
        step(state.holder_runs > 0, "the candidate's agent extends the holder's lease",
             [](State& next) { next.holder_runs = next.agent_refuses = kTtl; });
    }

    // EtcdStore::find_age(), and LeaseCandidate::holder_stopped_at()
    void add_candidate_steps(const State& state, const auto& step) const {
        step(!state.is_held, "the candidate finds or creates the record `new`", [](State& next) {
            next.phase = Phase::SawNew;
            next.is_unchanged = true;
            next.wait = 0;
        });
        step(state.phase == Phase::SawNew, "it reads the countdown's key", [](State& next) {
            next.phase = next.has_key ? Phase::SawKey : Phase::HasCountdown;
            next.own_age = next.has_key ? next.age : Ticks{0};
        });
        step(state.phase == Phase::HasCountdown && !state.has_key &&
                 (state.is_unchanged || without_ == Without::AgeCondition),
             "it writes that key", [](State& next) {
                 next.phase = Phase::Idle;
                 next.has_key = true;
                 next.age = next.own_age;
             });
        step(state.phase == Phase::SawKey, "it reads the countdown", [](State& next) {
            next.phase = Phase::Waits;
            next.wait = wait_for(next.own_age);
        });
        step(state.phase == Phase::Waits && (state.wait == 0 || without_ == Without::LateGrant) &&
                 (state.agent_refuses == 0 || without_ == Without::Agent),
             "its agent grants the takeover", [](State& next) { next.phase = Phase::Granted; });
        step(state.phase == Phase::Granted && state.wait == 0 &&
                 (state.is_unchanged || without_ == Without::Condition),
             "it acquires the lock", [](State& next) { next.phase = Phase::Runs; });
    }

    Without without_;
};

Verdict check_new_lock(Without without) {
    NewLockModel model(without);
    return search(model, {});
}

int check_all_rules() {
    const Verdict verdict = check_new_lock(Without::None);
    for (const std::string& step : verdict.schedule) {
        std::printf("  %s\n", step.c_str());
    }
    bool is_good = verdict.violation.empty();
    std::printf("%zu states: %s\n", verdict.state_count,
                is_good ? "never two at once" : verdict.violation.c_str());
    for (std::size_t i = 0; is_good && i < kRuleTexts.size(); ++i) {
        is_good = !check_new_lock(static_cast<Without>(i)).violation.empty();
        std::printf("%s: %s\n", kRuleTexts[i], is_good ? "else two run at once" : "NOT NEEDED");
    }
    return is_good ? 0 : 1;
}

}  // namespace
}  // namespace memberd::model

int main() {
    return memberd::model::check_all_rules();
}
