#include "membership/client/handoff/quorum.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "membership/ring/table.hpp"
#include "membership/view/member_lookup.hpp"

namespace memberd::handoff {
namespace {

constexpr std::size_t kRoundsRemembered = 100;

// The owners of a ring, by name.
struct Attendance {
    std::set<std::string> present;
    std::set<std::string> silent;
    std::set<std::string> ended;
};

// A late peer counts as silent: it may have the data, but answers no fetch.
Attendance attendance_of(const RingEpoch& ring,
                         const SessionState& session,
                         const ServiceView& view) {
    Attendance owners;
    for (const auto& [name, zone] : ring.owners()) {
        const std::uint32_t id = ring.session_of(name);
        const auto peer = session.peers.find(name);
        if (name == view.name && id == session.published_session) {
            owners.present.insert(name);
        } else if (peer != session.peers.end() && peer->second.session == id) {
            (peer->second.is_late ? owners.silent : owners.present).insert(name);
        } else if (id != 0 && !view.states.contains(name) &&
                   view.silent_members.contains(member_in_instance_name(name))) {
            owners.silent.insert(name);
        } else {
            owners.ended.insert(name);
        }
    }
    return owners;
}

// Two sides can't both have this, even if they know of different ends: an owner that only one side
// counts as ended is silent for the other.
bool has_quorum(const Attendance& owners) {
    return owners.silent.empty() || owners.present.size() > owners.silent.size() ||
           (owners.present.size() == owners.silent.size() &&
            *owners.present.begin() < *owners.silent.begin());
}

// Finds a key without a present replica, and returns one of its replicas that is in `wanted`.
std::string find_sole_replica(const RingEpoch& ring,
                              const Attendance& owners,
                              const std::set<std::string>& wanted) {
    if (wanted.empty()) {
        return "";
    }
    const auto is_present = [&](const auto& one) { return owners.present.contains(one.first); };
    const auto is_wanted = [&](const auto& one) { return wanted.contains(one.first); };
    for (const RingMember& member : ring.table().ring().members()) {
        if (member.weight_milli == 0 || owners.present.contains(member.name)) {
            continue;
        }
        for (const std::uint64_t hash : ring_point_hashes(member)) {
            const ReplicaSet replicas = ring.replicas(hash);
            const auto found = std::ranges::find_if(replicas, is_wanted);
            if (found != replicas.end() && std::ranges::none_of(replicas, is_present)) {
                return found->first;
            }
        }
    }
    return "";
}

// A session that doesn't know the latest ring can't tell whether the service runs beyond a
// partition. It relies on a peer that knows the ring, or on its agent.
Wait find_wait_to_found(const SessionState& session, const ServiceView& view) {
    const auto knows_rings = [](const auto& entry) {
        const SessionState::Peer& peer = entry.second;
        return !peer.is_late && peer.agreed != 0 && (peer.knows_ring || !peer.is_guarded);
    };
    if (std::ranges::any_of(session.peers, knows_rings)) {
        return {};
    }
    for (const auto& [name, peer] : session.peers) {
        if (peer.is_late && peer.agreed != 0) {
            return {Wait::Kind::LatePeer, name};
        }
    }
    if (!view.silent_host.empty()) {
        return {Wait::Kind::SilentMember, view.silent_host};
    }
    return view.silent_seed.empty() ? Wait() : Wait{Wait::Kind::SilentSeed, view.silent_seed};
}

void add_ring(std::vector<std::shared_ptr<const RingEpoch>>& rings,
              const std::shared_ptr<const RingEpoch>& ring) {
    if (std::ranges::none_of(rings,
                             [&](const auto& known) { return known->text() == ring->text(); })) {
        rings.push_back(ring);
    }
}

}  // namespace

void Quorum::on_flushed(const SessionState& session) {
    if (later_.empty() || later_.back().version != session.version) {
        later_.push_back({session.version, session.ring});
    }
    later_.back().are_all_guarded = later_.back().are_all_guarded && session.are_peers_guarded();
    const auto oldest =
        std::ranges::find_if(later_, [](const Round& round) { return !round.is_confirmed; });
    if (later_.size() > kRoundsRemembered && oldest < later_.end() - 1) {
        later_.erase(oldest);
    }
}

void Quorum::on_confirmed(const SessionState& session) {
    later_.back().is_confirmed = session.ring->has_owners();
    later_.back().has_pins = !session.round_pins.empty();
}

void Quorum::on_agreed(Time now,
                       std::uint32_t version,
                       SessionState& session,
                       const std::string& self) {
    const auto found =
        std::ranges::find_if(later_, [&](const Round& round) { return round.version == version; });
    if (found == later_.end() || !found->ring->has_owners()) {
        return;
    }
    // NOLINTNEXTLINE(performance-unnecessary-copy-initialization): `later_` changes below
    const Round round = *found;
    // Pinned keys are still where they were, which a new session doesn't know.
    if (!round.has_pins || !agreed_.empty()) {
        agreed_ = round.has_pins ? rings() : Rings();
        add_ring(agreed_, round.ring);
    }
    later_.erase(later_.begin(), found + 1);
    was_out_of_contact_ = false;
    knows_ring_ = !agreed_.empty();
    // Guarded instances agree only when all new replicas have their keys. From then on, the new
    // owners may go on without this instance, so its other copies are needless, and may be stale.
    bool must_fetch = false;
    for (MovingRange& range : session.moving.ranges) {
        const ReplicaSet replicas = round.ring->replicas(range.last);
        if (round.are_all_guarded && !range.is_pinned &&
            std::ranges::none_of(replicas,
                                 [&](const auto& replica) { return replica.first == self; })) {
            must_fetch = (std::exchange(range.has, false) && !range.is_outgoing) || must_fetch;
        }
    }
    if (must_fetch) {
        session.begin_extra_round(now);  // It may have published that it has all its keys.
    }
}

Quorum::Rings Quorum::rings() const {
    Rings all = agreed_;
    for (const Round& round : later_) {
        if (round.is_confirmed) {
            add_ring(all, round.ring);
        }
    }
    return all;
}

// An end releases the wait for an owner. But before its end, that owner may have gone on without
// this instance, and handed its keys to instances that this one has never seen.
void Quorum::review(const SessionState& session, const ServiceView& view) {
    const auto is_missing = [&](const std::string& name) { return !session.peers.contains(name); };
    bool has_present_owner = false;
    bool has_quorum_of_all = true;
    for (const auto& ring : rings()) {
        Attendance owners = attendance_of(*ring, session, view);
        has_present_owner |= !owners.present.empty() && std::ranges::count(agreed_, ring) != 0;
        was_out_of_contact_ |=
            !has_quorum(owners) && std::ranges::any_of(owners.silent, is_missing);
        owners.silent.merge(owners.ended);
        has_quorum_of_all = has_quorum_of_all && has_quorum(owners);
    }
    knows_ring_ = has_present_owner && (has_quorum_of_all || !was_out_of_contact_);
}

Wait Quorum::find_wait(const SessionState& session, const ServiceView& view, Step next) const {
    if (!session.ring->has_owners()) {
        return {};  // No key moves.
    }
    for (const auto& ring : rings()) {
        const Attendance owners = attendance_of(*ring, session, view);
        // The quorum lets only one side go on. That side also needs a copy of each key, or it would
        // start the key empty, while the silent replicas may even go on serving it.
        const std::string missing = has_quorum(owners)
                                        ? find_sole_replica(*ring, owners, owners.silent)
                                        : *owners.silent.begin();
        if (!missing.empty()) {
            return session.peers.contains(missing)
                       ? Wait{Wait::Kind::LatePeer, missing}
                       : Wait{Wait::Kind::SilentMember,
                              std::string(member_in_instance_name(missing))};
        }
        // The agreement makes the silent owners discard their copies, also those of pinned keys.
        if (!owners.silent.empty() && !session.round_pins.empty()) {
            return {Wait::Kind::HeldKey, *owners.silent.begin()};
        }
    }
    // The old replicas must not evict a key that a new one hasn't fetched. The other new ones fetch
    // meanwhile, because a stopping instance can't wait for ever.
    for (const auto& [name, peer] : session.peers) {
        if (next == Step::Confirmed && peer.is_late && session.has_weight(name)) {
            return {Wait::Kind::LatePeer, name};
        }
    }
    return knows_ring_ ? Wait() : find_wait_to_found(session, view);
}

bool Quorum::has_lost_keys(const SessionState& session, const ServiceView& view) const {
    // The last ring is the present one, whose owners are all here.
    Rings earlier = rings();
    std::erase_if(earlier, [&](const auto& ring) { return ring->text() == session.ring->text(); });
    return !agreed_.empty() && !earlier.empty() &&
           std::ranges::all_of(earlier, [&](const auto& ring) {
               const Attendance owners = attendance_of(*ring, session, view);
               return !find_sole_replica(*ring, owners, owners.ended).empty();
           });
}

}  // namespace memberd::handoff
