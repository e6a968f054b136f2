// Runs many agents in one process. Each has the parts of the real one that deal with other members;
// the clock and the network are simulated.
//
// Everything that happens is an event in a queue. The same options and calls always give the same
// run, with the same trace hash. Each pair of processes and each start of a process have random
// numbers of their own. So removing one fault or member from a run doesn't change what happens to
// the others.
//
// Thread rule: one thread. Complexity: an event costs O(log events) plus the engine's work.
#pragma once

#include <cstdint>
#include <cstdio>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "chaos/sim/contract_checker.hpp"
#include "chaos/sim/engine_call.hpp"
#include "chaos/sim/event_queue.hpp"
#include "chaos/sim/history.hpp"
#include "chaos/sim/network.hpp"
#include "chaos/sim/simulated_agent.hpp"
#include "detector/base/random.hpp"
#include "gossip/engine.hpp"

namespace memberd::sim {

// Simulated time starts here. It isn't zero, because no real clock starts at zero.
inline constexpr Instant kBeginning{std::chrono::seconds(1000)};
// What the simulated wall clock shows then.
inline constexpr std::int64_t kWallSecondsAtBeginning = 1'700'000'000;

class Checker;

enum class Checks : std::uint8_t {
    On,
    Off,  // to run faster
};

// Which calls into engines are logged, one line each.
struct LogChoice {
    std::FILE* file = stdout;        // not owned
    std::vector<std::string> names;  // of the members to log; empty: all
    Duration from{};                 // since the start of the run
    Duration until = Duration::max();
    std::function<void(const EngineCall&)> listener{};  // if set, gets the calls instead of `file`
};

struct WorldOptions {
    std::uint64_t seed = 1;
    TransportKind transport = TransportKind::Stream;
    std::uint32_t connections_max = 32;  // that one process has open
    Checks checks = Checks::On;
    bool has_views = true;  // agents keep what programs see; see SimulatedAgent::Options
    EngineConfig engine;
    std::optional<LogChoice> log;  // logging turns the checks on
};

enum class Life : std::uint8_t {
    Absent,  // never started, or has ended
    Up,
    Paused,
};

// What a blocked process can't do. The Lifeguard paper blocks both directions. One direction alone
// gives a member that can't be heard, or one that can't hear.
enum class Blocking : std::uint8_t {
    Nothing,
    Sends,
    Receives,
    Both,
};

// A handshake costs each end as much CPU time as this many messages, as measured with CURVE.
inline constexpr int kMessagesInHandshake = 10;

// The speed of a slow process. With a quota it runs only during the first `run` of every `every`,
// even if it was idle before.
struct CpuLimits {
    Duration per_message{};  // to read a message and send the answers
    Duration per_timer{};    // to handle all timers that are due
    Duration run{};          // out of every `every`
    Duration every{};        // zero: no quota

    friend bool operator==(const CpuLimits&, const CpuLimits&) = default;
};

// When work ends that starts at `at` and needs `service` of CPU time.
Instant done_at(const CpuLimits& limits, Instant at, Duration service);

// Shows whether faults had an effect on a process. Counts over all its runs.
struct FaultCounters {
    std::uint64_t held = 0;            // messages delayed by a block or a pause
    std::uint64_t pauses_noticed = 0;  // pauses that the engine was told about
    Duration longest_wait{};           // until the process read a message that had arrived
    Duration longest_turn_delay{};     // of a slow process's loop
};

// The clock of one process. It can run fast or slow, by `drift_ppm` parts per million.
class LocalClock {
  public:
    LocalClock() = default;

    explicit LocalClock(std::int32_t drift_ppm) : drift_ppm_(drift_ppm) {}

    [[nodiscard]] Instant local(Instant global) const {
        return global + (global - kBeginning) * drift_ppm_ / 1'000'000;
    }

    // The first global instant at which local() has reached `wanted`.
    [[nodiscard]] Instant global(Instant wanted) const;

