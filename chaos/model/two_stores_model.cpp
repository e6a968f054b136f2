// Visits all states in which two machines want one name in different lease stores.
// membership/addons/leases/rules/README.md, "Two stores", explains the rules.
//
//     two_stores_model    # exit code 1 if two run at once, or if one of the rules isn't needed
//
// The decision and its times are the product's, from store_claims.hpp. Each store would grant its
// lease at any moment. Time passes in ticks, between which anything may happen, or nothing.
#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <string>
#include <string_view>
#include <vector>

#include "chaos/model/search.hpp"
#include "membership/addons/leases/rules/store_claims.hpp"

namespace memberd::model {
namespace {

using failover::StoreClaim;
using failover::StoreVerdict;
using Ticks = std::uint8_t;

constexpr Ticks ticks_of(Duration time) {
    return static_cast<Ticks>(time / std::chrono::milliseconds(500));
}

enum class Without : std::uint8_t {
    Settling,
    Objection,
    Lingering,
    Start,
    None
};
constexpr std::array kRuleTexts{"a candidate outside the usual store waits for objections",
                                "a claim that isn't cleared yet holds back a candidate too",
                                "a claim outlasts the restart of its agent",
                                "an agent that has just started clears no candidate"};

class TwoStoresModel {
  public:
    struct Machine {
        StoreClaim program = StoreClaim::None;    // what it would tell its agent
        StoreClaim announced = StoreClaim::None;  // by its agent
        Ticks announced_for = 0;
        StoreClaim heard = StoreClaim::None;  // what the other agent knows of `announced`
        Ticks unheard_for = 0;
        StoreClaim lingering = StoreClaim::None;  // at the other agent
        Ticks lingers_for = 0;
        Ticks starts_for = 0;     // its agent, which doesn't know its program's claim for so long
        bool is_deaf = false;     // Its agent hasn't heard the other one since its start.
        bool is_new_run = false;  // The other agent hasn't heard of that start.
    };

    struct State {
        std::array<Machine, 2> machines;
        bool has_restarted = false;
    };

    // The second machine is never in the usual store. `winner` wins a tie.
    TwoStoresModel(Without without, bool is_first_usual, std::size_t winner)
        : without_(without),
          is_first_usual_(is_first_usual),
          winner_(winner) {}

    static std::uint64_t fingerprint(const State& state) { return hash_of_bytes(state); }

    static std::string_view violation(const State& state) {
        const auto runs = [](const Machine& one) { return one.program == StoreClaim::Held; };
        return std::ranges::all_of(state.machines, runs) ? "Now both run." : "";
    }

    void expand(const State& state, const auto& visit) const {
        if (std::ranges::all_of(state.machines, may_wait)) {
            State next = state;
            std::ranges::for_each(next.machines, pass_time);
            visit(next, [] { return std::string("time passes"); });
        }
        for (const std::size_t index : {0U, 1U}) {
            const auto step = [&](bool is_possible, const char* text, const auto& change) {
                if (is_possible) {
                    State next = state;
                    change(next, next.machines.at(index));
                    visit(next, [=] { return std::string(index == 0 ? "ash: " : "elm: ") + text; });
                }
            };
            add_program_steps(state.machines.at(index), index, step);
            add_agent_steps(state, index, step);
        }
    }

  private:
    static bool is_unheard(const Machine& one) {
        return one.heard != one.announced || one.is_new_run;
    }

    // The assumptions: gossip arrives in time, and a starting agent soon hears of all claims.
    static bool may_wait(const Machine& one) {
        const bool is_uninformed = one.is_deaf || (one.program >= StoreClaim::Cleared &&
                                                   one.announced < StoreClaim::Cleared);
        return !(is_unheard(one) &&
                 one.unheard_for + 1 >= ticks_of(failover::kClaimSpreadsWithin)) &&
               !(is_uninformed && one.starts_for <= 1);
    }

    static void pass_time(Machine& one) {
        one.unheard_for = static_cast<Ticks>(is_unheard(one) ? one.unheard_for + 1 : 0);
        if (one.announced != StoreClaim::None) {
            one.announced_for = std::min(static_cast<Ticks>(one.announced_for + 1),
                                         ticks_of(failover::kClaimSettlesAfter));
        }
        for (Ticks* const left : {&one.lingers_for, &one.starts_for}) {
            *left = static_cast<Ticks>(std::max(*left - 1, 0));
        }
        one.lingering = one.lingers_for > 0 ? one.lingering : StoreClaim::None;
    }

