// Machines with supervisors that share a store. The clock, the store and the processes are the
// test's own, so a minute passes in a moment.
//
//     FailoverCluster cluster;
//     FakeMachine& ash = cluster.add("ash");
//     cluster.pass(1s);
//     EXPECT_TRUE(ash.serves());
#pragma once

#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "chaos/model/fake_agent.hpp"
#include "chaos/model/memory_store.hpp"
#include "detector/base/random.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/addons/failover/supervisor/supervisor.hpp"

namespace memberd::failover {

class FailoverCluster;

class FakeMachine final {
  public:
    FakeMachine(FailoverCluster& cluster, const SupervisorOptions& options);

    const std::string name;
    std::optional<FakeAgent> agent;  // Nothing: it doesn't run.

    // What becomes of a request to the store.
    struct Fate {
        std::optional<Duration> happens_in = Duration::zero();  // Nothing: never.
        bool is_answered = true;
        Duration takes = Duration::zero();  // until the supervisor knows the answer, or has none
    };

    int clock_percent =
        100;  // how fast its clock is. Only change it right after FailoverCluster::add().

    // What a test may change at any time.
    bool is_paused = false;  // the whole machine, and its clock stands still
    std::function<Fate(const Transaction&)> choose_fate;
    bool is_deaf = false;             // It hears no changes from the store's watch.
    bool has_bad_connection = false;  // Requests to the store are lost or late, or have no answer.
    bool is_frozen = false;           // the supervisor, but not its guard
    bool is_cut_off = false;          // from the store
    double loses = 0;                 // the share of requests to the store, or of their answers
    bool is_alone = false;            // cut off from the agents of other machines
    bool stops_when_asked = true;     // the command, by SIGTERM
    bool can_be_killed = true;        // the command, unless it waits for a dead disk
    bool has_idle_client = false;     // The command ends when that has gone.
    bool has_busy_disk = false;       // The command waits for it again and again.
    bool has_interface = true;        // for the address
    std::string weakness;             // as in Health
    std::string failure;
    bool is_healthy = true;
    std::string unfit;
    bool is_failure_shared = false;
    bool is_withdrawn = false;
    std::optional<bool> shares_disk = false;
    std::string takeover_obstacle;
    std::optional<std::string> next_data_id;  // Its agent has it after boot_again().
    bool is_powered_off = false;              // Set by power_off(), until boot_again().
    // What --on-active switches on outside the program, and only --on-standby switches off.
    bool is_switched_on = false;
    bool start_fails = false;  // as a unit's does, which reports no start
    bool promotion_fails = false;
    bool demotion_fails = false;
    bool demotion_restarts_unit = false;
    std::set<std::string> lagging;  // A driver's prepare-move fails for these successors.
    bool can_drop_address = true;
    bool has_address = false;
    std::vector<std::string> hooks;  // each with its variable, in the order of their starts
    int kill_count = 0;              // of the running program
    int stop_count = 0;              // orderly ones
    int demotion_count = 0;
    Duration demotion_takes = Duration::zero();
    std::vector<std::string> said;  // to the user
    std::string shown_reason;       // to the cluster: why it is about to stop
    int forced_count = 0;           // how often the supervisor has killed without the guard
    Duration promotion_takes = Duration::zero();  // --on-active
    Duration saying_takes = Duration::zero();  // The supervisor stands still when it speaks next.

    void command_ends(int status);
    void unit_restarts();

    // systemd begins an ordered stop or restart, and the program still runs.
    void unit_begins_to_stop() { reports_.push_back({WatchdogReport::Kind::Stopping}); }

    // memberctl was killed, with all that it had started, and starts again.
    void start_again();

    // The whole machine was switched off, and on again.
    void boot_again();

    void power_off();

    [[nodiscard]] bool runs_program() const { return ends_at_.contains(kCommand); }

    void receives(Signal signal) { signals_.push_back(signal); }

    // Whether the command does its work: it runs, and if it is hot, --on-active was the last hook.
    [[nodiscard]] bool serves() const;

    // Two may run for a moment after a pause: the old one must first notice it.
    [[nodiscard]] bool serves_beside_others() const;

