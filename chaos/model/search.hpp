// The search of all model checkers: it visits each state that a model can reach once, and returns
// the schedule that leads to the first violation of an invariant.
//
// A model has these members:
//
//     using State = ...;                                 // copyable
//     std::uint64_t fingerprint(const State&);           // equal for states that count as one
//     std::string_view violation(const State&);          // the broken invariant; empty: none
//     void expand(const State&, const auto& visit);      // visit(State next, describe) for each
//                                                        // step; describe() returns its text
//
// violation() sees the result of every step, so it may depend on more than the fingerprint does. A
// model may also have:
//
//     // Sees each state only once, before expand().
//     std::string_view costly_violation(const State&);
//     // The step to this state closes a cycle. Empty: that is no livelock. Only for DepthFirst.
//     std::string_view cycle_violation(const State&);
//
// expand() must be deterministic: the search keeps only the number of each step, and replays them
// to print a schedule. Two states with one fingerprint count as one, so a collision of the 64 bits
// can hide a state, but can't invent a violation. Among 100 million states, two collide with a
// chance of 0.03 %.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace memberd::model {

// A fingerprint for a value without padding.
template <typename Plain>
std::uint64_t hash_of_bytes(const Plain& plain) {
    static_assert(std::has_unique_object_representations_v<Plain>);
    std::array<std::uint64_t, (sizeof(Plain) + 7) / 8> words{};
    std::memcpy(words.data(), &plain, sizeof plain);
    std::uint64_t hash = 0;
    for (const std::uint64_t word : words) {
        hash = (hash ^ word) * 0xbf58476d1ce4e5b9;
        hash = (hash ^ (hash >> 32U)) * 0x94d049bb133111eb;
        hash ^= hash >> 29U;
    }
    return hash;
}

// A set in one array: std::unordered_set costs three cache misses for each lookup.
class Fingerprints {
  public:
    // False if the set has it already.
    bool insert(std::uint64_t fingerprint) {
        if (2 * count_ >= cells_.size()) {
            count_ = 0;
            for (const std::uint64_t known : std::exchange(cells_, Cells(2 * cells_.size()))) {
                count_ += known != kEmpty && place(known) ? 1U : 0U;
            }
        }
        const bool is_new = place(fingerprint == kEmpty ? 1 : fingerprint);
        count_ += is_new ? 1U : 0U;
        return is_new;
    }

    [[nodiscard]] std::size_t size() const { return count_; }

  private:
    using Cells = std::vector<std::uint64_t>;
    static constexpr std::uint64_t kEmpty = 0;

    bool place(std::uint64_t fingerprint) {
        std::size_t at = fingerprint & (cells_.size() - 1);
        while (cells_[at] != kEmpty && cells_[at] != fingerprint) {
            at = (at + 1) & (cells_.size() - 1);
        }
        return std::exchange(cells_[at], fingerprint) == kEmpty;
    }

    Cells cells_ = Cells(1024);
    std::size_t count_ = 0;
};

enum class SearchOrder : std::uint8_t {
    BreadthFirst,  // finds a shortest schedule
    DepthFirst     // keeps few states in memory
};

// A schedule: for each step, its place among those that expand() offers.
using Steps = std::vector<std::uint32_t>;

// For a caller that wants more than the first violation. Others call search().
template <typename Model>
class Search {
  public:
    using State = typename Model::State;
    // Returns true to go on. The search never expands a state that violates an invariant.
    using OnViolation =
        std::function<bool(std::string_view violation, const State& state, const Steps& steps)>;

    // `model` must outlive this.
    Search(Model& model, SearchOrder order, OnViolation on_violation)
        : model_(model),
          is_deep_(order == SearchOrder::DepthFirst),
          on_violation_(std::move(on_violation)) {}

    // Returns the number of states, with the first. Call it once.
    std::size_t run(const State& first) {
        reach({}, State(first));
        while (!is_over_ && !open_.empty()) {
            const Open from = std::move(is_deep_ ? open_.back() : open_.front());
            is_deep_ ? open_.pop_back() : open_.pop_front();
            if (is_deep_) {
                origins_.resize(from.origin.parent);
            }
            if (!kSeeksCycles || admit(from.origin, from.state)) {
                expand(from);
            }
        }
        return known_.size();
    }

