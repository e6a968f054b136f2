// What the failure detector knows about the peers that it has pinged lately, and the timeouts and
// the quorum that follow from it. DETECTION.md, "Details", has the rules.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "detector/accusations.hpp"
#include "detector/base/time.hpp"
#include "detector/load_meter.hpp"
#include "detector/round_trip.hpp"
#include "detector/stalls.hpp"
#include "detector/timing.hpp"

namespace memberd {

struct ProbedPeer {
    struct Suspicion {
        Instant opened_at;
        Instant next_step;  // the next ping and ping-reqs
        Instant next_accusation;
        Instant judged_at;  // when the observer last checked the conditions of a death
        std::uint32_t steps = 0;
        std::uint32_t accusations = 0;
        std::vector<MemberId> helpers;   // all that were asked
        std::vector<MemberId> nacked{};  // the helpers that have answered
        bool has_asked = false;          // the latest step has found a helper
        Instant next_helpers = Instant::min();
    };

    explicit ProbedPeer(const RoundTripPrior& prior) : round_trips(prior) {}

    // When the oldest unanswered ping was sent; kNever if there is none.
    [[nodiscard]] Instant silent_since() const { return pings.empty() ? kNever : pings.front(); }

    // The age of that ping. ProbedPeers::silence() leaves out this member's stalls.
    [[nodiscard]] Duration ping_age(Instant now) const {
        return pings.empty() ? Duration::zero() : now - silent_since();
    }

    // A peer that refused a connection gets no updates, accusations or ping-reqs for a while,
    // unless it answers, because they would be lost (PROTOCOL.md, "Detecting a failure").
    [[nodiscard]] bool is_refusing(Instant now) const {
        return refused_since != kNever && now < refusing_until;
    }

    [[nodiscard]] bool is_answering() const { return is_connected && pings.empty(); }

    MemberId member = kNoMember;
    bool is_subject = false;
    bool is_connected = false;    // an ack came on the present connection
    MemberId helper = kNoMember;  // the sender of the last indirect ack
    bool is_newcomer = false;     // its distance is unknown until its first ack
    RoundTrips round_trips;
    Duration base_round_trip{};  // its fastest recent one; slower ones show load
    Instant base_expires_at = Instant::min();
    Duration fastest = RoundTrips::kSampleMax;  // of its round trips
    bool began_unconnected = false;     // its oldest unanswered ping had to open a connection
    std::vector<Instant> pings;         // send times of the unanswered pings
    Instant alive_at = Instant::min();  // send time of the last ping of any member that it answered
    Instant answered_last = Instant::min();  // the same for this member's own pings
    Instant excused_at = Instant::min();     // earlier pings need no ack
    Instant answered_at = Instant::min();    // when it last answered this member
    Instant pinged_at = Instant::min();      // the last time
    Instant connected_at = Instant::min();   // when its present connection was opened
    Instant next_ping = kNever;              // of a subject
    Instant unheard_since = kNever;  // as silent_since(), but any ack ends it, and no doubt does
    Instant refused_since = kNever;
    Instant refused_at = kNever;  // the last time
    Instant refusing_until = kNever;
    Duration refused_for{};        // refusals for this long are enough for its death
    std::vector<MemberId> askers;  // wait for an indirect ack
    std::optional<Suspicion> suspicion;
};

// Fifths of the silence that a death needs: for an accusation, and for the death itself.
inline constexpr int kAccuse = 3;
inline constexpr int kDeclare = 5;

class ProbedPeers {
  public:
    using Peer = ProbedPeer;

    // `timing` must outlive this.
    ProbedPeers(const Timing& timing, Instant now);

    [[nodiscard]] auto begin() { return peers_.begin(); }

    [[nodiscard]] auto end() { return peers_.end(); }

    [[nodiscard]] auto begin() const { return peers_.begin(); }

    [[nodiscard]] auto end() const { return peers_.end(); }

    [[nodiscard]] Peer* find(MemberId member);
    [[nodiscard]] const Peer* find(MemberId member) const;
    [[nodiscard]] Peer* find_answering_subject();
    Peer* add(MemberId member);
    Peer* find_or_add(MemberId member);
    void forget(MemberId member);
    void forget_idle(Instant now);

    // Call this for each answer, and the next for each direct ack before the peer counts as
    // connected.
    void measure_answer(Duration response_time);
    void measure_ack(Instant now, Peer& peer, Duration round_trip);
    // Call this for each timer, with the time by which it is late.
    void measure_timer(Instant now, Duration lateness);

    // Returns the part of the stall that wasn't known yet.
    Duration add_stall(Instant now, Duration gap) { return stalls_.add(now, gap); }

    [[nodiscard]] const Load& load() const { return meter_.load(); }

    [[nodiscard]] const Timeouts& timeouts() const { return timeouts_; }

    // The time since then in which this member ran.
    [[nodiscard]] Duration running_time(Instant now, Instant since) const {
        return since == kNever ? Duration::zero() : now - since - stalls_.since(since);
    }

    [[nodiscard]] Duration silence(Instant now, const Peer& peer) const {
        return running_time(now, peer.silent_since());
    }

    [[nodiscard]] Duration timeout(const Peer& peer) const;
    // When the peer's oldest unanswered ping is overdue. Requires one.
    [[nodiscard]] Instant overdue_at(Instant now, const Peer& peer) const;
    // What load, or the peer's own slow acks, add to the base silence.
    [[nodiscard]] Duration spare_time(const Peer& peer) const;
    [[nodiscard]] Duration handshake_time(const Peer& peer) const;
    [[nodiscard]] Duration first_ack_limit(const Peer& peer) const;
    // How long a new connection to the most distant peer takes until its first ack.
    [[nodiscard]] Duration slowest_handshake() const;
    // How long the member may answer only helpers before its link counts as broken.
    [[nodiscard]] Duration link_timeout(MemberId member) const;

    // True while refused connections count as evidence for the peer's death.
    [[nodiscard]] bool is_refused(Instant now, const Peer& peer) const {
        return peer.refused_since != kNever && now - peer.refused_at <= timeouts_.refusal_validity;
    }

    [[nodiscard]] std::size_t suspect_count() const;
    [[nodiscard]] bool is_any_peer_silent(Instant now) const;
    // True if the member, which need not be a subject, has sent no ack for so long that a partition
    // is likely. An ack that is too late to prove life still shows that there is none.
    [[nodiscard]] bool may_be_partitioned(Instant now, MemberId member) const;
    // When the peer reaches `fifths` of the silence, or of the refusals, that its death needs.
    // Requires an open suspicion.
    [[nodiscard]] Instant evidence_at(Instant now, const Peer& peer, int fifths) const;
    // How many accusers the death needs now. `peer_count` is the number of live peers.
    [[nodiscard]] std::size_t accuser_quorum(Instant now,
                                             const Peer& accused,
                                             std::uint32_t peer_count) const;
    // The members that the observer doesn't ask for an indirect probe: the subject, helpers that it
    // has asked in this suspicion, and peers that may be dead themselves.
    [[nodiscard]] std::vector<MemberId> unfit_helpers(Instant now, MemberId subject) const;

  private:
    [[nodiscard]] Duration handshake_with(const Peer& peer) const;
    [[nodiscard]] std::int64_t waived_accusers(Instant now,
                                               const Peer& accused,
                                               std::uint32_t peer_count) const;

    const Timing& timing_;
    LoadMeter meter_;
    Timeouts timeouts_;
    Stalls stalls_;
    std::vector<Peer> peers_;
};

}  // namespace memberd