  private:
    std::int32_t drift_ppm_ = 0;
};

// A delivered message, kept so that a hostile process can send it again.
struct RecordedPacket {
    Instant at;
    ProcessId to = kNone;
    std::vector<std::uint8_t> bytes;
};

class World {
  public:
    explicit World(WorldOptions options);
    ~World();
    World(const World&) = delete;
    World& operator=(const World&) = delete;

    // --- Processes ---

    // Adds a process that doesn't run yet. Ids count up from 0.
    ProcessId add_process();
    // Starts a process that isn't running. It contacts nobody until join() is called.
    void start(ProcessId process, const Start& start);

    void kill(ProcessId process) { end(process, false); }  // its machine refuses connections

    void power_off(ProcessId process) { end(process, true); }  // its machine is silent

    // Like SIGSTOP and SIGCONT. After a long pause (see notable_pause) the agent's loop closes its
    // own connections and tells the engine. Then it reads the messages that have arrived, and then
    // it handles timers.
    void pause(ProcessId process);
    void resume(ProcessId process);
    // Delays all messages that the process sends, receives, or both. Its timers keep running.
    // Unblocking releases the messages in their order.
    void block(ProcessId process, Blocking what);
    // Makes a process slow: messages queue while it works, and timers fire late. Its loop works
    // like the agent's: read the time once, handle all waiting messages, then the timers. Empty
    // limits make it fast again; so does a restart.
    void limit_cpu(ProcessId process, const CpuLimits& limits);

    // Starts a process without an engine. A test sends messages in its name with say(), and `hears`
    // gets the size of each message that it receives. It never counts as healthy.
    using Hears = std::function<void(std::size_t bytes)>;
    void start_scripted(ProcessId process, AddressId address, Hears hears);
    void say(ProcessId scripted, const Endpoint& to, Bytes bytes);

    [[nodiscard]] bool is_scripted(ProcessId process) const {
        return processes_[process].hears != nullptr;
    }

    // From now on, `change` may alter each message that an engine sends. An emptied one is lost.
    using Tamper = std::function<void(std::vector<std::uint8_t>& bytes)>;

    void tamper(Tamper change) { tamper_ = std::move(change); }

    // Keeps the first `count_max` messages that engines receive from now on.
    void record_packets(std::size_t count_max) { record_max_ = count_max; }

    [[nodiscard]] const std::vector<RecordedPacket>& recorded() const { return recorded_; }

    // Calls the engine of a process with that process's own time, then carries out what the engine
    // wants.
    using Input = std::function<void(Engine& engine, Instant local, Output& out)>;
    void call(ProcessId process, const Input& input);
    // The same for cordons, which are no part of the engine. Requires `has_views`.
    void command(ProcessId process, const std::function<void(Cordons& cordons)>& give);
    // The same for any part of the agent.
    void with_agent(ProcessId process, const std::function<void(SimulatedAgent& agent)>& use);
    void join(ProcessId process, std::span<const Endpoint> seeds);
    // Asks the agent to end, as a signal does: SIGTERM, SIGINT or SIGUSR1.
    void signal(ProcessId process, int number);
    void restore(ProcessId process, std::span<const MemberView> members);

    [[nodiscard]] Life life(ProcessId process) const { return processes_[process].life; }

    [[nodiscard]] Blocking blocking(ProcessId process) const {
        return processes_[process].blocking;
    }

    [[nodiscard]] const FaultCounters& faults(ProcessId process) const {
        return processes_[process].faults;
    }

    // Requires that it runs.
    [[nodiscard]] const Engine& engine(ProcessId process) const;

    // What programs on its machine see. Requires that it runs, and `has_views`.
    [[nodiscard]] const EventRecorder& seen_by_programs(ProcessId process) const;

    // What is in the data directory of the process, even after it has ended.
    [[nodiscard]] const SavedState& disk(ProcessId process) const;

