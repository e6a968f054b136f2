// The part of FailureDetector that learns from its mistakes: it decides which silences go into the
// PauseHistory (PROTOCOL.md, "Silence and phi").
#include <algorithm>

#include "detector/failure_detector.hpp"

namespace memberd {

// A member in doubt may have caused the silence itself. But a member with a single peer is in doubt
// during every pause of that peer, and would never learn.
bool FailureDetector::may_learn() const {
    return may_accuse() || (peer_count_ <= 1 && doubt() != DoubtReason::Pause);
}

void FailureDetector::on_death(Instant now, MemberId member, std::uint64_t boot_id) {
    now_ = now;
    Instant since = kNever;
    if (Peer* const peer = peers_.find(member)) {
        drop_old_pings(*peer);
        if (may_learn() && peer->silence && !peers_.is_refusing(now, *peer)) {
            // This member's first ping may have come late. No death takes less than `silence_min`.
            since = std::min(peer->paused_since(), now - timing_.silence_min);
        }
    }
    peers_.pauses().on_death(now, member, boot_id, since);
}

void FailureDetector::on_arrival(Instant now, MemberId member, std::uint64_t boot_id) {
    peers_.pauses().on_arrival(member, boot_id);
    on_live_sender(now, member);
}

void FailureDetector::on_live_sender(Instant now, MemberId member) {
    now_ = now;
    peers_.pauses().end_fatal_silence(now, member);
}

// True if the suspect has been silent for the usual time, but not yet for its extra time.
bool FailureDetector::is_in_extra_time(const Peer& peer) const {
    return now_ < peers_.evidence_at(now_, peer, EvidenceFor::Death) &&
           peers_.extra_time(now_, peer) > Duration::zero() &&
           peers_.silence(now_, peer) >= peers_.usual_silence(peer);
}

// True if the peer is accused of a silence for which it gets extra time.
bool FailureDetector::is_in_tolerated_pause(const Peer& peer) const {
    return peer.suspicion && accusations_.is_accused(peer.member) &&
           peers_.extra_time(now_, peer) > Duration::zero();
}

// The acks that a tolerated pause has held up are no samples, as they would delay later suspicions.
void FailureDetector::add_round_trip(Peer& peer, Instant sent) {
    if (sent >= peer.latency.resumed_at && !is_in_tolerated_pause(peer)) {
        peer.latency.round_trips.add(peers_.running_time(now_, sent));
    }
}

// Call this for each proof of life, before it settles any ping. A tolerated pause renews a history
// that a death has begun, which would otherwise fade while the pauses go on. It begins none: with a
// high threshold, a member that loses most packets would earn more time than it is ever silent.
void FailureDetector::end_pause(Peer& peer) {
    if (is_in_tolerated_pause(peer)) {
        peer.latency.resumed_at = now_;
        const bool has_history = peers_.pauses().of(peer.member).deviation(now_) > Duration::zero();
        if (has_history && may_learn() && !peers_.is_refusing(now_, peer)) {
            peers_.pauses().add(now_, peer.member, peer.paused_since());
        }
    }
}

// A member often finds that it was cut off only after its first peers are back. So it also drops
// the pauses that have just ended.
void FailureDetector::unlearn_own_absence() {
    peers_.pauses().on_own_absence(now_);
    peers_.pauses().drop_ended_since(now_ - 2 * timing_.membership.healing_window);
}

}  // namespace memberd
