// The protocol core of one agent: it knows who is in the cluster, and finds out who has failed. It
// has no sockets and no clock.
//
// The caller passes in messages, the time, and changes of connections. The engine appends what it
// wants done to an Output, and never clears it. With the same inputs and seed, the output is always
// the same.
//
// Pass in all messages that have arrived before you call advance(). Only advance() fires timers.
// Otherwise a member could be declared dead although its answer is waiting. `now` must never
// decrease.
//
// Use from one thread. No call blocks. A message takes O(its size), and O(n) if it changes the
// membership or opens a case.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "detector/time.hpp"
#include "gossip/engine_config.hpp"
#include "gossip/engine_counters.hpp"
#include "gossip/flight_recorder.hpp"
#include "gossip/members/service_instance.hpp"
#include "gossip/output.hpp"
#include "gossip/table/profile_pool.hpp"
#include "gossip/wire/messages.hpp"
#include "gossip/wire/transport.hpp"

namespace memberd {

// At most this many members are asked for evidence about a member.
inline constexpr std::size_t kEvidenceAskedMax = 12;
// At most this many requests for evidence are answered in a second.
inline constexpr std::uint32_t kEvidenceAnsweredASecond = 32;

// Facts about this engine, for `memberctl info`.
struct EngineStatus {
    std::uint64_t view_digest = 0;
    std::uint64_t ring_digest = 0;
    std::uint32_t alive = 0;  // includes this member
    std::uint32_t suspect = 0;
    std::uint32_t dead = 0;
    std::uint32_t left = 0;
    std::uint32_t digests_heard = 0;   // members that have sent a message lately
    std::uint32_t digests_equal = 0;   // those of them that have the ring that we expect
    int local_health = 0;              // 0 is healthy, 1 means that we doubt ourselves
    std::string_view doubt;            // why we doubt ourselves; empty if we don't
    Duration held_for{};               // we were declared dead, and wait this long before we return
    bool is_alone = false;             // nobody answers us, so we show all others as dead
    bool is_kept_out = false;          // others hold us dead, and we don't return at once
    bool joined = false;               // a seed has welcomed us, or a member has joined us
    bool is_poorly_reached = false;    // most members can't connect to us; see inbound_check.hpp
    bool waits_to_be_reached = false;  // we were removed, and stay out until a request arrives
};

// How many live members say what about their links; see wire/link_tags.hpp. The counts include this
// member.
struct LinkStanding {
    static constexpr std::uint32_t kSentinelsMax = 16;

    std::uint32_t position = 0;   // of this member, in the order of the members' keys
    std::uint32_t reporters = 0;  // of broken links
    std::uint32_t poorly_reached = 0;
    std::uint32_t owners = 0;  // the members with a weight that aren't poorly reached
    // The sentinels are the first members in that order: a random sample that all members agree on.
    std::uint32_t sentinels = 0;
    std::uint32_t poorly_reached_sentinels = 0;
};

// The work that an engine has in progress. If nothing happens in the cluster, all of it becomes
// zero, except for the records.
struct EngineBacklog {
    std::size_t records = 0;         // includes this member, the dead and those that have left
    std::size_t updates = 0;         // still to be sent to others
    std::size_t cases = 0;           // open cases and accusations
    std::size_t pending_deaths = 0;  // reported deaths that the accused may still refute
    std::size_t name_checks = 0;     // checks whether the holder of a name is alive
};

class EngineImpl;

class Engine {
  public:
    // `self` must be valid (see is_valid), and `generation` from 1 to kGenerationMax. The pool must
    // outlive the engine.
    Engine(EngineConfig config,
           const Profile& self,
           std::uint64_t generation,
           ProfilePool& pool,
           std::uint64_t seed,
           Instant now);
    ~Engine();
    Engine(Engine&&) noexcept;
    Engine& operator=(Engine&&) noexcept;

    // --- Inputs ---

