// Three machines, each with an agent and at most one process of a service; a database; and a client
// that writes each key whenever a process would serve it. membership/client/handoff/README.md has
// the invariants that this checks, and what it abstracts.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "chaos/model/handoff/processes.hpp"

namespace memberd::handoff::model {

constexpr std::uint8_t kLimit = 5;                // the default, in ticks
constexpr std::uint8_t kAwaitedMax = 3 * kLimit;  // how long the peers wait for a stuck callback

// In ticks of 2 s.
constexpr std::uint8_t kDetected = 2;  // a frozen or isolated machine; also kAnswerTimeout
constexpr std::uint8_t kRequestMax = 12;
constexpr std::uint8_t kItemsKilled = 6;  // after a machine has lost the vote, or its agent

enum class Program : std::uint8_t {
    WriteBehind,   // a database, and `give` flushes
    WriteThrough,  // a database, and no `give`
    Transfer,      // no database and one replica: `take` fetches, and `give` saves nothing
    Replicas,      // no database and two replicas
    ReplicasWithGive,
    Guarded,  // as Replicas, but without `may_lose_writes`
    Items,    // `memberctl run --each`: a key is a work item, and its value says that it runs
};

struct Setup {
    Program program = Program::WriteBehind;
    std::size_t running = 2;  // at first
    std::uint8_t events = 2;
    // False: a process that looks sees the present state of all peers. True: of any subset.
    bool delays_each_report = false;
    // The third machine has other `copies` and another `limit`; if guarded, `may_lose_writes`
    // instead.
    bool has_odd_one = false;
    bool starts_apart = false;     // The third machine is isolated before it has met the others.
    bool do_seeds_refuse = false;  // Else the machines beyond a partition are silent seeds.
    // The processes take their steps in one fixed order. Events still come at any point.
    bool is_ordered = false;
    // Events and repairs come only while all processes wait, but a callback may still hang.
    bool is_coarse = false;
    bool is_reduced = true;  // see Model::canonical()
    // The first events, in this order: each as Action::text() has it.
    std::vector<std::string> script = {};
};

// The first eleven count as events: faults, and planned changes.
enum class Act : std::uint8_t {
    Start,
    Stop,
    Crash,
    Stall,
    Freeze,
    HangCallback,
    KillAgent,
    StopAgent,
    Isolate,
    Unreach,  // A partial partition. It comes only where Setup::script names it.
    SlowRequest,
    Resume,
    ReturnAgent,
    RenameAgent,
    Heal,
    Reach,
    EndRequest,
    Look,
    EndCallback,
    Wait,
};

struct Action {
    Act act = Act::Wait;
    std::uint8_t machine = 0;
    Mask news = 0;  // for Look: the peers whose present state it sees

    [[nodiscard]] bool is_event() const { return act <= Act::SlowRequest; }

    [[nodiscard]] std::string text() const;

    bool operator==(const Action&) const = default;
};

enum class Agent : std::uint8_t {
    Up,
    Leaving,
    Down
};
enum class Pause : std::uint8_t {
    None,
    Callback,
    Process,
    Machine
};
enum class Phase : std::uint8_t {
    Joining,
    Serving,
    Stopping
};

// The value of a key is the rank of its write among those that still exist. 0: no value.
using Values = std::array<std::uint8_t, kKeys>;

struct Machine {
    std::uint32_t state = 0;  // of its process, in Processes; 0: it has none
    std::array<Shown, kMachines> view = {};
    Values values = {};
    Agent agent = Agent::Up;
    Pause pause = Pause::None;
    Phase phase = Phase::Joining;
    std::uint8_t pause_ticks = 0;
    std::uint8_t phase_ticks = 0;     // also while its agent is leaving
    std::uint8_t callback_ticks = 0;  // while its callback hangs or fails
    std::uint8_t lives = 0;
    std::uint8_t returns = 0;
    std::uint8_t epoch = 0;
    bool is_renamed = false;
    bool is_absent = false;  // It has been beyond a limit, so its values count as lost in a crash.
    bool is_fenced = false;  // That happened inside a callback, whose writes a row version refuses.
};

// Has no padding, because it is hashed as bytes.
struct World {
    std::array<Machine, kMachines> machines = {};
    std::uint32_t request_fingerprint = 0;
    Values database = {};
    Values owed = {};  // No process may serve an older value.
    std::uint8_t events_left = 0;
    std::uint8_t calm_ticks = 0;  // since the last fault ended, or the last event
    std::uint8_t isolated = 0;    // the machine, plus 1
    std::uint8_t isolated_ticks = 0;
    std::uint8_t unreached = 0;  // the machine that most members can't reach, plus 1
    std::uint8_t requester = 0;  // the machine with the slow request, plus 1
    std::uint8_t request_ticks = 0;
    Mask request_replicas = 0;
    bool has_had_fault = false;  // other than a slow request
    bool has_split_brain = false;
    // Only if guarded: the peers with an instance, as each agent last knew; and who has left.
    std::array<Mask, kMachines> hosts = {};
    Mask left = 0;
    std::array<Mask, kMachines> replaced = {};  // the copies that an agreed ring has left out
    std::array<Mask, kMachines> voters = {};    // as each agent has saved them
    std::array<std::uint8_t, kMachines> outvoted_ticks = {};  // only for work items
    Mask outlived = 0;  // by some agent, which hasn't met it since

