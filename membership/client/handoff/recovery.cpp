#include "membership/client/handoff/recovery.hpp"

#include <cstdint>
#include <utility>

#include "membership/client/handoff/barrier.hpp"

namespace memberd::handoff {
namespace {

// An instance that has lost contact with peers skips this many handoff round numbers, because an
// unreachable peer may have used the next ones for the same ring.
constexpr std::uint32_t kRoundsSkipped = 32;

}  // namespace

bool reconcile_agreements(Time now,
                          SessionState& session,
                          Agreements& agreements,
                          Notices& notices) {
    for (const auto& [name, peer] : session.peers) {
        if (agreements.missed_only_present_ring(session, peer)) {
            drop_outgoing(session, notices);
            agreements.remember_flushed(peer.agreed);
        }
        agreements.adopt_agreement(now, session, peer);
        if (agreements.is_superseded_by(session, name, peer)) {
            return false;
        }
    }
    return true;
}

bool await_verification(Time now, SessionState& session, Agreements& agreements, Notices& notices) {
    if (session.absence && !std::exchange(session.absence->has_asked_peers, true)) {
        // A peer that is unreachable now may have changed the ring, or taken back its outgoing
        // keys. So agree on the ring anew: only that makes the peer yield when it returns.
        const bool has_lost_peer = session.surviving_peers().size() < session.absence->known.size();
        const bool must_supersede = has_lost_peer || session.peers.empty();
        session.is_ring_agreed = session.is_ring_agreed && !must_supersede;
        if (session.peers.empty()) {  // An unreachable peer may have counted a few more rings.
            agreements.raise_next_support(
                static_cast<std::uint32_t>(session.absence->known.size()));
        }
        session.round += must_supersede ? kRoundsSkipped : 0;
        session.begin_extra_round(now);
    }
    bool is_verified = true;
    for (const auto& [name, peer] : session.peers) {
        const bool may_prevail = peer.is_unverified && agreements.is_outranked_by(peer);
        if (session.absence || may_prevail) {
            const Step step = may_prevail ? Step::Flushed : Step::Draining;
            is_verified = await_peer(now, session, name, step, notices) && is_verified;
        }
    }
    if (is_verified) {
        session.absence.reset();
    }
    return is_verified;
}

void drop_outgoing(SessionState& session, Notices& notices) {
    bool loses_changes = false;
    for (MovingRange& range : session.moving.ranges) {
        if (range.is_outgoing) {
            loses_changes = loses_changes || (range.has && !range.is_flushed);
            range.has = false;
        }
    }
    if (loses_changes) {
        notices.push_back({Notice::Kind::DroppedOutgoing});
    }
}

}  // namespace memberd::handoff