    // Call this for each message. `reply_token` is zero if it came on a connection that we have
    // opened.
    void receive(Instant now, ReplyToken reply_token, Bytes bytes, Output& out);
    // The wall clock shows `clock` more than `now`, counted from 1970. Others hear what it shows,
    // to compare their own.
    void set_clock(Duration clock);
    // Fires all timers that are due.
    void advance(Instant now, Output& out);
    // Call this when one of our connections has changed.
    void link(Instant now, const LinkEvent& event, Output& out);
    // Call this when the process was suspended for `gap` until now, before passing in the messages
    // that have waited. The engine then ignores answers to earlier questions, and accuses nobody
    // until somebody answers a new one.
    void resumed(Instant now, Duration gap, Output& out);
    // Sets the seeds, and sends a join to those that are not members yet. The engine keeps trying
    // to reach them for ever. It ignores our own address.
    void join(Instant now, std::span<const Endpoint> seeds, Output& out);
    // Starts to leave the cluster. The notice LeaveAcknowledged follows, at the latest after
    // `leave_timeout`.
    void leave(Instant now, Output& out);
    // Announces a restart, so that the others keep our place for a while. The same notice follows.
    void announce_restart(Instant now, Output& out);
    // Changes our attributes and tells all members. Returns false and does nothing if they break a
    // limit.
    bool set_attributes(Instant now, const Attributes& attributes, Output& out);
    // Says what this member offers: adds an instance, or changes the one with the same service and
    // number. Returns false and does nothing if it breaks a limit. Others hear of it at once.
    bool put_service(Instant now, const ServiceInstance& instance, Output& out);
    void remove_service(Instant now, std::string_view service, std::uint32_t number, Output& out);
    // Programs use these members, so the engine probes its links to them. Call it again when one of
    // them has returned or restarted.
    void set_used_members(Instant now, std::span<const std::string_view> names, Output& out);
    // Removes a dead member from the lists of all members. Returns false if it isn't dead.
    bool forget(Instant now, std::string_view name, Output& out);
    // Pings a member. A ProbeResult with `cookie` follows. Returns false if there is no such
    // member.
    bool probe(Instant now, std::string_view name, std::uint64_t cookie, Output& out);
    // The same, but another member pings it, and the result is the round trip between these two.
    bool probe_from(Instant now,
                    std::string_view helper,
                    std::string_view name,
                    std::uint64_t cookie,
                    Output& out);
    // Asks other members what they have recorded about `subject`: its accusers, its observers,
    // whoever told us of its death, and the subject itself. Returns the names of those asked, at
    // most kEvidenceAskedMax. An EvidenceReply with `cookie` follows for each answer. The caller
    // must check that it has asked the sender, and ignore a second answer. O(n).
    std::vector<std::string> ask_evidence(Instant now,
                                          std::string_view subject,
                                          std::uint64_t cookie,
                                          Output& out);
    // Asks another member about a slot. A HeardAnswer with `cookie` follows if it answers. The
    // caller must check that it has asked the sender. Returns false if there is no such member.
    bool ask_failover(Instant now,
                      std::string_view name,
                      std::uint64_t cookie,
                      const LeaseQuestion& question,
                      Output& out);
    void answer_failover(Instant now,
                         const HeardQuestion& question,
                         const LeaseAnswer& answer,
                         Output& out);
    // Tells a member that requests of this machine to one of its instances fail. `lasts` as in
    // HeardComplaint. Does nothing if the member isn't alive.
    void complain(Instant now,
                  std::string_view name,
                  std::string_view service,
                  std::uint32_t number,
                  Duration lasts,
                  Output& out);
    // Gives a member an encryption key. Does nothing if the member isn't alive.
    void send_key(Instant now, std::string_view name, const SharedKey& key, Output& out);
    // Adds these members as alive without asking them, to set up a simulation. Ignores members that
    // are already known.
    void restore(Instant now, std::span<const MemberView> members, Output& out);

    // When to call advance() next.
    [[nodiscard]] Instant next_deadline() const;

    // --- Questions; O(1) unless said otherwise ---

    [[nodiscard]] MemberView self() const;
    [[nodiscard]] bool stopped() const;  // it has left or lost its name, and ignores all inputs
    [[nodiscard]] std::optional<MemberView> find(std::string_view name) const;
    // All members that applications can see. The order has no meaning, but is always the same.
    // O(n).
    [[nodiscard]] std::vector<MemberView> members() const;
    // What a member offers, as far as we know. Also of a dead member: what it offered last.
    [[nodiscard]] std::vector<ServiceInstance> services(std::string_view name) const;
    // Nothing if this engine hasn't pinged the member lately.
    [[nodiscard]] std::optional<Observation> observation(Instant now, std::string_view name) const;
    [[nodiscard]] EngineStatus status(Instant now) const;
    // Two parts of it, cheap enough to ask after each message.
    [[nodiscard]] std::uint64_t view_digest() const;
    [[nodiscard]] bool is_kept_out() const;
    // True if a link is broken, or if this member is poorly reached.
    [[nodiscard]] bool has_link_trouble() const;
    // The members that answer others, but not this one, sorted.
    [[nodiscard]] std::vector<std::string_view> broken_links() const;
    [[nodiscard]] LinkStanding link_standing() const;  // O(n)
    // How far our wall clock is behind those of others. Negative: ahead. Zero if that isn't known.
    [[nodiscard]] Duration clock_behind(Instant now) const;
    [[nodiscard]] const EngineCounters& counters() const;
    [[nodiscard]] const FlightRecorder& flight_recorder() const;
    [[nodiscard]] const ProfilePool& profiles() const;
    // Size of this engine's member tables, without the profiles, which engines can share. O(1).
    [[nodiscard]] std::size_t table_bytes() const;
    // For tests and simulations. O(size of the result).
    [[nodiscard]] EngineBacklog backlog(Instant now) const;
    // The names of the members that this engine pings regularly, and of those that ping it. O(K).
    [[nodiscard]] std::vector<std::string_view> subjects() const;
    [[nodiscard]] std::vector<std::string_view> observers() const;

  private:
    std::unique_ptr<EngineImpl> impl_;
};

}  // namespace memberd
