// Three machines with a hot standby each, one lease store, and a program that has data. Supervisor,
// LeaseMachine, Standbys and LeaseWitness are the product's; this is the shell around them.
//
// A primary accepts writes from the moment at which --on-active begins, and a demoted program
// replicates from the address. Like Redis, a program fails its hooks until it answers.
//
// A driver's program has its data in memory, so a kill destroys that. Its unit starts and stops
// only outside a term, as the drop-in makes it.
//
// A shared disk is mounted with the promotion. Its unmount is as slow as can be: it ends only just
// before its machine writes `free`, or with the machine's power. The same holds for work outside a
// unit's cgroup, which its ExecStop= ends, so Machine::has_disk stands for both.
//
// The store applies a transaction at once or never. failover_model covers writes that come late,
// stale reads, clock drift, paused machines and dead disks.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "chaos/model/fake_agent.hpp"
#include "chaos/model/memory_store.hpp"
#include "membership/addons/failover/supervisor/supervisor.hpp"

namespace memberd::failover::model {

inline constexpr std::array<const char*, 3> kNames{"oak", "ash", "elm"};
inline constexpr Duration kStartTakes = std::chrono::milliseconds(300);
inline constexpr Duration kCheckDelay = std::chrono::seconds(2);  // of a late result

struct Scenario {
    const char* name = "";
    StoreProperties store;
    bool is_unit = false;  // systemd says when it has started, and restarts it
    bool has_driver = false;
    bool lacks_check = false;  // No machine has a standby check, so none ever reports a failure.
    bool shares_disk = false;
    bool has_fence = false;  // It resets the holder's machine.
    bool has_stop_command = false;
};

// One run of the program.
struct Run {
    int number = 0;
    Instant answers_at;
    Instant restarts_at = kNever;  // by an operator's order, which waits for a drain
    bool answers = false;
    bool fails_to_start = false;
    bool is_demoted = false;
    bool is_promoted = false;
    bool is_paused = false;   // by the hook that prepares a move
    bool has_served = false;  // Its promotion has succeeded.
    bool is_astray = false;   // It doesn't replicate until its next demotion.
};

struct Hook {
    std::size_t program = kOnActive;
    Instant ends_at;
    std::string variable;
    int run = 0;  // the one that was there when the hook began
    bool fails = false;
    bool is_faulty = false;
};

// Each lasts until Machine::troubled_until.
enum class Trouble : std::uint8_t {
    Frozen,  // the supervisor
    Lags,
    Hangs,  // the program
    LateChecks,
    LateShell,  // The watchdog or D-Bus stalls: no report arrives, and the deadline isn't enforced.
    NoReports,
    NoStore,
    NoWitnesses,
    Slow,  // a hook, a start, or the restart of the supervisor
    Count
};

// What is true of a machine's data, and which no supervisor knows.
struct Data {
    bool has_original = false;  // what the first machine had before there was a lease
    bool has_last_write = true;
    bool is_stale = false;
    bool is_entitled = false;  // to take over
    Duration missed{};         // of one holder's healthy service, without a break
    Duration followed{};       // the same while it replicated and could report
};

struct Machine {
    std::string name;
    std::optional<FakeAgent> agent;  // Nothing: the machine is off.
    std::optional<Supervisor> supervisor;
    Instant starts_at;  // the machine, if it is off, and its supervisor
    Instant wake_at;
    std::vector<WatchdogReport> reports;
    std::vector<StoreNews> news;
    std::vector<Answer> answers;
    Instant store_timeout_at = kNever;
    Instant deadline = kNever;  // of the watchdog
    Instant address_until;
    int address_run = 0;  // the run that was there when the machine took the address
    std::optional<Run> run;
    std::vector<Hook> hooks;
    int failed_demotions = 0;  // in a row
    bool is_ending = false;
    bool has_disk = false;
    bool is_forced = false;    // by an operator's move that hasn't promoted it yet
    bool has_drained = false;  // and has not released the lease yet
    bool seen_fit = false;     // the latest results of its checks
    // These two follow a planned move to this machine. Any further fault cancels them.
    Duration will_hang_for{};    // its program, once it serves and the cluster has settled
    Instant yields_by = kNever;  // because of that hang
    Instant seen_sick_since = kNever;
    std::array<Instant, static_cast<std::size_t>(Trouble::Count)> troubled_until{};
    Data data;
};

class World {
  public:
    // The first machine has the data and the worst priority. The empty ones follow 0.3 s apart.
    explicit World(const Scenario& chosen);

    // Runs until signature() changes, or age() does, or an invariant breaks.
    void step();
    // All that the search tells states apart by, except for time.
    [[nodiscard]] std::uint64_t signature() const;
    // 0 just after a change of the signature, 1 from 2 s later, 2 from 5 s later.
    [[nodiscard]] int age() const;
    // A holder serves, all standbys are in its set, and no fault lasts.
    [[nodiscard]] bool is_settled() const;
    // Nothing new will happen without a further fault.
    [[nodiscard]] bool is_at_rest() const;
    [[nodiscard]] std::string describe() const;

    [[nodiscard]] bool has(const Machine& machine, Trouble trouble) const {
        return now < machine.troubled_until.at(static_cast<std::size_t>(trouble));
    }

    [[nodiscard]] bool has_address(const Machine& machine) const {
        return now < machine.address_until;
    }

    // For faults:
    void begin_fault();
    void trouble(Machine& machine, Trouble trouble, Duration lasts);
    void end_run(Machine& machine);
    void end_supervisor(Machine& machine, Duration returns_in);
    void cut_power(Machine& machine, Duration lasts);
    void operate(const Transaction& transaction);

    const Scenario* scenario;
    Instant now{std::chrono::seconds(1000)};
    std::array<Machine, kNames.size()> machines;
    MemoryStore store;
    Instant calm_at = now;          // when the last fault ends
    Instant switch_on_at = kNever;  // `memberctl start`
    std::string violation;

  private:
    bool run_one_supervisor();
    void work(Machine& machine);
    void pass_time();
    void fire_timers(Machine& machine);
    void follow_run(Machine& machine);
    void start_supervisor(Machine& machine);
    void start_run(Machine& machine);
    void start_hook(Machine& machine, const action::Start& start);
    void end_hook(Machine& machine, const Hook& hook);
    void kill_all(Machine& machine, std::int32_t number);
    void kill_hook(Machine& machine, std::size_t program);
    void fence(Machine& machine);
    void end_watchdog(Machine& machine);
    void send(Machine& machine, const Transaction& transaction);
    StoreReply apply(const Transaction& transaction);
    void perform(Machine& machine, const Action& action);

    // In invariants.cpp:
    [[nodiscard]] const Machine* primary() const;
    [[nodiscard]] bool replicates(const Machine& machine) const;
    [[nodiscard]] Instant untroubled_at(const Machine& machine) const;
    [[nodiscard]] bool is_untroubled_replica(const Machine& machine) const;
    [[nodiscard]] bool may_take(const Machine& machine) const;
    void replicate(Duration time);
    void check_promotion(const Machine& machine);
    void check_machine(const Machine& machine);
    void check();
    void expect(bool is_true, const char* invariant, const Machine* machine = nullptr);

    int run_count_ = 0;
    std::uint64_t store_signature_ = 0;
    Instant changed_at_ = now;
    bool was_drained_ = false;  // the last term, so its last write must survive
};

}  // namespace memberd::failover::model
