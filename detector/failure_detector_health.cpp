// The part of FailureDetector that asks whether this member is at fault itself: it reports answers
// and stalls to LocalHealth, and pings peers to find out (PROTOCOL.md, "Local health").
#include <algorithm>
#include <optional>
#include <utility>

#include "detector/failure_detector.hpp"

namespace memberd {

// An answer from any peer shows that this member's own network works. Answers to requests from
// before its last pause or partition ended don't count: they say nothing about the network now.
void FailureDetector::update_local_health(Instant sent) {
    if (sent < withdrawn_at_) {
        return;
    }
    last_answer_ = now_;
    peers_.measure_answer(peers_.running_time(now_, sent));
    if (health_.on_answer(now_, now_ - sent) && !has_few_answers_) {
        if (peer_count_ > 1) {
            unlearn_own_absence();
        }
        drop_all_suspicions();
    }
}

// Tells LocalHealth until when all subjects are restarting: until the first restart grace ends.
// Call this when the subjects or their restart graces have changed.
void FailureDetector::await_restarts() {
    Instant first_due = kNever;
    for (const Peer& peer : peers_) {
        if (peer.is_subject()) {
            first_due = std::min(first_due, peer.excused_until.value_or(Instant::min()));
        }
    }
    health_.await_restarts(first_due == kNever ? Instant::min() : first_due);
}

// Call this when a peer turns out to be restarting. If all unanswered pings went to restarting
// peers, this member must not doubt its health, or it couldn't announce its own restart. While all
// its subjects are restarting, it assumes the same of any peer that refuses connections, because
// no member may have been left to pass on that peer's announcement.
void FailureDetector::excuse_requests() {
    if (std::ranges::none_of(peers_, [this](const Peer& peer) {
            const bool may_restart = health_.awaits_restarts(now_) && peer.refusals;
            return peer.silence && peer.traffic.pinged_at >= last_answer_ && !may_restart;
        })) {
        health_.excuse_requests();
    }
}

// With the profile `pair`, the time at which this member stops waiting and shows its only peer as
// dead: when the peer's silence would suffice for a death. Otherwise kNever. There is no helper to
// ask, so any message of the peer starts that silence anew (PROTOCOL.md, "A sole survivor").
Instant FailureDetector::pair_wait_ends_at() const {
    if (!timing_.pair_skips_wait || peer_count_ != 1 || health_.waiting_since() == kNever) {
        return kNever;
    }
    for (const Peer& peer : peers_) {
        if (peer.is_subject() && peer.suspicion) {
            return std::max(peers_.evidence_at(now_, peer, EvidenceFor::Death),
                            health_.waiting_since() + timing_.silence_min +
                                peers_.spare_time(peer) + peers_.extra_time(now_, peer));
        }
    }
    return kNever;
}

// A pause has closed all connections, and answers from before it say nothing about the network now.
// So the member pings anew. The silences so far still count.
void FailureDetector::on_resume(Instant now, Duration gap) {
    now_ = withdrawn_at_ = now;
    peers_.pauses().on_own_pause(now, gap);
    health_.on_stall(now, peers_.add_stall(now, gap), DoubtReason::Pause);
    for (Peer& peer : peers_) {
        peer.excused_until = std::max(peer.excused_until, std::optional(now));
        peer.refusals.reset();
        peer.connection.is_proven = false;
        if (peer.is_subject() || peer.suspicion) {
            ping(peer);
        }
    }
}

void FailureDetector::on_late_timer(Instant now, Duration lateness) {
    now_ = now;
    peers_.measure_timer(now, lateness);
    health_.set_doubt_after(peers_.timeouts().doubt_after);
    if (lateness < timing_.load.tolerated_delay) {
        return;
    }
    // The same timer is reported again with each message that the agent reads before it fires.
    const Duration stall = peers_.add_stall(now, lateness);
    const bool is_doubtful = stall >= timing_.local_health.stall_min;
    health_.on_stall(now, stall, is_doubtful ? DoubtReason::LateLoop : DoubtReason::None);
    if (is_doubtful) {
        probe_local_health();
    }
}

void FailureDetector::set_removal_state(Instant now, bool is_held, std::uint64_t returns) {
    now_ = now;
    const bool has_returned = std::exchange(returns_, returns) != returns;
    if (std::exchange(is_held_back_, is_held) != is_held || has_returned) {
        unlearn_own_absence();
        drop_all_suspicions();
    }
}

// Ends all suspicions when this member finds that it was partitioned or removed. That may have
// caused the silences, and it would accuse healthy members (PROTOCOL.md, "Local health").
void FailureDetector::drop_all_suspicions() {
    withdrawn_at_ = now_ - timing_.probe_timeout_min;  // Younger pings may still be answered.
    for (Peer& peer : peers_) {
        if (peer.suspicion) {
            close_suspicion(peer, ActionKind::SuspicionDropped);
            ping(peer);  // on a new connection, if the old one is stuck
        }
        peer.refusals.reset();
        peer.excused_until = std::max(peer.excused_until, std::optional(withdrawn_at_));
        peer.settle_pings_before(withdrawn_at_);
    }
}

// A member whose pings all go unanswered, or that has stalled, pings further peers. An ack shows
// that it isn't at fault itself, so it may accuse the silent peers (PROTOCOL.md, "Local health").
void FailureDetector::probe_local_health() {
    last_health_probe_ = now_;
    if (Peer* subject = peers_.find_answering_subject()) {
        ping(*subject);  // That needs no handshake.
    } else {
        add_action(ActionKind::PingRandomPeer, kNoMember);
    }
}

void FailureDetector::probe_random_peers() {
    if (now_ >= next_health_probe()) {
        probe_local_health();
    }
    if (now_ >= next_contact_) {
        next_contact_ = now_ + timing_.membership.random_contact_interval;
        add_action(ActionKind::PingRandomPeer, kNoMember);
        peers_.forget_idle(now_);
    }
}

// A member tests its health even if no request is unanswered. Its regular pings may all fall close
// together, and it would otherwise notice no partition in the long gap before the next ones.
Instant FailureDetector::next_health_probe() const {
    const Instant last = std::max(last_answer_, last_health_probe_);
    const Instant unanswered = health_.unanswered_since();
    return unanswered == kNever || is_survivor_wait_over()
               ? last + timing_.idle_probe_gap
               : std::max(unanswered, last) + peers_.timeouts().health_probe_gap;
}

}  // namespace memberd