    // LeaseStores::on_use()
    [[nodiscard]] failover::ClaimDecision decide(const State& state, std::size_t index) const {
        const Machine& own = state.machines.at(index);
        const Machine& other = state.machines.at(1 - index);
        std::vector<failover::RivalClaim> rivals;
        const StoreClaim weakest =
            without_ == Without::Objection ? StoreClaim::Cleared : StoreClaim::Tentative;
        for (const StoreClaim claim : {other.heard, other.lingering}) {
            if (claim >= weakest && !own.is_deaf) {
                rivals.push_back({claim, index != winner_});
            }
        }
        const bool is_usual = index == 0 && is_first_usual_;
        const bool has_settled = is_usual || without_ == Without::Settling ||
                                 own.announced_for >= ticks_of(failover::kClaimSettlesAfter);
        const bool has_started = own.starts_for == 0 || without_ == Without::Start;
        return failover::decide_claim({own.program, is_usual, has_settled && has_started}, rivals);
    }

    // StoreClearance. A verdict may be lost, or come too late to count.
    void add_program_steps(const Machine& own, std::size_t index, const auto& step) const {
        step(own.program == StoreClaim::None, "a candidate starts",
             [](State&, Machine& next) { next.program = StoreClaim::Wanted; });
        step(own.program == StoreClaim::Cleared, "it acquires the lease",
             [](State&, Machine& next) { next.program = StoreClaim::Held; });
        step(own.program != StoreClaim::None, "its program ends", [](State&, Machine& next) {
            next.program = next.announced = StoreClaim::None;
            next.announced_for = 0;
        });
        for (const bool is_answered : {true, false}) {
            step(own.program != StoreClaim::None,
                 is_answered ? "it gets a verdict" : "it asks, but gets no verdict",
                 [&](State& whole, Machine& next) {
                     const auto [verdict, announced] = decide(whole, index);
                     next.announced = announced;
                     next.announced_for =
                         announced == StoreClaim::None ? Ticks{0} : next.announced_for;
                     if (is_answered) {
                         next.program =
                             verdict == StoreVerdict::Clear ? announced : StoreClaim::Wanted;
                     }
                 });
        }
    }

    // LeaseStores::on_member_changed()
    void add_agent_steps(const State& state, std::size_t index, const auto& step) const {
        const Machine& own = state.machines.at(index);
        step(is_unheard(own), "the other agent hears its claim", [this](State&, Machine& next) {
            if (next.is_new_run && without_ != Without::Lingering) {
                next.lingering = next.heard;
                next.lingers_for = ticks_of(failover::kClaimLasts);
            }
            next.heard = next.announced;
            next.is_new_run = false;
            next.unheard_for = 0;
        });
        step(!state.has_restarted && !is_unheard(own), "its agent restarts",
             [](State& whole, Machine& next) {
                 whole.has_restarted = next.is_deaf = next.is_new_run = true;
                 next.announced = StoreClaim::None;
                 next.announced_for = 0;
                 next.starts_for = ticks_of(failover::kClaimsKnownAfter);
             });
        step(own.is_deaf, "its agent gets the member list",
             [](State&, Machine& next) { next.is_deaf = false; });
    }

    Without without_;
    bool is_first_usual_;
    std::size_t winner_;
};

Verdict check_two_stores(Without without) {
    Verdict sum;
    for (const bool is_first_usual : {true, false}) {
        for (const std::size_t winner : {0U, 1U}) {
            TwoStoresModel model(without, is_first_usual, winner);
            Verdict verdict = search(model, {});
            if (!verdict.violation.empty()) {
                return verdict;
            }
            sum.state_count += verdict.state_count;
        }
    }
    return sum;
}

int check_all_rules() {
    const Verdict verdict = check_two_stores(Without::None);
    for (const std::string& step : verdict.schedule) {
        std::printf("  %s\n", step.c_str());
    }
    bool is_good = verdict.violation.empty();
    std::printf("%zu states: %s\n", verdict.state_count,
                is_good ? "never two at once" : verdict.violation.c_str());
    for (std::size_t i = 0; is_good && i < kRuleTexts.size(); ++i) {
        is_good = !check_two_stores(static_cast<Without>(i)).violation.empty();
        std::printf("%s: %s\n", kRuleTexts[i], is_good ? "else two run at once" : "NOT NEEDED");
    }
    return is_good ? 0 : 1;
}

}  // namespace
}  // namespace memberd::model

int main() {
    return memberd::model::check_all_rules();
}
