// The gossip protocol of one member, as a state machine without sockets or a clock.
//
// The caller passes in messages, the time, and changes of connections. The engine appends messages
// to send and membership changes to an Output. The same inputs and seed give the same output.
//
// The caller must pass in all waiting messages before it calls advance(), which alone fires timers.
// Otherwise the engine could declare a member dead whose ack is waiting. A caller that can't keep
// up calls advance() only backlog_wait() after next_deadline(). `now` must never decrease.
//
// No call blocks. A message takes O(size), or O(n) if it changes membership or opens a suspicion.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "gossip/core/engine_config.hpp"
#include "gossip/core/flight_recorder.hpp"
#include "gossip/core/output.hpp"
#include "gossip/members/service_instance.hpp"
#include "gossip/table/metadata_pool.hpp"
#include "gossip/wire/messages.hpp"
#include "gossip/wire/transport.hpp"

namespace memberd {

// Facts about this engine, for `memberctl info`.
struct EngineStatus {
    std::uint64_t view_digest = 0;
    std::uint64_t ring_digest = 0;
    std::uint32_t alive = 0;  // includes this member
    std::uint32_t suspect = 0;
    std::uint32_t dead = 0;
    std::uint32_t left = 0;
    std::uint32_t digests_heard = 0;  // live peers that have sent a message in the last 15 s
    std::uint32_t digests_equal = 0;  // how many of these senders have the same ring as this member
    int local_health = 0;             // 0 is healthy, 1 is in doubt
    std::string_view doubt;           // the reason for the doubt; empty if there is none
    Duration held_for{};              // until this member, declared dead, next tries to rejoin
    bool is_alone = false;            // no peer answers, so all peers are shown as dead
    bool is_held_back = false;        // this member was declared dead, and doesn't return at once
    bool joined = false;              // this member has been in contact with another live member
    bool is_poorly_reached = false;   // most members can't connect to this one
    // This member was declared dead, and rejoins only once a peer's request has reached it.
    bool waits_to_be_reached = false;
};

// Counts of what the live members, this one included, announce about their links (PROTOCOL.md,
// "Members that few can reach").
struct LinkReportCounts {
    static constexpr std::uint32_t kSentinelsMax = 16;

    std::uint32_t position = 0;   // this member's rank among the live members, by name hash
    std::uint32_t reporters = 0;  // how many members report broken links
    // The size of a sample that is the same in every view: the first members by name hash. The next
    // field counts those among them that most members can't reach.
    std::uint32_t sentinels = 0;
    std::uint32_t poorly_reached_sentinels = 0;
};

// The work that an engine has in progress. In a quiet cluster, all but `records` fall to zero.
struct EngineBacklog {
    std::size_t records = 0;         // includes this member, the dead and those that have left
    std::size_t updates = 0;         // still to be disseminated
    std::size_t suspicions = 0;      // open suspicions and accusations
    std::size_t pending_deaths = 0;  // reported deaths that the accused may still refute
    std::size_t name_checks = 0;     // checks whether the holder of a name is alive
};

class EngineImpl;

class Engine {
  public:
    // `self` must be valid (see is_valid), and `generation` from 1 to kGenerationMax. The pool must
    // outlive the engine.
    Engine(EngineConfig config,
           const Metadata& self,
           std::uint64_t generation,
           MetadataPool& pool,
           std::uint64_t seed,
           Instant now);
    ~Engine();
    Engine(Engine&&) noexcept;
    Engine& operator=(Engine&&) noexcept;

