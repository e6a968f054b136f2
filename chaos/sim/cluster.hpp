// A simulated cluster for tests and scenarios, with functions such as kill, pause, cut, heal,
// restart and expect_everywhere.
//
// Members are numbered from 0 in the order in which they were added, and keep their number when
// they restart. They are called m0000, m0001, ... and take turns in zones z0, z1, ... Time passes
// only inside the run_* functions.
//
// The cluster also records whether each fault had an effect. A test with a fault that did nothing
// proves nothing; see idle_faults().
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "chaos/sim/hostile.hpp"
#include "chaos/sim/world.hpp"

namespace memberd::sim {

using Member = ProcessId;

inline constexpr std::string_view kSimulatedService = "web";

enum class StartMode : std::uint8_t {
    OneByOne,   // each joins 100 ms after the one before
    AllAtOnce,  // all join at the same instant
    Restored,   // all run and know each other from the start
};

// Ordered for the reader, not by size: there is only one of these for each cluster.
struct ClusterOptions {
    std::size_t n = 3;
    std::vector<Member> absent;  // sorted; these of the n keep their number but never start
    std::uint64_t seed = 1;
    Timing timing = timing_of(TimingProfile::Lan);
    TransportKind transport = TransportKind::Stream;
    Conditions network;
    StartMode start = StartMode::Restored;
    std::size_t seed_count = 1;  // members 0, 1, ... are the seeds of all others
    std::uint32_t zone_count = 1;
    std::map<Member, std::int32_t> drifts;  // of clocks, in parts per million
    Checks checks = Checks::On;
    bool has_services = false;                // each member offers kSimulatedService from its start
    Duration hold = std::chrono::seconds(3);  // of the service that only some members offer
    // The first members even out their shares of keys. The others announce their set weights.
    std::size_t even_count = 0;
    std::optional<LogChoice> log;
    std::size_t flight_recorder_entries = 0;  // for each engine
    std::string replay;                       // the command that repeats this run, for messages
};

// What a member finds in its data directory when it restarts. Only with a lost directory does it
// take its generation from the wall clock. Real agents use the clock every time, which could hide
// mistakes with old generations.
enum class DataDirectory : std::uint8_t {
    Kept,
    Lost,   // the generation comes from the wall clock; known addresses are lost
    Stale,  // an old backup: the state before the last run
};

enum class Address : std::uint8_t {
    Same,
    New,
};

struct NewMember {
    std::string name;                // empty: the next free one, such as m0005
    std::string cluster;             // empty: this cluster's; otherwise see is_ours()
    std::optional<Member> moves_in;  // takes the address of this one, which must have ended
    std::vector<Member> seeds = {0};
    std::uint64_t generation = 1;
    std::int32_t drift_ppm = 0;
};

class Cluster {
  public:
    explicit Cluster(ClusterOptions options);

    // --- Members ---

    Member add(const NewMember& wanted = {});
    // Prepares a member that restart() will start later.
    Member reserve(const NewMember& wanted);
    void kill(Member member);
    // Kills a member behind a TCP proxy, which then accepts each connection, and closes it.
    void kill_behind_proxy(Member member);
    void power_off(Member member);
    // Like SIGSTOP: the member's machine still accepts connections.
    void pause(Member member);

    void resume(Member member) { world_.resume(member); }

    void pause_for(Member member, Duration length);
    // Like a hypervisor's pause: the member's machine drops all packets too. These two replace any
    // partition, and resume_machine() includes heal().
    void pause_machine(Member member);
    void resume_machine(Member member);
    void block(Member member, Blocking what = Blocking::Both);

    void unblock(Member member) { world_.block(member, Blocking::Nothing); }

    // Makes the process slow.
    void slow(Member member, const CpuLimits& limits);

    void end_slowness(Member member) { world_.limit_cpu(member, {}); }

    // Both end the process soon after others have acknowledged it, or after a time limit.
    void leave(Member member);
    void announce_restart(Member member);
    // The member must not be running.
    void restart(Member member,
                 DataDirectory directory = DataDirectory::Kept,
                 Address address = Address::Same);
    // Starts a second process with the same name, at a new address, from a copy of the data
    // directory.
    Member clone(Member member);
    // Changes the member's wall clock. It only matters when the data directory is lost.
    void jump_wall_clock(Member member, std::int64_t seconds);
    // `by` asks all members to forget a dead member. False if `by` doesn't show it as dead.
    bool forget(Member by, Member member);
    // `by` asks others for evidence about the member. Returns the names of those asked.
    std::vector<std::string> ask_evidence(Member by, Member member, std::uint64_t cookie);
    // The member offers this instance from now on.
    void offer(Member member, const ServiceInstance& instance);
    void set_tag(Member member, std::string_view key, std::string_view value);
    // Somebody at `by` takes the member out of service for a while, or brings it back. False if
    // that is refused, or if it isn't out. `force`: however few are left.
    bool take_out(Member by, Member member, Duration lasts, bool force = true);
    bool bring_back(Member by, Member member);
    // Whether all running members show programs that the member owns no keys.
    [[nodiscard]] bool is_out_everywhere(Member member, bool is_out = true) const;

    // Adds a process at a new address that isn't a member and has no engine. See attack().
    Member add_hostile();
    // Attacks all members that run at present.
    void attack(Member hostile, HostileAct act, Duration length, double per_second);

    // --- Network ---

