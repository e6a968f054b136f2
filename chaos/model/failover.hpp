// The rules of failover for two machines with one lease, reduced until a program can visit all
// states. membership/addons/leases/rules/README.md explains the rules; failover_model.cpp looks for
// a state in which both machines run the command.
//
// Whoever changes a rule in the code changes it here too. Each function names the code that it
// stands for.
//
// Time passes in ticks. Between two of them, anything may happen in any order, or nothing. So a
// machine that is frozen, cut off or without a store just does nothing. Only the order of the real
// times matters, so a few ticks are enough. A clock may be 10 % slow: so a holder relies on a write
// for as long as others wait, and no less.
//
// More may happen here than in reality. For example, a command starts whenever it may. That can
// only add states in which two run. It also saves states: a second write without an answer can do
// no harm that the first one alone couldn't.
//
// With dead disks, a command may become one that can't be killed. Then all use --fence, and nobody
// is paused. Whoever kills memberctl then has told it to end before, and given it 10 s.
//
// Not here: several leases, `move`, and a store that is restored. And between a pause
// of a machine and its next write, no bucket looks at the condition of a write first, and writes
// later.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace memberd::model {

using Byte = std::uint8_t;

enum class Rule : Byte {
    Condition,
    Clocks,
    Question,
    AgentClock,
    AllExtend,
    Grant,
    Unanswered,
    Silence,
    YoungAgent,
    Gap,
    Ended,
    Free,
    OldState,
    SecondWrite,
    ThirdWrite,
    Alone,
    Stuck,
    SurvivorGrant,
    SurvivorFree,
    StuckFirst,
    None
};

// Which witnesses a write names.
enum class Witnesses : Byte {
    NoWrite,
    Taken,  // the first write to a bucket: nothing runs yet
    Nobody,
    Holder,  // only its own agent
    Both,
    Stuck,  // The holder can't end its command.
    Free    // The lease is free.
};

struct Write {
    Byte age = 0;  // since it was sent, by the clock of its sender
    Witnesses witnesses = Witnesses::NoWrite;
    // Witnesses that have granted a takeover since the sender's extension, one bit each:
    // LeaseValidity::Write.
    Byte gaps = 0;
};

inline constexpr Byte kPaused = 255;

// A machine with `memberctl run` and an agent.
struct Machine {
    bool holds = false;         // LeaseHolder::held_
    bool has_expired = false;   // LeaseValidity::has_expired_
    bool is_confirmed = false;  // LeaseValidity::is_confirmed_
    bool has_happened = false;  // `sent` is in the store, but the machine doesn't know that.
    Byte has_grant = 0;         // TakeoverGrants::has_grant(). 2: one of the holder's own agent
    Write found;                // its latest write that it has found in the store
    Write sent;                 // a later one without an answer
    // For those who wait. 0: it doesn't know the newest write. Else 1 + how long it has known it.
    Byte known = 0;
    std::array<Byte, 2> extended{};  // for holders: the age of each agent's latest extension
    Byte keeps = 0;                  // Its agent grants no takeover for so long.
    Byte gaps = 0;  // Witnesses that have granted since their latest extension, one bit each.
    // kPaused: it stands still, and so does its clock. Above 1: it has gone on, and may run beside
    // another one for a moment. 1: that is over, but it has not written since.
    Byte pause = 0;
    // Its command can't be killed, and may write when the disk is back. 2: and memberctl was
    // killed.
    Byte has_survivor = 0;
};

struct State {
    std::array<Machine, 2> machines;
    Byte holder = 0;  // 0: the lease is free. 1, 2: a machine has it. 3, 4: its earlier run had it.
    Witnesses witnesses = Witnesses::NoWrite;
    Witnesses late = Witnesses::NoWrite;  // a write of an earlier run that may still happen
    Byte late_from = 0;
};

// What can happen next. `text` has '#' and '@' for the names of two machines.
struct Step {
    State state;
    const char* text = "";
    std::size_t who = 0;
    std::size_t whom = 0;
};

struct Settings {
    bool is_bucket = false;
    bool has_pauses = true;
    bool has_dead_disks = false;
    Rule without = Rule::None;
};

class Failover {
  public:
    explicit Failover(const Settings& settings);

    // The next call overwrites the result.
    const std::vector<Step>& next(const State& state);

    // Whether this machine runs the command, and no pause excuses it.
    [[nodiscard]] bool runs(const State& state, std::size_t i) const;

  private:
    [[nodiscard]] bool is_without(Rule rule) const { return settings_.without == rule; }

    [[nodiscard]] int silence() const;
    [[nodiscard]] int oldest(Witnesses witnesses) const;
    [[nodiscard]] int safe_age(const Machine& machine, std::size_t i, const Write& write) const;
    [[nodiscard]] int safe_age(const Machine& machine, std::size_t i) const;
    [[nodiscard]] bool may_take(const State& state, std::size_t i) const;
    void add(State state, const char* text, std::size_t who = 0, std::size_t whom = 0);
    void tidy(State& state, std::size_t i) const;
    void hear(State& state, std::size_t i) const;
    void change(State& state, std::size_t writer) const;
    void happen(State& state, std::size_t i) const;
    void happen_late(State& state) const;
    void pass_time(const State& state);
    void write(const State& state, std::size_t i);
    void pause(const State& state, std::size_t i);
    void restart(const State& state, std::size_t i);
    void lose_disk(const State& state, std::size_t i);
    void fence(State& state, std::size_t i) const;
    void hold(const State& state, std::size_t i);
    void wait(const State& state, std::size_t i);
    void ask_for_extension(const State& state, std::size_t i, std::size_t agent);
    void ask_for_grant(const State& state, std::size_t i, std::size_t agent);

    Settings settings_;
    int limit_;  // Holders rely on a write or an extension for so many ticks: kLeaseTtl.
    int extra_;  // more ticks without a remote witness: StoreProperties::extra_ttl_alone
    std::vector<Step> steps_;
};

}  // namespace memberd::model