  private:
    // Every cycle leads back to the present path only if the search follows each step to its end
    // before it looks at the next. That keeps more states open, so other models don't pay for it.
    static constexpr bool kSeeksCycles =
        requires(Model& model, const State& state) { model.cycle_violation(state); };
    static constexpr bool kHasCostlyCheck =
        requires(Model& model, const State& state) { model.costly_violation(state); };

    struct Origin {
        std::uint32_t parent = 0;  // its place in origins_, from 1 on. 0: this is the first state
        std::uint32_t step = 0;
    };

    struct Open {
        Origin origin;
        State state;
    };

    void expand(const Open& from) {
        if constexpr (kHasCostlyCheck) {
            if (report(model_.costly_violation(from.state), from.origin, from.state)) {
                return;
            }
        }
        origins_.push_back(from.origin);
        Origin origin{static_cast<std::uint32_t>(origins_.size()), 0};
        model_.expand(from.state, [&](State next, const auto& /*describe*/) {
            reach(origin, std::move(next));
            ++origin.step;
        });
        if constexpr (kSeeksCycles) {
            std::reverse(open_.end() - origin.step, open_.end());  // The first step comes first.
        }
    }

    void reach(Origin origin, State&& state) {
        if (kSeeksCycles || (!is_over_ && admit(origin, state))) {
            open_.push_back({origin, std::move(state)});
        }
    }

    // True if the state is new, and keeps the invariants.
    bool admit(Origin origin, const State& state) {
        const std::uint64_t fingerprint = model_.fingerprint(state);
        if (report(model_.violation(state), origin, state)) {
            if (is_over_) {
                known_.insert(fingerprint);  // Only now: another step may reach it without harm.
            }
            return false;
        }
        if constexpr (kSeeksCycles) {
            path_.resize(origin.parent);
            if (std::ranges::contains(path_, fingerprint)) {
                report(model_.cycle_violation(state), origin, state);
            }
            path_.push_back(fingerprint);
        }
        return known_.insert(fingerprint);
    }

    // False if `violation` is empty.
    bool report(std::string_view violation, Origin origin, const State& state) {
        if (violation.empty()) {
            return false;
        }
        Steps steps;
        for (; origin.parent != 0; origin = origins_[origin.parent - 1]) {
            steps.push_back(origin.step);
        }
        std::ranges::reverse(steps);
        is_over_ = !on_violation_(violation, state, steps);
        return true;
    }

    Model& model_;
    const bool is_deep_;
    const OnViolation on_violation_;
    Fingerprints known_;
    std::deque<Open> open_;
    std::deque<Origin> origins_;       // of all expanded states; depth first, of the present path
    std::vector<std::uint64_t> path_;  // the fingerprints of the present path, to find cycles
    bool is_over_ = false;
};

struct Verdict {
    std::size_t state_count = 0;
    std::string violation = {};  // Empty: the invariants hold in all states.
    std::vector<std::string> schedule = {};
};

// The texts of the steps that have these numbers, beginning at `state`.
template <typename Model>
std::vector<std::string> replay(Model& model, typename Model::State state, const Steps& steps) {
    using Node = typename Model::State;
    std::vector<std::string> texts;
    std::optional<Node> current(std::move(state));
    for (const std::uint32_t wanted : steps) {
        const Node from = std::move(*current);
        std::uint32_t step = 0;
        model.expand(from, [&](Node next, const auto& describe) {
            if (step++ == wanted) {
                texts.emplace_back(describe());
                current.emplace(std::move(next));
            }
        });
    }
    return texts;
}

template <typename Model>
Verdict search(Model& model,
               const typename Model::State& first,
               SearchOrder order = SearchOrder::BreadthFirst) {
    Verdict verdict;
    Steps schedule;
    const auto keep = [&](std::string_view violation, const auto& /*state*/, const Steps& steps) {
        verdict.violation = violation;
        schedule = steps;
        return false;
    };
    verdict.state_count = Search<Model>(model, order, keep).run(first);
    verdict.schedule = replay(model, first, schedule);
    return verdict;
}

}  // namespace memberd::model
