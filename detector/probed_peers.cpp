#include "detector/probed_peers.hpp"

#include <algorithm>
#include <utility>

#include "detector/phi.hpp"

namespace memberd {
namespace {

// To bound its memory, the detector tracks a peer that it doesn't probe regularly only if it tracks
// fewer than this many.
constexpr std::size_t kPeersMax = 256;

Duration handshake_at(Duration distance, const Timing& timing) {
    return std::min(distance * kHandshakeRoundTrips + timing.probe_timeout_min,
                    timing.handshake_max);
}

// The part of a death's waiting time that suffices for `purpose`.
Duration share_for(EvidenceFor purpose, Duration for_death) {
    return purpose == EvidenceFor::Death ? for_death : for_death * 3 / 5;
}

}  // namespace

ProbedPeers::ProbedPeers(const Timing& timing, Instant now)
    : timing_(timing),
      meter_(timing.load, now),
      timeouts_(timeouts_under(timing, meter_.load())),
      pauses_(longest_learned_pause(timing)) {}

ProbedPeer* ProbedPeers::find(MemberId member) {
    return const_cast<Peer*>(std::as_const(*this).find(member));
}

const ProbedPeer* ProbedPeers::find(MemberId member) const {
    const auto found =
        std::ranges::find_if(peers_, [member](const Peer& peer) { return peer.member == member; });
    return found == peers_.end() ? nullptr : &*found;
}

ProbedPeer* ProbedPeers::find_answering_subject() {
    const auto found = std::ranges::find_if(
        peers_, [](const Peer& peer) { return peer.is_subject() && peer.is_answering(); });
    return found == peers_.end() ? nullptr : &*found;
}

ProbedPeer* ProbedPeers::add(MemberId member) {
    return &peers_.emplace_back(member, timing_.round_trips);
}

// Returns null for an unknown member if kPeersMax peers are tracked already, so that ping-reqs
// can't fill this member's memory.
ProbedPeer* ProbedPeers::find_or_add(MemberId member) {
    Peer* known = find(member);
    return known != nullptr || peers_.size() >= kPeersMax ? known : add(member);
}

void ProbedPeers::forget(MemberId member) {
    std::erase_if(peers_, [member](const Peer& peer) { return peer.member == member; });
}

void ProbedPeers::forget_idle(Instant now) {
    std::erase_if(peers_, [&](const Peer& peer) {
        return !peer.is_subject() && !peer.suspicion &&
               std::max(peer.traffic.pinged_at, peer.traffic.answered_at) <
                   now - timing_.idle_peer_kept;
    });
}

void ProbedPeers::measure_answer(Duration response_time) {
    meter_.add_response_time(response_time);
    timeouts_ = timeouts_under(timing_, meter_.load());
}

// A peer's first ack shows no load: the peer may be distant. On a new connection the time is
// divided by the handshake's round trips, because each of them was delayed.
void ProbedPeers::measure_ack(Instant now, Peer& peer, Duration round_trip) {
    std::optional<Peer::Latency::Base>& base = peer.latency.base;
    if (!base || round_trip <= base->round_trip || now >= base->expires_at) {
        base = {round_trip, now + timing_.load.base_round_trip_kept};
    }
    if (peer.latency.round_trips.count() > 0) {
        const Duration each =
            peer.connection.is_proven ? round_trip : round_trip / kHandshakeRoundTrips;
        meter_.add_ack(now, peer.member, each - base->round_trip);
        timeouts_ = timeouts_under(timing_, meter_.load());
    }
}

void ProbedPeers::measure_timer(Instant now, Duration lateness) {
    meter_.add_timer(now, lateness);
    timeouts_ = timeouts_under(timing_, meter_.load());
}

std::size_t ProbedPeers::suspect_count() const {
    return static_cast<std::size_t>(
        std::ranges::count_if(peers_, [](const Peer& peer) { return peer.suspicion.has_value(); }));
}

Duration ProbedPeers::timeout(const Peer& peer) const {
    return peer.connection.is_proven ? peer.latency.round_trips.probe_timeout(
                                           timeouts_.probe_timeout_min, timeouts_.ack_limit)
                                     : timeouts_.ack_limit;
}

Instant ProbedPeers::overdue_at(Instant now, const Peer& peer) const {
    const Instant sent = peer.silence->since();
    return is_refused(now, peer) ? sent : sent + stalls_.since(sent) + timeout(peer);
}

Duration ProbedPeers::spare_time(const Peer& peer) const {
    return required_silence(timeouts_.silence, timeouts_.silence_max, kPhiThresholdDefault,
                            peer.latency.round_trips) -
           timing_.silence_min;
}

// A death needs a silence of at least two probe timeouts, to leave time for indirect probes.
Duration ProbedPeers::usual_silence(const Peer& peer) const {
    return std::max(timing_.silence_min + spare_time(peer), timeout(peer) * 2);
}

// The connection of the first unanswered ping doesn't count: the machine may have lost its power
// just after accepting it. The one that replaces it, after `reconnect_after`, does.
//
// A stalled process closes no connection. So once the other side has closed one, what accepts the
// next ones is a proxy in front of a killed agent, until the peer proves to be alive.
bool ProbedPeers::is_machine_up(const Peer& peer) const {
    return peer.silence && peer.connection.closed_at <= peer.alive_at() &&
           peer.connection.accepted_at > peer.silence->since() + timing_.reconnect_after / 2;
}

// The silence that the peer's pauses have earned, at the default threshold.
Duration ProbedPeers::learned_silence(Instant now, const Peer& peer) const {
    // A pause doesn't fade during a silence, so that the deadline stays where its timer is.
    const Duration deviation =
        pauses_.of(peer.member).deviation(std::min(now, peer.silent_since().value_or(now)));
    return std::min(
        silence_for_phi(kPhiThresholdDefault, peer.latency.round_trips.mean(), deviation),
        timeouts_.silence_max);
}

Duration ProbedPeers::extra_time(Instant now, const Peer& peer) const {
    // A stalled process gets the most that phi could give it, so no bound on a death changes. The
    // profile `pair` promises a quick takeover instead (PROTOCOL.md, "A stalled process").
    const bool is_stalled = is_machine_up(peer) && !is_quick_pair_;
    const Duration earned = is_stalled ? timeouts_.silence_max : learned_silence(now, peer);
    const Duration usual = usual_silence(peer);
    return std::max(at_threshold(timing_, std::max(earned, usual)) - usual, Duration::zero());
}

// Estimates the time to connect to a peer from its fastest round trip: loss inflates the mean, and
// a lossy peer must not earn longer timeouts. A lone sample is ignored, as it includes a handshake.
Duration ProbedPeers::handshake_with(const Peer& peer) const {
    return handshake_at(
               peer.latency.round_trips.count() > 1 ? peer.latency.fastest : Duration::zero(),
               timing_) +
           timeouts_.handshake_allowance;
}

Duration ProbedPeers::slowest_handshake() const {
    Duration slowest = timing_.probe_timeout_min;
    for (const Peer& peer : peers_) {
        slowest = std::max(slowest, handshake_with(peer));
    }
    return slowest;
}

// How long a new connection to the peer takes until its first ack. The usual ack timeout is too
// short for a distant peer, because it follows the median of all peers, most of which may be near.
Duration ProbedPeers::handshake_time(const Peer& peer) const {
    if (peer.connection.is_first) {  // The peer may be the first member of a distant site.
        return timing_.handshake_max + 2 * timeouts_.handshake_allowance;
    }
    return (peer.latency.round_trips.count() > 1 ? handshake_with(peer) : slowest_handshake()) +
           timeouts_.handshake_allowance;
}

// The longest that an ack on a new connection may take and still prove the peer alive.
Duration ProbedPeers::first_ack_limit(const Peer& peer) const {
    return std::max(timeouts_.ack_limit, handshake_time(peer));
}

// Before this member calls a link broken, it leaves TCP time for several retransmissions, or for a
// second connection attempt. A lossy link gets more time, by its history of response times.
Duration ProbedPeers::link_timeout(MemberId member) const {
    const Peer* const peer = find(member);
    if (peer == nullptr) {
        return timing_.silence_max;
    }
    const Duration usual = required_silence(Duration::zero(), timing_.silence_max,
                                            kPhiThresholdDefault, peer->latency.round_trips);
    // The link timeout trusts even a peer's first round trip, which a handshake inflates. Too long
    // a timeout only delays the report of a broken link, never the detection of a death.
    const Duration distance =
        peer->latency.round_trips.count() > 0 ? peer->latency.fastest : Duration::zero();
    const Duration opening = std::max(first_ack_limit(*peer), handshake_at(distance, timing_));
    // Under load, TCP's backoff stalls working links for seconds. Reports of them to all members
    // would be most of the cluster's traffic.
    return std::clamp(std::max(opening * (peer->connection.is_proven ? 2 : 4), usual),
                      timeouts_.link_timeout_min, timing_.silence_ceiling);
}

// True if a peer owes an ack and doesn't refuse connections, or is within its restart grace.
// Otherwise all peers that owe an ack have exited, which is no sign of a partition.
bool ProbedPeers::is_any_peer_silent(Instant now) const {
    return std::ranges::any_of(peers_, [&](const Peer& peer) {
        const bool owes_ack = peer.silence || peer.traffic.unheard_since;
        return now < peer.excused_until || (owes_ack && !is_refused(now, peer));
    });
}

bool ProbedPeers::may_be_partitioned(Instant now, MemberId member) const {
    // An observer repeats pings only to its subjects. So any other peer's silence counts only if
    // this member has pinged that peer within `silence_max`.
    const Peer* peer = find(member);
    if (peer == nullptr ||
        (!peer->is_subject() && peer->traffic.pinged_at < now - timing_.silence_max)) {
        return false;
    }
    const Duration handshake =
        peer->connection.is_proven ? Duration::zero() : handshake_time(*peer);
    return running_time(now, peer->traffic.unheard_since) >=
           std::max(timeouts_.partition_silence, 2 * handshake);
}

// The silence that `purpose` needs, in this member's running time. Requires a silence.
Duration ProbedPeers::silence_for(Instant now, const Peer& peer, EvidenceFor purpose) const {
    const Duration extra = purpose == EvidenceFor::Death && !is_refused(now, peer)
                               ? extra_time(now, peer)
                               : Duration::zero();
    const Duration depth = usual_silence(peer) + extra;
    // If a ping had to open a connection, the time that the handshake needs beyond the usual ack
    // timeout doesn't count as silence. The observer would otherwise accuse healthy distant peers.
    const Duration handshake = peer.silence->began_unconnected
                                   ? first_ack_limit(peer) - timeouts_.ack_limit
                                   : Duration::zero();
    // This member's own stalls postpone the verdict, but not beyond `silence_ceiling`, or a member
    // that always stalls would find no death. In any case it must have run for the base silence.
    const auto part = [purpose](Duration whole) { return share_for(purpose, whole); };
    const Duration stalled = stalls_.since(peer.silence->since());
    return std::max(std::min(handshake + part(depth), part(timing_.silence_ceiling) - stalled),
                    part(timing_.silence_min));
}

double ProbedPeers::phi_of(Instant now, const Peer& peer) const {
    const Duration elapsed = silence(now, peer);
    return elapsed == Duration::zero()
               ? 0.0
               : bounded_phi(elapsed, peer.latency.round_trips.mean(),
                             silence_for(now, peer, EvidenceFor::Death), timing_.phi_threshold);
}

RequiredSilence ProbedPeers::required_of(Instant now, MemberId member) const {
    const Duration steady = at_threshold(timing_, timeouts_.silence);
    const Peer* const peer = find(member);
    if (peer == nullptr || !peer->is_subject()) {
        return {steady};
    }
    // The time for a stalled process is left out: it ends with the silence, and every peer gets it.
    const Duration usual = usual_silence(*peer);
    const Duration total = at_threshold(timing_, std::max(learned_silence(now, *peer), usual));
    if (total > std::max(usual, at_threshold(timing_, usual))) {
        return {total, total - steady, pauses_.of(member).length};
    }
    // This leaves out what a new connection adds for a moment, which says nothing about the peer.
    const Duration by_answers = at_threshold(timing_, timing_.silence_min + spare_time(*peer));
    return {by_answers, by_answers - steady};
}

Instant ProbedPeers::evidence_at(Instant now, const Peer& peer, EvidenceFor purpose) const {
    if (!peer.silence) {
        return kNever;
    }
    // However long a peer has been silent, the observer waits between suspecting it and accusing it
    // or declaring it dead: indirect probes begin only with the suspicion, and need time. Only
    // refused connections, below, can shorten that wait.
    const Duration for_helpers =
        purpose == EvidenceFor::Accusation ? timing_.probe_timeout_min : timeout(peer);
    const Duration wait = stalls_.since(peer.silence->since()) + silence_for(now, peer, purpose);
    const Instant silent =
        std::max(peer.silence->since() + wait, peer.suspicion->opened_at + for_helpers);
    return is_refused(now, peer)
               ? std::min(silent,
                          peer.refusals->since + share_for(purpose, peer.refusals->fatal_length))
               : silent;
}

// By how many accusers the quorum falls after a long silence. A member that stalls answers pings,
// and so raises the quorum, but accuses no member, so the full quorum may be out of reach.
//
// The observer first allows time to recruit each further member as an accuser, one with each
// accusation. After that, it waives one accuser at twice the silence that a death needs, two at
// three times, and so on. If the quorum fell earlier, a large overloaded cluster would declare
// healthy members dead (PROTOCOL.md, "The quorum").
std::int64_t ProbedPeers::waived_accusers(Instant now,
                                          const Peer& accused,
                                          std::uint32_t peer_count) const {
    const std::uint32_t recruits = peer_count - std::min(peer_count, timing_.ring_count);
    const Duration extra = is_refused(now, accused) ? Duration::zero() : extra_time(now, accused);
    const Duration in_vain = silence(now, accused) - extra - recruits * timeouts_.accusation_resend;
    return std::max<std::int64_t>(0, in_vain / (timing_.silence_min + spare_time(accused)) - 1);
}

// To declare a peer dead, an observer needs as many accusers as there are members that it reached
// lately, itself included. The most is four, or a majority of the live members if that is fewer. A
// long silence lowers the quorum, but never below two: a lone accuser may be partitioned.
std::size_t ProbedPeers::accuser_quorum(Instant now,
                                        const Peer& accused,
                                        std::uint32_t peer_count) const {
    // The quorum of accusers grows with the number of reachable peers. An observed peer that has
    // answered all pings counts as reachable even if its last ack is old, because pings are rare.
    const auto reached = std::ranges::count_if(peers_, [&](const Peer& peer) {
        return peer.member != accused.member &&
               (peer.traffic.answered_at >= now - timing_.reachable_window ||
                (peer.is_subject() && !peer.silence && peer.traffic.answered_at));
    });
    const std::uint32_t majority = (peer_count + 1) / 2 + 1;
    const std::int64_t quorum =
        std::min<std::int64_t>({reached + 1, majority, timing_.accuser_count}) -
        waived_accusers(now, accused, peer_count);
    return static_cast<std::size_t>(std::max<std::int64_t>(2, quorum));
}

std::vector<MemberId> ProbedPeers::unfit_helpers(Instant now, MemberId subject) const {
    std::vector<MemberId> members{subject};
    for (const Peer& peer : peers_) {
        if (peer.suspicion || is_refusing(now, peer)) {
            members.push_back(peer.member);
        }
        if (peer.suspicion && peer.member == subject) {
            members.insert(members.end(), peer.suspicion->helpers.begin(),
                           peer.suspicion->helpers.end());
        }
    }
    return members;
}

}  // namespace memberd