    // Set when the supervisor has ended.
    [[nodiscard]] const std::optional<Supervisor::Outcome>& outcome() const { return outcome_; }

    // When the guard kills all, if the supervisor is frozen.
    [[nodiscard]] Instant deadline() const { return deadline_; }

    // Lets the processes, and then the supervisor, do what is due.
    void step();

    // Its clock stands still in a pause.
    [[nodiscard]] Instant now() const;

    // What --prefer says, and what --fence does.
    std::optional<std::int64_t> lag;
    Instant measured_until = kNever;  // Later measurements of `lag` hang.
    std::string fence_problem;
    std::string fenced_member;

  private:
    void hear();
    void work();
    void carry_out(const action::Say& say);
    void carry_out(const action::Start& start);
    void carry_out(const action::SetDeadline& deadline);
    void carry_out(const action::AskToEnd& action);
    void carry_out(const action::PassOn& pass_on);
    void carry_out(const action::KillHook& kill);
    void carry_out(const action::KillAll& kill);
    void carry_out(const action::Force& force);
    void carry_out(const action::EndIdleConnections& action);
    void carry_out(const action::FindSurvivors& action);
    void carry_out(const action::LeaveSurvivors& action);
    void carry_out(const action::Show& show);
    void carry_out(const action::HoldAddress& hold);
    void carry_out(const action::DropAddress& action);
    void carry_out(const action::Fence& fence);
    void carry_out(const Transaction& transaction);
    void carry_out(const Question& question);
    void carry_out_kill();
    void end(std::size_t program, int status);
    void kill_all(std::int32_t number);
    Fate usual_fate();
    void watch();

    struct Late {
        Instant at;
        Answer answer;
    };

    struct Awaited {
        Instant at;
        std::shared_ptr<StoreReply> reply;
    };

    [[nodiscard]] PidSpace pid_space() const {
        return {machine_id_, machine_id_ + '/' + std::to_string(boot_), "pid"};
    }

    FailoverCluster& cluster_;
    const std::string machine_id_;  // differs also if two have the same name
    SupervisorOptions options_;
    Instant created_at_;
    Duration stood_still_ = Duration::zero();  // in all pauses
    Instant paused_until_;
    bool is_busy_ = false;
    bool is_promoted_ = false;
    Instant deadline_ = kNever;
    std::map<std::size_t, Instant> ends_at_;  // for each program that runs
    std::optional<std::int32_t> kill_;        // the latest KillAll, until all have ended
    int boot_ = 1;
    int disk_waits_ = 0;
    bool must_boot_ = false;
    std::deque<WatchdogReport> reports_;
    std::deque<StoreNews> news_;
    bool is_fencing_ = false;
    std::deque<Late> answers_;
    std::deque<Signal> signals_;
    std::optional<Awaited> awaited_;
    std::uint64_t seen_revision_ = 0;
    std::optional<Supervisor> supervisor_;
    Instant wake_at_;  // Asking the supervisor at each step would take a third of the time.
    std::optional<Supervisor::Outcome> outcome_;
};

class FailoverCluster {
  public:
    explicit FailoverCluster(const StoreProperties& store_properties = kEtcdProperties);

    FakeMachine& add(const std::string& name, SupervisorOptions options = {});

    // Nobody if there is no such machine.
    [[nodiscard]] FakeMachine* find(const std::string& name) const;

    // Fails the test if more than `count` machines serve at any time.
    void pass(Duration time);

    // Carries out a transaction after this time. `reply` may be null.
    void write(Duration in, const Transaction& transaction, std::shared_ptr<StoreReply> reply);

    const StoreProperties properties;
    Instant now{std::chrono::seconds(1000)};
    MemoryStore store;
    int count = 1;
    int request_count = 0;  // to the store
    int run_count = 0;      // of supervisors
    Random random{1};

  private:
    struct LateWrite {
        Instant at;
        Transaction transaction;
        std::shared_ptr<StoreReply> reply;
    };

    std::list<LateWrite> late_writes_;
    std::vector<std::unique_ptr<FakeMachine>> machines_;
};

}  // namespace memberd::failover