    // The greatest generation that the process has used, even after it has ended.
    [[nodiscard]] std::uint64_t generation(ProcessId process) const;

    // From all runs of the process.
    [[nodiscard]] const std::vector<Notice>& notices(ProcessId process) const {
        return processes_[process].notices;
    }

    // Replies to this process's requests for evidence, from all its runs.
    [[nodiscard]] const std::vector<EvidenceReply>& evidence_replies(ProcessId process) const {
        return processes_[process].evidence_replies;
    }

    // Marks a process as faulty. While it is faulty, History counts no death of it as false, and no
    // accusation by it. Paused and blocked processes are faulty without being marked.
    void mark_faulty(ProcessId process, bool is_faulty);
    [[nodiscard]] bool is_healthy(ProcessId process) const;
    // Whether messages from `from` can reach `to` at present.
    [[nodiscard]] bool reaches(ProcessId from, ProcessId to) const;

    // A program on its machine uses this service. Requires `has_views`.
    void use_service(ProcessId process, std::string_view service);

    // --- What must hold ---

    // Ends all processes and drops all messages on their way. Memory that is still in use then is a
    // violation (I18). Afterwards only const functions may be called.
    void close();

    // --- Time ---

    [[nodiscard]] Instant now() const { return now_; }

    // Calls `action` at that time.
    void at(Instant when, std::function<void()> action);
    // Handles the next event. Returns false when there is none before `until`, and after a
    // violation.
    bool step(Instant until);
    void run_until(Instant until);

    // --- What is known ---

    [[nodiscard]] Topology& topology() { return network_.topology(); }

    [[nodiscard]] const Network& network() const { return network_; }

    void leave_to_proxy(AddressId address) { network_.leave_to_proxy(address); }

    [[nodiscard]] const History& history() const { return history_; }

    [[nodiscard]] const std::vector<Violation>& violations() const;

    [[nodiscard]] std::uint64_t trace_hash() const { return trace_.value(); }

    [[nodiscard]] MetadataPool& pool() { return pool_; }

    [[nodiscard]] const WorldOptions& options() const { return options_; }

  private:
    // A message or connection event that waits for a process.
    struct Held {
        Instant since;
        PacketId packet = kNone;
        ReplyToken token = kNoReplyToken;
        std::optional<LinkEvent> link;
    };

    struct HeldSend {
        Send send;
        std::vector<std::uint8_t> bytes;
    };

    enum class Work : std::uint8_t {
        None,
        Message,  // take the next message of the batch
        Timers,
        Handshake,
    };

    // The loop of a slow process, as in Agent::run(). Times are global.
    struct Loop {
        CpuLimits limits;
        bool is_turning = false;
        bool has_advanced = false;  // timers were handled in this turn
        Work in_hand = Work::None;  // finished at busy_until
        Instant busy_until;
        Instant turned_at;         // the time that the process read at the start of this turn
        Instant planned = kNever;  // when the next turn was due
        std::vector<Held> batch;   // messages taken from the inbox
        std::size_t batch_next = 0;
        std::size_t read_count = 0;    // in this turn
        std::uint64_t handshakes = 0;  // of the network's count, those that it has worked on
        int messages_due = 0;          // before the next handshake
    };

    struct Process {
        std::unique_ptr<SimulatedAgent> agent;
        std::unique_ptr<Loop> loop;    // of a slow process only
        std::unique_ptr<Hears> hears;  // of a process without an engine only
        LocalClock clock;
        Life life = Life::Absent;
        Blocking blocking = Blocking::Nothing;
        bool is_faulty = false;
        std::uint32_t run = 0;
        std::uint64_t generation = 0;
        SavedState disk;   // after the run has ended
        std::string name;  // of its latest run
        std::uint64_t instance = 0;
        std::vector<std::uint8_t> table;  // that the last run has handed over
        Instant table_saved_at;
        std::uint32_t leaving_run = 0;           // the run that was told to leave
        Instant grace_ends_at = Instant::min();  // of its last announced restart
        std::vector<Endpoint> seeds;
        std::uint64_t deaths_declared = 0;
        std::uint64_t changes = 0;
        ObservedView observed;
        std::pair<std::uint64_t, std::uint64_t> observed_version;
        Instant planned = kNever;  // time of the next deadline event, global
        Instant fired_at;          // when the last deadline fired
        std::uint32_t fired = 0;   // how many deadlines fired at that time
        Instant paused_at;
        FaultCounters faults;
        std::vector<Held> inbox;
        std::vector<HeldSend> outbox;
        std::vector<Notice> notices;
        std::vector<EvidenceReply> evidence_replies;
    };