    void cut(Member a, Member b);
    void cut_one_way(Member from, Member to);
    void cut_ingress(Member member);  // it receives nothing
    void cut_egress(Member member);   // nothing that it sends arrives
    // The firewall of its machine refuses all connections, in both directions.
    void reject(Member member);
    // `from` can't open connections to `to`, but those that `to` opens work.
    void filter(Member from, Member to);
    // No member can open connections to this one, as behind NAT.
    void filter_ingress(Member member);
    // Members of different groups can't reach each other. All members in no group form one more
    // group.
    void partition(const std::vector<std::vector<Member>>& groups);
    // Undoes cuts, partitions, and the faults of single members' links. lose() and delay() stay.
    void heal();
    void lose(double probability);  // of every message, in both directions
    void lose_egress(Member member, double probability);
    void lose_ingress(Member member, double probability);
    // The member loses all traffic in periods of mean length `bad`, with good periods between them.
    void burst(Member member, Duration good, Duration bad);
    void delay(Duration one_way, Duration jitter_mean);

    // --- Time ---

    [[nodiscard]] Instant now() const { return world_.now(); }

    [[nodiscard]] Duration elapsed() const { return now() - kBeginning; }

    void run_for(Duration length);
    // Returns true as soon as the condition holds; checks it every `step`. Returns false at the
    // limit and after a violation.
    bool run_until(const std::function<bool()>& condition,
                   Duration limit,
                   Duration step = std::chrono::milliseconds(10));

    // --- Questions about now ---

    [[nodiscard]] bool is_up(Member member) const { return world_.life(member) == Life::Up; }

    // False for members of another cluster and for hostile processes.
    [[nodiscard]] bool is_ours(Member member) const { return members_[member].is_ours; }

    // Members of this cluster that run and aren't paused.
    [[nodiscard]] std::vector<Member> up() const;

    [[nodiscard]] std::size_t size() const { return members_.size(); }

    [[nodiscard]] const std::string& name(Member member) const { return members_[member].name; }

    [[nodiscard]] Endpoint endpoint(Member member) const {
        return endpoint_of(members_[member].address);
    }

    [[nodiscard]] const Engine& engine(Member member) const { return world_.engine(member); }

    // What programs on its machine see. Requires has_views().
    [[nodiscard]] const EventRecorder& seen_by_programs(Member member) const {
        return world_.seen_by_programs(member);
    }

    [[nodiscard]] bool has_views() const { return world_.options().has_views; }

    [[nodiscard]] EngineStatus status(Member member) const { return engine(member).status(now()); }

    [[nodiscard]] std::optional<MemberState> state(Member observer, Member member) const;
    // Whether all running members, except the member itself, show it in this state.
    [[nodiscard]] bool everywhere(Member member, MemberState state) const;
    // Whether all running members show each other as alive. They may show further members too.
    [[nodiscard]] bool all_live_everywhere() const;
    // Whether every running member shows exactly the running members as alive and nobody as
    // suspect, and all have the same ring.
    [[nodiscard]] bool all_see_all() const;
    [[nodiscard]] bool views_equal() const;
    // Runs until everywhere() is true, for at most `within`.
    bool expect_everywhere(Member member, MemberState state, Duration within);

    // --- Questions about the past ---

    [[nodiscard]] const std::vector<Death>& deaths() const { return world_.history().deaths; }

    // How many observers have declared this member dead.
    [[nodiscard]] std::size_t death_count(Member member) const;
    // How many deaths of members other than these were declared.
    [[nodiscard]] std::size_t deaths_except(std::span<const Member> members) const;

    [[nodiscard]] const History& history() const { return world_.history(); }

    [[nodiscard]] const std::vector<Violation>& violations() const { return world_.violations(); }

    [[nodiscard]] const Hostile& hostile(Member member) const { return *members_[member].hostile; }

    // How many faults were injected so far.
    [[nodiscard]] std::size_t fault_count() const { return faults_.size(); }

    // Names the faults that had no effect, such as a cut between two members that never talk. Empty
    // if every fault had one.
    [[nodiscard]] std::string idle_faults() const;

    // Describes a failure for the reader: the broken invariant, which members disagree, the first
    // deaths, and how to repeat the run.
    [[nodiscard]] std::string explain() const;

    [[nodiscard]] World& world() { return world_; }

    [[nodiscard]] const World& world() const { return world_; }

    [[nodiscard]] const ClusterOptions& options() const { return options_; }

  private:
    // What the cluster keeps of a member while it is down.
    struct Record {
        std::string name;
        std::string cluster;
        bool is_ours = true;
        AddressId address = 0;
        std::uint32_t zone = 0;
        std::int32_t drift_ppm = 0;
        std::int64_t wall_offset_s = 0;
        std::vector<Endpoint> seeds;
        SavedState before;  // what its data directory had before the last run
        std::unique_ptr<Hostile> hostile;
    };

    // A number that grows when a fault has an effect, such as the count of the messages that it has
    // dropped. Null for faults that always have an effect.
    using Harm = std::function<std::uint64_t(const World& world)>;

    struct Fault {
        std::string what;
        Harm harm;
        std::uint64_t before = 0;
    };

    void note_fault(std::string what, Harm harm);
    void note_network_fault(std::string what);
    void note_process_fault(const std::string& what, Member member);
    void start(Member member, SavedState saved);
    void restore_all();
    [[nodiscard]] bool is_absent(Member member) const;
    [[nodiscard]] std::int64_t wall_seconds(Member member) const;

    ClusterOptions options_;
    World world_;
    std::vector<Record> members_;
    std::vector<Fault> faults_;
    AddressId next_address_ = 0;
    bool is_restoring_ = false;
};

}  // namespace memberd::sim
