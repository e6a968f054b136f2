#include "membership/client/handoff/agreements.hpp"

#include <algorithm>
#include <set>

namespace memberd::handoff {
namespace {

constexpr std::uint32_t kVersionsRemembered = 100;

bool is_version_of_ring(const SessionState& session, std::uint32_t version) {
    for (std::uint32_t back = 0;
         back <= session.round - session.first_round && back < kVersionsRemembered; ++back) {
        if (session.ring->version(session.round - back) == version) {
            return true;
        }
    }
    return false;
}

// False if the peer has only agreed on the empty ring with which an instance begins.
bool has_served(const State& peer) {
    return peer.support > 1 || peer.agreed != RingEpoch().version(1);
}

}  // namespace

// If not, one instance must first adopt the latest agreement, or discard its state.
bool Agreements::has_one_history(const SessionState& session) const {
    std::set<std::uint32_t> histories{0, agreed_};
    for (const auto& [name, peer] : session.peers) {
        histories.insert(peer.is_late ? 0 : peer.agreed);
    }
    return histories.size() <= 2;
}

std::uint32_t Agreements::next_support(const SessionState& session) const {
    std::uint32_t support = std::max(support_, inherited_support_);
    bool is_counted = false;
    for (const auto& [name, peer] : session.peers) {
        support = std::max(support, peer.support);
        is_counted = is_counted || peer.agreed == session.version;
    }
    return support + (is_counted ? 0 : session.support_of_ring());
}

void Agreements::propose_founding(std::uint64_t unix_ms) {
    if (agreed_ == 0 && founded_ms_ == 0) {
        founded_ms_ = unix_ms;
    }
}

bool Agreements::join_history(Time now, SessionState& session, const std::string& self) {
    if (agreed_ != 0 || !has_one_history(session)) {
        return has_one_history(session);
    }
    const auto elder = std::ranges::find_if(session.peers, [](const auto& one) {
        return !one.second.is_late && one.second.agreed != 0;
    });
    if (elder == session.peers.end()) {
        // The founders name their history by the earliest proposal of an owner, which all have
        // seen.
        std::set<std::uint64_t> proposals;
        if (session.has_weight(self)) {
            proposals.insert(founded_ms_);
        }
        for (const auto& [name, peer] : session.peers) {
            if (session.has_weight(name)) {
                proposals.insert(peer.founded_ms);
            }
        }
        founded_ms_ = proposals.empty() ? founded_ms_ : *proposals.begin();
        return true;
    }
    // A session takes its peers' history before it fetches, so that it notices when they go on
    // without it. What it has fetched before was for a founding that hasn't happened.
    agreed_ = elder->second.agreed;
    support_ = elder->second.support;
    founded_ms_ = elder->second.founded_ms;
    if (std::ranges::count(flushed_versions_, agreed_) == 0) {
        flushed_versions_.push_front(agreed_);
    }
    bool had_keys = false;
    for (MovingRange& range : session.moving.ranges) {
        had_keys = std::exchange(range.has, false) || had_keys;
    }
    if (had_keys) {
        session.begin_extra_round(now);
    }
    return !had_keys;
}

void Agreements::agree_on_confirmed_round(Time now, SessionState& session) {
    if (session.ring->has_owners()) {
        record_agreement(now, session, session.version, next_support(session));
    }
    session.is_round_agreed = true;
}

// Histories without a common ring have different keys, so support can't choose between them.
bool Agreements::is_foreign(const State& peer) const {
    return config_.is_guarded && has_diverged(peer) && peer.founded_ms != founded_ms_ &&
           has_served(peer);
}

bool Agreements::agree_on_round(Time now, SessionState& session, const std::string& self) {
    if (session.is_round_agreed) {
        return true;
    }
    bool skips_busy_peer = false;
    for (const auto& [name, peer] : session.peers) {
        skips_busy_peer = skips_busy_peer || (peer.is_late && !peer.is_idle());
        if (peer.is_late && agreed_ == 0 && peer.agreed != 0 &&
            now < session.waiting_since + kPartitionTimeout) {
            return false;  // A new session may not know all instances yet, so its peers decide.
        }
    }
    if (!has_one_history(session)) {
        return false;
    }
    // If all replicas of a key may be cut off, delay agreeing on a ring without them: when a
    // partition heals, the missing instances come back one by one.
    if (may_all_replicas_be_gone(session, self) &&
        now <= std::max(session.waiting_since, session.cut_off_at) + kPartitionTimeout) {
        return false;
    }
    // Recording a ring as agreed makes the peers that missed the round discard their state. So skip
    // it if no key moves: on a ring without owners, or if only idle peers miss a repeated round.
    if (agreed_ == 0 ||
        (session.ring->has_owners() && (!session.is_ring_agreed || skips_busy_peer))) {
        record_agreement(now, session, session.version, next_support(session));
    }
    session.is_round_agreed = true;
    session.waiting_since = now;
    return true;
}

void Agreements::adopt_agreement(Time now, SessionState& session, const State& peer) {
    const auto& own = flushed_versions_;
    const auto theirs = std::ranges::find(own, peer.agreed);
    // A new session adopts no ring that other peers have left, or it would discard its state again.
    const auto is_ahead = [&](const auto& other) {
        return other.second.agreed != peer.agreed && other.second.support > peer.support;
    };
    if (theirs == own.end() || (agreed_ == 0 && std::ranges::any_of(session.peers, is_ahead))) {
        return;
    }
    // A history that an unguarded instance shares counts as the oldest, as that instance does.
    if (config_.is_guarded && (agreed_ == 0 || agreed_ == peer.agreed)) {
        founded_ms_ = agreed_ == 0 ? peer.founded_ms : std::min(founded_ms_, peer.founded_ms);
    }
    // Guarded instances have one line of agreements, so a lower support shows an earlier one, even
    // if this session has flushed that round before it took its history.
    const bool is_earlier = config_.is_guarded && peer.is_guarded && peer.support < support_;
    if (std::find(theirs + 1, own.end(), agreed_) != own.end()) {
        support_ = std::max(support_, peer.support + 1);
    } else if (!is_earlier && (peer.agreed != agreed_ || peer.support > support_)) {
        record_agreement(now, session, peer.agreed, std::max(support_, peer.support));
    }
}

void Agreements::remember_flushed(std::uint32_t version) {
    auto& versions = flushed_versions_;
    if (std::find(versions.rbegin(), versions.rend(), version) != versions.rend()) {
        return;
    }
    versions.push_back(version);
    if (versions.size() > kVersionsRemembered) {
        // Forget the oldest ring version, but never the agreed one, however many rounds follow it.
        versions.erase(versions.begin() + (versions.front() == agreed_ ? 1 : 0));
    }
}

bool Agreements::is_outranked_by(const State& peer) const {
    return has_diverged(peer) && !is_foreign(peer) &&
           std::pair(peer.support, peer.agreed) > std::pair(support_, agreed_);
}

bool Agreements::missed_only_present_ring(const SessionState& session,
                                          const SessionState::Peer& peer) const {
    return has_unguarded_copy() && session.settled_ring != nullptr && has_diverged(peer) &&
           !peer.is_unverified && !(session.absence && session.absence->may_be_declared_dead) &&
           peer.support == support_ + session.support_of_ring() &&
           is_version_of_ring(session, peer.agreed);
}

bool Agreements::lost_peer_while_absent(const SessionState& session) const {
    if (!session.absence || !has_unguarded_copy() || agreed_ == 0) {
        return false;
    }
    const std::size_t survivors = session.surviving_peers().size();
    // Unless this machine was declared dead, its keys could move only in a round with all peers, so
    // any surviving peer would know of the move.
    return survivors < session.absence->known.size() &&
           (session.absence->may_be_declared_dead || (session.absence->is_long && survivors == 0));
}

bool Agreements::has_diverged(const State& peer) const {
    const auto& own = flushed_versions_;
    return agreed_ != 0 && peer.agreed != 0 && peer.agreed != agreed_ &&
           std::ranges::find(own, peer.agreed) == own.end();
}

void Agreements::record_agreement(Time now,
                                  SessionState& session,
                                  std::uint32_t version,
                                  std::uint32_t support) {
    agreed_ = version;
    support_ = support;
    if (version == session.version && !std::exchange(session.is_round_agreed, true) &&
        session.passed >= Step::Flushed) {
        session.waiting_since = std::max(session.waiting_since, now);
    }
    if (is_version_of_ring(session, version)) {
        session.is_ring_agreed = true;
        agreed_owners_ = session.ring->owners();
        std::erase_if(agreed_owners_, [&](const auto& owner) {
            return session.ring->session_of(owner.first) == 0;
        });
    }
}

// True if so many owners are missing that a key may have lost all its replicas. Then a network
// partition is likely, and the missing instances still have their keys.
bool Agreements::may_all_replicas_be_gone(const SessionState& session,
                                          const std::string& self) const {
    std::size_t gone = 0;
    std::set<std::string> zones;
    std::set<std::string> zones_gone;
    for (const auto& [name, zone] : agreed_owners_) {
        zones.insert(zone);
        const auto peer = session.peers.find(name);
        if (name != self && (peer == session.peers.end() || peer->second.is_late)) {
            ++gone;
            zones_gone.insert(zone);
        }
    }
    // Replicas are in different zones, as far as possible.
    return config_.copies > 1 && gone >= config_.copies &&
           zones_gone.size() >= std::min(config_.copies, zones.size());
}

bool Agreements::is_superseded_by(const SessionState& session,
                                  const std::string& name,
                                  const SessionState::Peer& peer) const {
    // A peer's answer counts only once the peer has flushed in this round. Before that, it may have
    // begun the round itself, to check its own state after losing contact.
    const bool has_answered = peer.version == session.version && peer.step > Step::Draining;
    if (is_outranked_by(peer) && (!peer.is_unverified || has_answered)) {
        return true;
    }
    // Guarded instances have one line of agreements, so a lower support shows the peer to be stale.
    if (!session.absence || !has_diverged(peer) || is_foreign(peer) ||
        (config_.is_guarded && peer.is_guarded)) {
        return false;
    }
    // An instance that was out of contact yields to any peer that has served meanwhile. Replicas
    // that return together needn't: their data is all there is, and the peer began from nothing.
    const auto known = session.absence->known.find(name);
    const bool is_news = known == session.absence->known.end() ||
                         known->second != std::pair(peer.session, peer.agreed);
    const auto survivors = session.surviving_peers();
    const bool has_companion = std::ranges::any_of(
        survivors, [this](auto* one) { return one->agreed != 0 && !has_diverged(*one); });
    return is_news && has_served(peer) && (config_.copies == 1 || !has_companion);
}

void Agreements::restart() {
    // Without replicas, a new session inherits the old one's support (the rank of its history), so
    // that a discard lowers no rank. Instances compare their supports, so all must count alike,
    // and 0.14.0 counts this way.
    const std::uint32_t inherited = has_unguarded_copy() ? support_ : 0;
    *this = Agreements(config_);
    inherited_support_ = inherited;
}

}  // namespace memberd::handoff