    [[nodiscard]] Instant local_now(const Process& process) const {
        const bool is_turning = process.loop && process.loop->is_turning;
        return process.clock.local(is_turning ? process.loop->turned_at : now_);
    }

    [[nodiscard]] bool is_checked() const { return options_.checks == Checks::On; }

    // world.cpp
    Process& running(ProcessId process);
    void end(ProcessId process, bool machine_is_off);
    void handle(const Event& event);
    void fire_deadline(ProcessId id);
    void advance(ProcessId id);
    void hand_over(ProcessId id, const Held& held);
    SimulatedAgent& awake(Process& process);  // sets its clocks
    void finish(ProcessId id);                // after every call into an engine
    void inherit_table(ProcessId id);
    void end_step(ProcessId id);
    void send_output(ProcessId id);
    void end_iteration(ProcessId id);  // of the agent's loop
    void note_changes(ProcessId id, Process& process);
    void note_death(ProcessId observer, const Change& change, bool first_hand);
    void plan_deadline(ProcessId id, Process& process);
    void plan(ProcessId id, Process& process, Instant when);

    // world_contract.cpp
    [[nodiscard]] bool is_good(const Conditions& link) const;
    [[nodiscard]] LinkQuality link_quality(ProcessId a, ProcessId b) const;
    void look_at_faults();
    void look_at_views();
    const ObservedView& observed_view_of(ProcessId observer);
    [[nodiscard]] ObservedView observed_view_in(const SharedView& view) const;
    [[nodiscard]] ObservedView observed_view_in(const std::vector<MemberView>& members) const;
    [[nodiscard]] bool is_cut_off(ProcessId id) const;
    void look_at_programs();

    // world_processes.cpp: paused, blocked and slow processes.
    void receive(const Arrival& arrival);
    void drain_inbox(ProcessId id);
    void stood_still(ProcessId id, Duration gap);
    void let_out(ProcessId id, const Send& send, Bytes bytes);
    void send(ProcessId id, const Send& send, Bytes bytes);
    void drop(std::vector<Held>& messages, std::size_t first);
    void run_once(ProcessId id);
    bool begin_turn(ProcessId id);
    void end_slow_turn(ProcessId id);
    bool take_work(ProcessId id);
    void do_work(ProcessId id);
    void plan_turn(ProcessId id, Process& process);
    void end_slowness(ProcessId id);
    [[nodiscard]] static bool has_mail(const Process& process);

    WorldOptions options_;
    Instant now_ = kBeginning;
    std::uint64_t member_seed_;
    MetadataPool pool_;
    EventQueue events_;
    PacketPool packets_;
    Network network_;
    TraceHash trace_;
    std::unique_ptr<Checker> checker_;
    Instant next_look_ = kBeginning;   // at what programs see
    std::uint32_t topology_seen_ = 0;  // its version, at the last look at the faults
    bool has_new_fault_ = false;       // the speed of a process has changed since then
    History history_;
    std::size_t record_max_ = 0;
    Tamper tamper_;
    std::vector<RecordedPacket> recorded_;
    std::vector<Process> processes_;
    std::map<std::uint64_t, ProcessId> by_instance_;
    std::vector<std::function<void()>> actions_;
};

}  // namespace memberd::sim