    // Call this for each message. `reply_token` is zero if this member opened the connection.
    void receive(Instant now, ReplyToken reply_token, Bytes bytes, Output& out);
    // Sets the offset from `now` to Unix time. Acks carry that time, so peers can detect skew.
    void set_clock(Duration clock);
    // Fires all timers that are due.
    void advance(Instant now, Output& out);
    // Call this when a connection that this member opened has changed.
    void link(Instant now, const LinkEvent& event, Output& out);
    // Call this after the process was suspended for `gap`, before passing in the messages that have
    // waited. The engine then ignores answers to earlier pings, and accuses no member until a peer
    // answers a new one, because the pause has made all its evidence stale.
    void resumed(Instant now, Duration gap, Output& out);
    // Sets the seeds, and sends a join to each that is no member yet. The engine retries for ever.
    void join(Instant now, std::span<const Endpoint> seeds, Output& out);
    // Says whether a seed or a saved peer may lead to other members, even one without an address
    // yet. They may then own this member's keys until it has joined them.
    void set_expects_peers(bool expects_peers);
    // Starts to leave the cluster. The notice LeaveAcknowledged follows, at the latest after
    // `leave_timeout`.
    void leave(Instant now, Output& out);
    // Announces a restart, so observers ignore this member's silence. A member that may be
    // considered dead stops without the announcement. LeaveAcknowledged follows either way.
    void announce_restart(Instant now, Output& out);
    // The table for this member's next run, after announce_restart(). Empty if this member is cut
    // off, because its table then isn't the cluster's. O(n).
    [[nodiscard]] std::vector<std::uint8_t> hand_over_table(Instant now);
    // Begins with the table that the last run has handed over `away` ago. Call this before any
    // message. If the table is damaged or doesn't fit, nothing changes, and the error says why.
    // O(n).
    Status inherit_table(Instant now, Bytes table, Duration away, Output& out);
    // Until the caller sets the phase Over, the engine checks whether it has the whole member list,
    // and tells peers that its list may be incomplete. A new engine is in the phase Over, and so
    // checks nothing. See list_progress().
    void set_start_phase(Instant now, StartPhase phase);
    // Changes this member's metadata and disseminates it. While EngineStatus::waits_to_be_reached,
    // the engine defers the change, unless it has a new address. Returns false if the metadata
    // would break a limit, or if the engine is leaving or has stopped.
    bool set_attributes(Instant now, const Attributes& attributes, Output& out);
    // Adds a service instance of this member, or changes the one with the same service and number,
    // and disseminates the change. Returns false and does nothing if it breaks a limit.
    bool put_service(Instant now, const ServiceInstance& instance, Output& out);
    void remove_service(Instant now, std::string_view service, std::uint32_t number, Output& out);
    // Sets the members that local programs use; the engine probes them to detect broken links. The
    // caller must repeat the call when one of these members has rejoined or restarted.
    void set_used_members(Instant now, std::span<const std::string_view> names, Output& out);
    // Makes all members forget a member. Returns false unless it is shown as dead or left.
    bool forget(Instant now, std::string_view name, Output& out);
    // Keeps listing a dead member after `dead_window`, until release_death(). Its record still
    // leaves the digest at that time, so peers needn't agree.
    void retain_death(std::string_view name);
    void release_death(std::string_view name);
    // Makes this member count a return at its next ack: members that it didn't know have owned its
    // keys.
    void note_own_absence();
    // Pings a member. A ProbeResult with `cookie` follows. Returns false for an unknown member, for
    // this member itself, if 1024 such probes are open, or if the engine has stopped.
    bool probe(Instant now, std::string_view name, std::uint64_t cookie, Output& out);
    // As probe(), but `helper` sends the ping, and the result is the helper's round trip. Returns
    // false unless `helper` and `name` are two different live peers.
    bool probe_from(Instant now,
                    std::string_view helper,
                    std::string_view name,
                    std::uint64_t cookie,
                    Output& out);
    // Asks up to kEvidenceAskedMax members what they have recorded about `subject`, and returns
    // their names. An EvidenceReply with `cookie` follows for each answer. The caller must check
    // that it has asked the sender, and ignore a second answer. O(n).
    std::vector<std::string> ask_evidence(Instant now,
                                          std::string_view subject,
                                          std::uint64_t cookie,
                                          Output& out);
    // Asks a witness about a lease. A HeardAnswer with `cookie` follows if it answers. The caller
    // must check that it has asked the sender. Returns false if there is no such member.
    bool ask_failover(Instant now,
                      std::string_view name,
                      std::uint64_t cookie,
                      const LeaseQuestion& question,
                      Output& out);
    void answer_failover(Instant now,
                         const HeardQuestion& question,
                         const LeaseAnswer& answer,
                         Output& out);
    // Sends a live member an outlier report about one of its service instances; see HeardComplaint.
    void complain(Instant now,
                  std::string_view name,
                  std::string_view service,
                  std::uint32_t number,
                  Duration lasts,
                  Output& out);
    // Gives a member an encryption key. Does nothing if the member isn't alive.
    void send_key(Instant now, std::string_view name, const SharedKey& key, Output& out);
    // Sets up a simulation: adds those of `members` that are unknown as alive, without a join.
    void restore(Instant now, std::span<const MemberView> members, Output& out);

