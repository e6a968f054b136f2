#include "membership/client/handoff/session_state.hpp"

#include <algorithm>
#include <set>

namespace memberd::handoff {

void SessionState::change_ring(Time now,
                               std::shared_ptr<const RingEpoch> next,
                               const std::string& self) {
    moving.on_ring_changed(*ring, *next, self, published_session);
    const auto owners = next->owners();
    for (MovingRange& range : moving.ranges) {
        // Fetch keys again if their source has left the ring: it may have crashed before the fetch,
        // and a new process on its port may have answered with nothing.
        const auto is_source = [&](const auto& owner) {
            return next->session_of(owner.first) == range.source;
        };
        if (range.is_fetched && range.source != 0 && std::ranges::none_of(owners, is_source)) {
            range.must_refetch = true;
        }
    }
    settled_ring = was_settled ? ring : nullptr;
    ring = std::move(next);
    ring_changed_at = now;
    is_ring_agreed = false;
    // Each ring change begins a round with a higher number. So if an earlier ring recurs, no
    // instance mistakes a peer's progress in the old handoff for progress in the new one.
    first_round = highest_round_left() + 1;
    begin_round(now, first_round);
}

void SessionState::begin_round(Time now, std::uint32_t number) {
    round = number;
    version = ring->version(round);
    step = passed = Step::Draining;
    is_round_agreed = was_settled = false;
    waiting_since = progress_at = now;
    own_pins.clear();
    round_pins.clear();
}

// Repeats the handoff round under a number that no peer has used, so that no answer can be stale.
void SessionState::begin_extra_round(Time now) {
    std::uint32_t highest = round;
    for (const auto& [name, peer] : peers) {
        highest = std::max(highest, peer.round);
    }
    begin_round(now, highest + 1);
}

// The round number that a new ring must exceed, counting timed-out peers. If their ring and round
// recurred, this instance would adopt their old agreement, and forget that it went on without them.
std::uint32_t SessionState::highest_round_left() const {
    std::uint32_t highest = round;
    for (const auto& [name, peer] : peers) {
        highest = std::max(highest, peer.is_late ? peer.round : 0);
    }
    return highest;
}

void SessionState::reach(Time now, Step next) {
    if (next > step) {
        step = next;
        progress_at = now;
    }
}

// The held keys that can't be handed off yet.
std::vector<std::uint64_t> SessionState::blocking(const std::vector<std::uint64_t>& held) const {
    std::vector<std::uint64_t> hashes;
    for (const std::uint64_t hash : held) {
        const MovingRange* const range = moving.find(hash);
        if (range != nullptr && (range->has || !range->is_outgoing)) {
            hashes.push_back(hash);
        }
    }
    return hashes;
}

Pins SessionState::pins_of_all() const {
    std::set<std::string> pins(own_pins.begin(), own_pins.end());
    for (const auto& [name, peer] : peers) {
        if (peer.version == version && !peer.is_late) {
            pins.insert(peer.pins.begin(), peer.pins.end());
        }
    }
    return {pins.begin(), pins.end()};
}

void SessionState::pin(const Pins& pins) {
    for (MovingRange& range : moving.ranges) {
        range.is_pinned = false;
    }
    for (const std::string& digits : pins) {
        const Keys::Range pinned = range_of_pin(digits);
        moving.split_at(pinned);
        for (MovingRange& range : moving.ranges) {
            range.is_pinned |= range.first >= pinned.first && range.last <= pinned.last;
        }
    }
}

// True if each moving key has a new replica that is in this round and hasn't fetched it yet. Then
// the old owner waits without a timeout: it may have the last copy, and no request could change
// these keys anyway.
bool SessionState::do_all_keys_await_fetch() const {
    const auto is_fetching = [this](const auto& replica) {
        const auto peer = peers.find(replica.first);
        return peer != peers.end() && peer->second.version == version &&
               peer->second.step < Step::Fetched;
    };
    return std::ranges::all_of(moving.ranges, [&](const auto& range) {
        const ReplicaSet replicas = ring->replicas(range.last);
        return range.is_pinned || std::ranges::any_of(replicas, is_fetching);
    });
}

// The peers that this instance knew before it lost contact, and that still have the same session.
std::vector<const State*> SessionState::surviving_peers() const {
    std::vector<const State*> survivors;
    for (const auto& [name, known] : absence->known) {
        if (const auto peer = peers.find(name);
            peer != peers.end() && peer->second.session == known.first) {
            survivors.push_back(&peer->second);
        }
    }
    return survivors;
}

bool SessionState::are_peers_guarded() const {
    return std::ranges::all_of(peers, [](const auto& peer) { return peer.second.is_guarded; });
}

std::uint32_t SessionState::support_of_ring() const {
    return std::max(1U, static_cast<std::uint32_t>(ring->owners().size()));
}

bool SessionState::has_weight(const std::string& name) const {
    const RingMember* const member = ring->table().ring().find(name);
    return member != nullptr && member->weight_milli > 0;
}

}  // namespace memberd::handoff
