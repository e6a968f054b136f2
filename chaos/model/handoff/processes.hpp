// Numbers the states of single processes, and remembers each step between them. So the product's
// code runs once for each pair of a state and an input, and a state of the whole world is a few
// small numbers.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <ostream>
#include <string>
#include <unordered_map>
#include <vector>

#include "chaos/model/handoff/memo.hpp"
#include "chaos/model/handoff/rules.hpp"

namespace memberd::handoff::model {

constexpr std::size_t kMachines = 3;
// Their preference lists are (c, a, b), (c, b, a), (a, b, c) and (b, c, a). A slow request holds
// the first.
constexpr std::size_t kKeys = 4;
// Shorter than any timeout but kDrainGrace.
constexpr std::chrono::seconds kTick{2};

// How long the winner of a vote leaves work items alone, with the default settings.
constexpr std::chrono::seconds kTakeoverTime{14};

constexpr Time kStart{std::chrono::hours(1)};

using Mask = std::uint8_t;  // of keys, or of machines

constexpr bool has_bit(Mask mask, std::size_t bit) {
    return ((static_cast<unsigned>(mask) >> bit) & 1U) != 0;
}

constexpr Mask bit(std::size_t index) {
    return static_cast<Mask>(1U << index);
}

constexpr Mask kAllKeys = bit(kKeys) - 1;

// What an agent shows of an instance: the number of its WireState times 4, plus these. 0: nothing.
using Shown = std::uint32_t;
constexpr Shown kHasWeight = 1;
constexpr Shown kIsRenamed = 2;

// The instance as the ring has it, without its state.
constexpr Shown place_on_ring(Shown shown) {
    return shown == 0 ? 0 : 4 + (shown & (kHasWeight | kIsRenamed));
}

enum class Call : std::uint8_t {
    Advance,
    WorkDone,
    WorkOverdue,
    Tick,
    Resume,  // after it has stopped its work items
    AdmitOwner,
    AdmitReplica
};

// What the agent says of its seeds.
enum class Seeds : std::uint8_t {
    Met,
    Silent,
    SeeksCluster
};

// Has no padding, because it is hashed as bytes.
struct Input {
    std::uint32_t state = 0;
    std::array<Shown, kMachines> view = {};
    std::uint32_t token = 0;
    Call call = Call::Advance;
    std::uint8_t key = 0;
    Contact contact = Contact::Current;
    std::uint8_t returns = 0;
    std::uint8_t epoch = 0;
    bool is_cut_off = false;
    bool is_holding = false;
    bool is_renamed = false;
    Mask silent = 0;  // the silent machines that had an instance, as far as its agent knows
    Seeds seeds = Seeds::Met;
    Mask voters = 0;  // that its agent has saved
    bool is_stopping = false;

    bool operator==(const Input&) const = default;
};

struct ProcessState {
    std::unique_ptr<Rules> rules;
    Config config;
    std::uint32_t random = 0;
    std::size_t machine = 0;
    std::uint64_t unix_ms = 0;  // Its wall clock stands still, but is ahead of an earlier life's.
    Time now;                   // Each state has its own clock: only ages matter.
    Input cause;
    Outputs outputs;
    Shown wire = 0;
    std::uint32_t class_before_look = 0;  // the first state with the same Rules::hash_before_look()
    std::optional<Work::Kind> work;
    Mask work_keys = 0;
    std::array<Mask, kMachines> fetches = {};  // the keys to ask each machine for
    Mask sources = 0;
    Mask has = 0;
    Mask known = 0;  // the machines on its ring
    Mask owners = 0;
    bool has_settled_report = false;  // It is guarded, knows the ring, and has finished its round.
    Mask blamed = 0;                  // the machines that the latest call found late
};

struct Admissions {
    Mask keys = 0;
    Mask owned = 0;  // by the ring of the view
    std::array<Mask, kKeys> replicas = {};
    std::array<std::uint32_t, kKeys> fingerprints = {};
};

class Processes {
  public:
    Processes();

    // Each returns the number of a state, which is never 0.
    std::uint32_t start(std::size_t machine, std::uint32_t life, const Config& config);
    std::uint32_t step(const Input& input);

    Admissions admit(Input input);
    // Input::key has the machines that the process doubts.
    bool lose_vote(const Input& input);

    const ProcessState& operator[](std::uint32_t number) const { return states_[number]; }

    [[nodiscard]] std::uint32_t count() const { return static_cast<std::uint32_t>(states_.size()); }

    // One line of JSON: the calls that lead to this state, each with its results.
    void write_trace(std::uint32_t number, std::ostream& out);

  private:
    const ServiceTable& table_of(const std::array<Shown, kMachines>& view);
    ServiceView view_of(const Input& input);
    std::optional<Work> apply(const Input& input, ProcessState& state);
    ProcessState state_after(const Input& input);
    Admissions admissions_of(const Input& input);
    std::uint32_t intern(ProcessState state);

    std::array<std::string, kKeys> keys_;
    std::deque<ProcessState> states_;
    std::unordered_map<std::uint64_t, std::uint32_t> numbers_;
    std::unordered_map<std::uint64_t, std::uint32_t> classes_;
    std::vector<WireState> wires_;
    std::map<std::pair<std::array<std::uint32_t, 6>, std::string>, Shown> wire_numbers_;
    std::map<std::array<Shown, kMachines>, ServiceTable> tables_;
    Memo<Input, std::uint32_t> steps_;
    Memo<Input, Admissions> admissions_;
    Memo<Input, bool> votes_;
};

// The same for WriteOrder.
void write_order_trace(std::ostream& out);

}  // namespace memberd::handoff::model