    // When to call advance() next.
    [[nodiscard]] Instant next_deadline() const;

    // The following take O(1) unless stated otherwise.

    [[nodiscard]] MemberView self() const;
    [[nodiscard]] bool stopped() const;  // after a leave or a lost name; all inputs are ignored
    [[nodiscard]] std::optional<MemberView> find(std::string_view name) const;
    // All members that applications can see, in an arbitrary but deterministic order. O(n).
    [[nodiscard]] std::vector<MemberView> members() const;
    // The member's service instances; for a dead or left peer, only those that retain their keys.
    [[nodiscard]] std::vector<ServiceInstance> services(std::string_view name) const;
    // Nothing if this engine hasn't pinged the member lately.
    [[nodiscard]] std::optional<Observation> observation(Instant now, std::string_view name) const;
    [[nodiscard]] EngineStatus status(Instant now) const;
    // Two parts of the status that are cheap enough to read after each message.
    [[nodiscard]] std::uint64_t view_digest() const;
    [[nodiscard]] bool is_held_back() const;
    // When peers declared this member dead. Requires is_held_back().
    [[nodiscard]] Instant declared_dead_at() const;
    // True if this member knows live peers only from its last run: none has sent a message since,
    // and this member doesn't show them as dead yet.
    [[nodiscard]] bool awaits_peer() const;
    [[nodiscard]] ListProgress list_progress() const;
    // The load that this member has measured, and the timeouts that follow from it.
    [[nodiscard]] const Load& load() const;
    [[nodiscard]] const Timeouts& timeouts() const;
    // True if broken_links() isn't empty, or if most members can't connect to this one.
    [[nodiscard]] bool has_link_trouble() const;
    // The peers that answer this member's indirect probes but not its direct pings, sorted.
    [[nodiscard]] std::vector<std::string_view> broken_links() const;
    [[nodiscard]] LinkReportCounts link_report_counts() const;  // O(n)
    // The records that anti-entropy fails to repair; see anti_entropy/sync_watch.hpp.
    [[nodiscard]] std::vector<UnsyncedRecord> unsynced_records(Instant now) const;
    // How far this machine's wall clock is behind its peers'. Negative: ahead. Zero: unknown.
    [[nodiscard]] Duration clock_behind(Instant now) const;
    [[nodiscard]] const EngineCounters& counters() const;
    [[nodiscard]] const FlightRecorder& flight_recorder() const;
    [[nodiscard]] const MetadataPool& metadata_pool() const;
    // Size of this engine's member tables, without the metadata, which engines can share. O(1).
    [[nodiscard]] std::size_t table_bytes() const;
    // For tests and simulations. O(size of the result).
    [[nodiscard]] EngineBacklog backlog(Instant now) const;
    // The names of the members that this engine pings regularly, and of those that ping it. O(K).
    [[nodiscard]] std::vector<std::string_view> subjects() const;
    [[nodiscard]] std::vector<std::string_view> observers() const;
    // The observers of any live member, by this engine's table.
    [[nodiscard]] std::vector<std::string_view> observers_of(std::string_view name) const;

  private:
    std::unique_ptr<EngineImpl> impl_;
};

}  // namespace memberd
