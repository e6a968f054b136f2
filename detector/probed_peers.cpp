#include "detector/probed_peers.hpp"

#include <algorithm>
#include <utility>

#include "detector/phi.hpp"

namespace memberd {
namespace {

// To bound its memory, the detector tracks a peer that it doesn't probe regularly only if it tracks
// fewer than kPeersMax peers, and forgets that peer after kIdlePeerKept without a ping or an ack.
constexpr std::size_t kPeersMax = 256;
constexpr Duration kIdlePeerKept = std::chrono::seconds(30);
// The time limit for an ack allows this many typical response times.
constexpr int kAnswersInLimit = 4;
// Round trips until a new encrypted connection has carried a ping and its ack: one for TCP, two for
// ZMTP's greeting, two for CURVE, and one for the ping.
constexpr int kHandshakeRoundTrips = 6;
// The transport closes a connection on which a request has stayed unanswered for this long.
constexpr Duration kHandshakeMax = std::chrono::seconds(3);
// On the large side of a partition, an observer rarely has this many silent subjects.
constexpr int kOverdueDeathsMin = 3;

Duration handshake_at(Duration distance, const Timing& timing) {
    return std::min(distance * kHandshakeRoundTrips + timing.probe_timeout_min, kHandshakeMax);
}

}  // namespace

ProbedPeer* ProbedPeers::find(MemberId member) {
    return const_cast<Peer*>(std::as_const(*this).find(member));
}

const ProbedPeer* ProbedPeers::find(MemberId member) const {
    const auto found = std::find_if(peers_.begin(), peers_.end(),
                                    [member](const Peer& peer) { return peer.member == member; });
    return found == peers_.end() ? nullptr : &*found;
}

ProbedPeer* ProbedPeers::find_answering_subject() {
    const auto found = std::find_if(peers_.begin(), peers_.end(), [](const Peer& peer) {
        return peer.is_subject && peer.is_answering();
    });
    return found == peers_.end() ? nullptr : &*found;
}

ProbedPeer* ProbedPeers::add(MemberId member) {
    Peer& peer = peers_.emplace_back(timing_.round_trips);
    peer.member = member;
    return &peer;
}

// Returns null if too many peers are known, so that ping-reqs can't fill this member's memory.
ProbedPeer* ProbedPeers::find_or_add(MemberId member) {
    Peer* known = find(member);
    return known != nullptr || peers_.size() >= kPeersMax ? known : add(member);
}

void ProbedPeers::forget(MemberId member) {
    std::erase_if(peers_, [member](const Peer& peer) { return peer.member == member; });
}

void ProbedPeers::forget_idle(Instant now) {
    std::erase_if(peers_, [now](const Peer& peer) {
        return !peer.is_subject && !peer.suspicion &&
               std::max(peer.pinged_at, peer.answered_at) < now - kIdlePeerKept;
    });
}

// Feeds an ack's queueing delay into the congestion estimate. A peer's first ack is skipped: the
// peer may be distant, not congested. On a new connection the time is divided by the handshake's
// round trips, because each of them was queued.
void ProbedPeers::measure_congestion(Instant now, Peer& peer, Duration round_trip) {
    const Duration delay = peer.base_round_trip.add(now, round_trip);
    if (peer.round_trips.count() > 0) {
        const Duration base = round_trip - delay;
        congestion_.add(now, peer.member,
                        peer.is_connected ? delay : round_trip / kHandshakeRoundTrips - base);
    }
}

// A backoff ends the temporary subjects, so the others' pings need not wait for their turns.
void ProbedPeers::set_backing_off(Instant now, bool backs_off) {
    if (backs_off && !is_backing_off()) {
        for (Peer& peer : peers_) {
            if (peer.is_subject) {
                peer.next_ping =
                    std::min(peer.next_ping, now + timing_.period * timing_.ring_count);
            }
        }
    }
    congestion_.set_backing_off(backs_off);
}

std::size_t ProbedPeers::suspect_count() const {
    return static_cast<std::size_t>(std::count_if(
        peers_.begin(), peers_.end(), [](const Peer& peer) { return peer.suspicion.has_value(); }));
}

bool ProbedPeers::has_overdue_deaths(Instant now) const {
    return std::count_if(peers_.begin(), peers_.end(), [&](const Peer& peer) {
               return peer.is_subject && peer.unproven_since <= now - timing_.silence_max;
           }) >= kOverdueDeathsMin;
}

Duration ProbedPeers::congestion_allowance() const {
    return congestion_.delay() * kHandshakeRoundTrips;
}

// The time limit for an ack grows with the median response time of all peers. So when the whole
// cluster or this member is slow, one slow ack isn't taken for a failure.
Duration ProbedPeers::ack_limit() const {
    const Duration typical = std::max(response_times_.median(), congestion_.delay());
    return std::max(timing_.probe_timeout_max,
                    typical * kAnswersInLimit + timing_.probe_timeout_min);
}

Duration ProbedPeers::timeout(const Peer& peer) const {
    const Duration most = ack_limit();
    return peer.is_connected && !is_congested()
               ? peer.round_trips.probe_timeout(timing_.probe_timeout_min, most)
               : most;
}

Duration ProbedPeers::spare_time(const Peer& peer) const {
    // A suspicion keeps the longer silence when congestion ends: the subject's acks may still wait.
    const bool is_slowed = is_congested() || (peer.suspicion && peer.suspicion->saw_congestion);
    if (is_slowed &&
        lacks_cpu_) {  // A peer that lacks it too may have seconds of handshakes queued.
        return 2 * timing_.silence_max - timing_.silence_min;
    }
    const Duration least = is_slowed ? timing_.silence_max : timing_.silence_min;
    return required_silence(least, timing_.silence_max, timing_.phi_threshold, peer.round_trips) -
           timing_.silence_min;
}

// Estimates the time to connect to a peer from its fastest round trip: loss inflates the mean, and
// a lossy peer must not earn longer timeouts. A lone sample is ignored, as it includes a handshake.
Duration ProbedPeers::handshake_with(const Peer& peer) const {
    return handshake_at(peer.round_trips.count() > 1 ? peer.fastest : Duration::zero(), timing_) +
           congestion_allowance();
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
    if (peer.is_newcomer) {  // The peer may be the first member of a distant site.
        return kHandshakeMax + 2 * congestion_allowance();
    }
    return (peer.round_trips.count() > 1 ? handshake_with(peer) : slowest_handshake()) +
           congestion_allowance();
}

// The longest that an ack on a new connection may take and still prove the peer alive.
Duration ProbedPeers::first_ack_limit(const Peer& peer) const {
    return std::max(ack_limit(), handshake_time(peer));
}

// Before this member calls a link broken, it leaves TCP time for several retransmissions, or for a
// second connection attempt. A lossy link gets more time, by its history of response times.
Duration ProbedPeers::link_timeout(MemberId member) const {
    const Peer* const peer = find(member);
    if (peer == nullptr) {
        return timing_.silence_max;
    }
    const Duration usual = required_silence(Duration::zero(), timing_.silence_max,
                                            timing_.phi_threshold, peer->round_trips);
    // The link timeout trusts even a peer's first round trip, which a handshake inflates. Too long
    // a timeout only delays the report of a broken link, never the detection of a death.
    const Duration distance = peer->round_trips.count() > 0 ? peer->fastest : Duration::zero();
    const Duration opening = std::max(first_ack_limit(*peer), handshake_at(distance, timing_));
    // Under congestion, TCP's backoff stalls working links for seconds. Reports of them to all
    // members would be most of the cluster's traffic.
    return std::max(opening * (peer->is_connected ? 2 : 4),
                    is_congested() ? 2 * timing_.silence_max : usual);
}

// False if all peers with unanswered pings refuse connections: they have exited, and this member
// isn't partitioned. A peer that has announced a restart still counts as silent: it will be back.
bool ProbedPeers::is_any_peer_silent(Instant now) const {
    return std::any_of(peers_.begin(), peers_.end(), [&](const Peer& peer) {
        return now < peer.excused_at || (!peer.pings.empty() && !is_refused(now, peer));
    });
}

Instant ProbedPeers::evidence_at(Instant now, const Peer& peer, int fifths) const {
    if (peer.pings.empty()) {
        return kNever;
    }
    // A death needs a silence of at least two probe timeouts, to leave time for indirect probes.
    const Duration limit = timeout(peer);
    const Duration depth = std::max(timing_.silence_min + spare_time(peer), limit * 2);
    // If a ping had to open a connection, the time that the handshake needs beyond the usual ack
    // timeout doesn't count as silence. The observer would otherwise accuse healthy distant peers.
    const Duration handshake =
        peer.began_unconnected ? first_ack_limit(peer) - ack_limit() : Duration::zero();
    // However long a peer has been silent, the observer waits between suspecting it and accusing it
    // or declaring it dead: indirect probes begin only with the suspicion, and need time.
    const Duration for_helpers = fifths == kAccuse ? timing_.probe_timeout_min : limit;
    const Instant silent = std::max(peer.silent_since() + handshake + depth * fifths / kDeclare,
                                    peer.suspicion->opened_at + for_helpers);
    return is_refused(now, peer)
               ? std::min(silent, peer.refused_since + peer.refused_for * fifths / kDeclare)
               : silent;
}

// To declare a peer dead, an observer needs as many accusers as there are members that it reached
// lately, itself included. The most is four. The least is two: a lone accuser may be partitioned.
std::size_t ProbedPeers::accuser_quorum(Instant now, MemberId accused) const {
    // The quorum of accusers grows with the number of reachable peers. An observed peer that has
    // answered all pings counts as reachable even if its last ack is old, because pings are rare.
    const auto reached = std::count_if(peers_.begin(), peers_.end(), [&](const Peer& peer) {
        return peer.member != accused &&
               (peer.answered_at >= now - timing_.reachable_window ||
                (peer.is_subject && peer.pings.empty() && peer.answered_at != Instant::min()));
    });
    return std::max<std::size_t>(
        2, std::min<std::size_t>(static_cast<std::size_t>(reached) + 1, timing_.accuser_count));
}

std::vector<MemberId> ProbedPeers::unfit_helpers(Instant now, MemberId subject) const {
    std::vector<MemberId> members{subject};
    for (const Peer& peer : peers_) {
        if (peer.suspicion || peer.is_refusing(now)) {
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