    bool operator==(const World& other) const;
};

class Model {
  public:
    explicit Model(const Setup& setup) : setup_(setup) {}

    // All first instances have their keys.
    World initial();

    struct Successor {
        Action action;
        World world;
        const char* violation = nullptr;
    };

    std::vector<Successor> successors(const World& world);

    // Equal for two worlds that have the same future. Only for comparison.
    [[nodiscard]] World canonical(World world) const;

    // For a counterexample.
    [[nodiscard]] std::string describe(const World& world) const;

    Processes processes;

  private:
    [[nodiscard]] bool has_database() const { return setup_.program <= Program::WriteThrough; }

    [[nodiscard]] bool is_guarded() const { return setup_.program >= Program::Guarded; }

    [[nodiscard]] bool has_items() const { return setup_.program == Program::Items; }

    [[nodiscard]] const ProcessState& process(std::size_t i) const;
    [[nodiscard]] bool runs(std::size_t i) const;
    [[nodiscard]] bool can_reach(std::size_t from, std::size_t to) const;
    [[nodiscard]] bool can_call(std::size_t from, std::size_t to) const;
    [[nodiscard]] bool can_end_callback(std::size_t i) const;
    [[nodiscard]] std::uint8_t limit_of(std::size_t i) const;
    [[nodiscard]] bool is_overdue(std::size_t i) const;
    [[nodiscard]] bool is_allowed(Action event) const;
    [[nodiscard]] bool has_open_fault() const;
    [[nodiscard]] Shown published(std::size_t i) const;
    [[nodiscard]] Shown shown_to(std::size_t i, std::size_t peer) const;
    [[nodiscard]] Input input(std::size_t i, Call call) const;
    [[nodiscard]] std::vector<Action> steps() const;
    [[nodiscard]] std::vector<Action> faults_and_repairs();

    void perform(Action action);
    void cause(Action action);
    void start(std::size_t i);
    void note_departure(std::size_t i);
    void end(std::size_t i);
    void hear(std::size_t i, Mask news);
    void advance(std::size_t i);
    void check_stuck_loss(std::size_t i);
    void drive(std::size_t i);
    void end_callback(std::size_t i);
    void wait();
    void tick(std::size_t i);
    void mark_absent(std::size_t i);
    void forgive_losses();
    [[nodiscard]] std::uint8_t best_kept(std::size_t key, bool counts_replaced) const;
    void note_agreement(std::size_t i);
    [[nodiscard]] bool misses_unknown_peer(std::size_t i) const;
    void check_guarded();
    void leave(std::size_t i);
    void gossip();
    void note_settled_ring(std::size_t i);
    [[nodiscard]] bool may_end_with_keys(std::size_t i) const;
    bool lose_vote(std::size_t i);
    void tick_items(std::size_t i);
    Mask run_items();
    void check_eviction(std::size_t i);
    bool write(std::size_t i, std::size_t key, Mask replicas, std::uint32_t fingerprint);
    Mask serve();
    void check_at_rest(Mask served);
    void normalize(std::size_t key);
    void normalize();
    void require(bool holds, const char* violation);

    const Setup setup_;
    World w_;  // the one that is being changed
    const char* violation_ = nullptr;
};

}  // namespace memberd::handoff::model
