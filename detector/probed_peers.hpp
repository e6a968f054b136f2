// What the failure detector knows about the peers that it has pinged lately, and the timeouts and
// the quorum that follow from it. README.md, "Details", has the rules.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "detector/accusations.hpp"
#include "detector/congestion.hpp"
#include "detector/response_times.hpp"
#include "detector/round_trip.hpp"
#include "detector/time.hpp"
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
        std::vector<MemberId> helpers;  // all that were asked
        bool saw_congestion = false;
        std::vector<MemberId> nacked{};  // the helpers that have answered
    };

    explicit ProbedPeer(const RoundTripPrior& prior) : round_trips(prior) {}

    // When the oldest unanswered ping was sent; kNever if there is none.
    [[nodiscard]] Instant silent_since() const { return pings.empty() ? kNever : pings.front(); }

    [[nodiscard]] Duration silence(Instant now) const {
        return pings.empty() ? Duration::zero() : now - silent_since();
    }

    // A peer that refused a connection gets no updates, accusations or ping-reqs for 5 s, unless it
    // answers, because they would be lost (PROTOCOL.md, "Detecting a failure").
    [[nodiscard]] bool is_refusing(Instant now) const {
        return refused_since != kNever && now < refused_at + std::chrono::seconds(5);
    }

    [[nodiscard]] bool is_answering() const { return is_connected && pings.empty(); }

    MemberId member = kNoMember;
    bool is_subject = false;
    bool is_connected = false;    // an ack came on the present connection
    MemberId helper = kNoMember;  // the sender of the last indirect ack
    bool is_newcomer = false;     // its distance is unknown until its first ack
    RoundTrips round_trips;
    BaseRoundTrip base_round_trip;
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
    Instant unproven_since = kNever;         // as silent_since(), but a doubt doesn't reset it
    Instant refused_since = kNever;
    Instant refused_at = kNever;   // the last time
    Duration refused_for{};        // R or E: refusals for this long are enough for its death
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
    explicit ProbedPeers(const Timing& timing) : timing_(timing) {}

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

    void add_response_time(Duration time) { response_times_.add(time); }

    // Call this for each direct ack, before the peer counts as connected.
    void measure_congestion(Instant now, Peer& peer, Duration round_trip);

    // Call this for each timer, with the time by which it is late.
    void measure_own_load(Duration lateness) { congestion_.add_timer(lateness); }

    void set_lacks_cpu(bool lacks_cpu) { lacks_cpu_ = lacks_cpu; }

    // The factor by which a lack of CPU time spreads out the probes of a silent suspect.
    [[nodiscard]] int slowdown() const { return lacks_cpu_ && is_congested() ? 2 : 1; }

    void set_backing_off(Instant now, bool backs_off);

    [[nodiscard]] bool is_backing_off() const { return congestion_.is_backing_off(); }

    // During a backoff, a member pings only its subjects, so no ack could end another suspicion.
    [[nodiscard]] bool is_left_to_observers(Instant now, const Peer& peer) const {
        return is_backing_off() && !peer.is_subject && !peer.is_refusing(now);
    }

    [[nodiscard]] bool is_congested() const { return congestion_.delay() > Duration::zero(); }

    [[nodiscard]] bool is_overloaded() const {
        return congestion_.has_late_timers() || is_backing_off();
    }

    // How much longer a new connection takes because of congestion.
    [[nodiscard]] Duration congestion_allowance() const;
    [[nodiscard]] Duration ack_limit() const;
    [[nodiscard]] Duration timeout(const Peer& peer) const;
    // How much longer than Timing::silence_min a slow or congested peer may stay silent.
    [[nodiscard]] Duration spare_time(const Peer& peer) const;
    [[nodiscard]] Duration handshake_time(const Peer& peer) const;
    [[nodiscard]] Duration first_ack_limit(const Peer& peer) const;
    // How long a new connection to the most distant peer takes until its first ack.
    [[nodiscard]] Duration slowest_handshake() const;
    // How long the member may answer only helpers before its link counts as broken.
    [[nodiscard]] Duration link_timeout(MemberId member) const;

    // True while refused connections count as evidence for the peer's death.
    [[nodiscard]] bool is_refused(Instant now, const Peer& peer) const {
        return peer.refused_since != kNever &&
               now - peer.refused_at <= timing_.refused_for + congestion_allowance();
    }

    [[nodiscard]] std::size_t suspect_count() const;
    [[nodiscard]] bool has_overdue_deaths(Instant now) const;
    [[nodiscard]] bool is_any_peer_silent(Instant now) const;
    // When the peer reaches `fifths` of the silence, or of the refusals, that its death needs.
    // Requires an open suspicion.
    [[nodiscard]] Instant evidence_at(Instant now, const Peer& peer, int fifths) const;
    [[nodiscard]] std::size_t accuser_quorum(Instant now, MemberId accused) const;
    // The members that the observer doesn't ask for an indirect probe: the subject, helpers that it
    // has asked in this suspicion, and peers that may be dead themselves.
    [[nodiscard]] std::vector<MemberId> unfit_helpers(Instant now, MemberId subject) const;

  private:
    [[nodiscard]] Duration handshake_with(const Peer& peer) const;

    const Timing& timing_;
    ResponseTimes response_times_;
    Congestion congestion_;
    bool lacks_cpu_ = false;
    std::vector<Peer> peers_;
};

}  // namespace memberd
