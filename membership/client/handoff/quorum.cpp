#include "membership/client/handoff/quorum.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "membership/ring/table.hpp"
#include "membership/view/member_lookup.hpp"
#include "membership/view/vote.hpp"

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

bool has_quorum(const Attendance& owners) {
    return wins_vote(owners.present, owners.silent);
}

Names members_of(const std::set<std::string>& instances) {
    Names members;
    for (const std::string& name : instances) {
        members.emplace(member_in_instance_name(name));
    }
    return members;
}

std::set<std::string> without_expired(std::set<std::string> instances, const ServiceView& view) {
    std::erase_if(instances, [&view](const std::string& name) {
        return view.expired_members.contains(member_in_instance_name(name));
    });
    return instances;
}

bool is_silent(const std::string& member, const SessionState& session, const ServiceView& view) {
    return view.silent_members.contains(member) ||
           std::ranges::any_of(session.peers, [&member](const auto& peer) {
               return peer.second.is_late && member_in_instance_name(peer.first) == member;
           });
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

// The vote of a session that doesn't know the latest ring, among the voters that its agent has
// saved. A voter whose instance has ended counts against it, because that instance may first have
// gone on to a later ring. So does a silent member that has got its instance since.
bool wins_saved_vote(const ServiceView& view, const Names& present, const Names& silent) {
    std::set<std::string> yes;
    std::set<std::string> no;
    Names newcomers = silent;
    for (const std::string& voter : view.voters) {
        const std::string member(member_in_instance_name(voter));
        (present.contains(member) ? yes : no).insert(voter);
        newcomers.erase(member);
    }
    no.insert(newcomers.begin(), newcomers.end());
    return silent.empty() || wins_vote(yes, no);
}

// A peer that waits for a third instance is late too. It reports that as its problem, and may have
// the last copies, so it must not be restarted. Hence the wait names a peer without a problem
// first.
Wait wait_for_late(const std::set<std::string>& late, const ServiceView& view) {
    const auto hung = std::ranges::find_if(
        late, [&view](const std::string& name) { return !view.problems.contains(name); });
    return hung != late.end()
               ? Wait{Wait::Kind::LatePeer, {*hung}}
               : Wait{Wait::Kind::LatePeer, {*late.begin()}, view.problems.at(*late.begin())};
}

Wait wait_for_silent(const std::set<std::string>& silent,
                     const SessionState& session,
                     const ServiceView& view) {
    std::set<std::string> missing = silent;
    std::erase_if(missing, [&](const std::string& name) { return session.peers.contains(name); });
    const Names members = members_of(missing);
    return members.empty() ? wait_for_late(silent, view)
                           : Wait{Wait::Kind::SilentMember, {members.begin(), members.end()}};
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

// The time counts from the vote, not from the silence: until a third machine has changed sides, the
// silent members may have had the vote themselves.
void Quorum::on_confirmed(Time now, const SessionState& session, const ServiceView& view) {
    later_.back().is_confirmed = session.ring->has_owners();
    later_.back().has_pins = !session.round_pins.empty();
    if (guards_copies_ || !session.ring->has_owners()) {
        return;
    }
    Names silent = view.silent_hosts;  // One that is no voter yet may have run on since it was one.
    for (const auto& ring : rings()) {
        silent.merge(members_of(attendance_of(*ring, session, view).silent));
    }
    for (const std::string& member : silent) {
        if (outvoted_.insert(member).second) {
            takeover_at_ = now + view.takeover_time;
        }
    }
}

bool Quorum::awaits_takeover(Time now, const SessionState& session, const ServiceView& view) const {
    return now < takeover_at_ &&
           std::ranges::any_of(
               outvoted_,
               [&](const std::string& member) { return is_silent(member, session, view); });
}

// Reads only the view, because an instance doesn't follow that while its member is removed.
Names Quorum::find_outvoting(const ServiceView& view, const Names& doubted) const {
    for (const auto& ring : rings()) {
        Attendance owners;
        for (const auto& [name, zone] : ring->owners()) {
            const std::string_view member = member_in_instance_name(name);
            const std::uint32_t id = ring->session_of(name);
            const auto shown = view.states.find(name);
            if (name == view.name ||
                (shown != view.states.end() && shown->second.report.run == id)) {
                (doubted.contains(member) ? owners.silent : owners.present).insert(name);
            } else if (id != 0 && shown == view.states.end() &&
                       view.silent_members.contains(member)) {
                owners.silent.insert(name);
            }
        }
        if (!has_quorum(owners)) {
            return members_of(owners.silent);
        }
    }
    Names present{std::string(member_in_instance_name(view.name))};
    for (const auto& [name, state] : view.states) {
        if (!doubted.contains(member_in_instance_name(name))) {
            present.emplace(member_in_instance_name(name));
        }
    }
    Names silent = view.silent_hosts;
    silent.insert(doubted.begin(), doubted.end());
    return knows_ring_ || wins_saved_vote(view, present, silent) ? Names() : silent;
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
    std::erase_if(outvoted_, [&](const auto& member) { return !is_silent(member, session, view); });
}

Wait Quorum::find_wait(const SessionState& session, const ServiceView& view, Step next) const {
    if (!session.ring->has_owners()) {
        return {};  // No key moves.
    }
    for (const auto& ring : rings()) {
        const Attendance owners = attendance_of(*ring, session, view);
        if (!has_quorum(owners)) {
            return wait_for_silent(owners.silent, session, view);
        }
        if (!guards_copies_) {
            continue;
        }
        // The side that goes on also needs a copy of each key, or it would start the key empty,
        // while the silent replicas may even go on serving it. An expired replica doesn't do that.
        if (const std::set<std::string> lasting = without_expired(owners.silent, view);
            !find_sole_replica(*ring, owners, lasting).empty()) {
            return wait_for_silent(lasting, session, view);
        }
        // The agreement makes the silent owners discard their copies, also those of pinned keys.
        if (!owners.silent.empty() && !session.round_pins.empty()) {
            return {Wait::Kind::HeldKey, {*owners.silent.begin()}};
        }
    }
    // The old replicas must not evict a key that a new one hasn't fetched. The other new ones fetch
    // meanwhile, because a stopping agent can't wait for ever.
    std::set<std::string> late;
    for (const auto& [name, peer] : session.peers) {
        if (next == Step::Confirmed && peer.is_late && session.has_weight(name)) {
            late.insert(name);
        }
    }
    if (!late.empty()) {
        return wait_for_late(late, view);
    }
    return knows_ring_ ? Wait() : find_wait_to_found(session, view);
}

// A session that doesn't know the latest ring can't tell whether the service runs beyond a
// partition. It relies on a peer that knows the ring, or on its agent.
Wait Quorum::find_wait_to_found(const SessionState& session, const ServiceView& view) const {
    Names present{std::string(member_in_instance_name(view.name))};
    std::set<std::string> late_elders;
    for (const auto& [name, peer] : session.peers) {
        if (!peer.is_late && peer.agreed != 0 && (peer.knows_ring || !peer.is_guarded)) {
            return {};
        }
        if (!peer.is_late) {
            present.emplace(member_in_instance_name(name));
        } else if (peer.agreed != 0) {
            late_elders.insert(name);
        }
    }
    if (!late_elders.empty()) {
        return wait_for_late(late_elders, view);
    }
    // A new replica has no copies, so no vote lets it go on without a silent one.
    const Names& hosts = view.silent_hosts;
    if (guards_copies_ ? !hosts.empty() : !wins_saved_vote(view, present, hosts)) {
        return {Wait::Kind::SilentMember, {hosts.begin(), hosts.end()}};
    }
    // A second founding costs work items an overlap, but replicas their writes.
    if (!view.silent_seeds.empty() && (guards_copies_ || view.seeks_cluster)) {
        return {Wait::Kind::SilentSeed, view.silent_seeds};
    }
    return view.seeks_cluster ? Wait{Wait::Kind::SeeksCluster} : Wait();
}

bool Quorum::has_lost_keys(const SessionState& session, const ServiceView& view) const {
    // The last ring is the present one, whose owners are all here.
    Rings earlier = rings();
    std::erase_if(earlier, [&](const auto& ring) { return ring->text() == session.ring->text(); });
    return guards_copies_ && !agreed_.empty() && !earlier.empty() &&
           std::ranges::all_of(earlier, [&](const auto& ring) {
               Attendance owners = attendance_of(*ring, session, view);
               owners.ended.merge(owners.silent);  // Only expired ones can have a sole copy by now.
               return !find_sole_replica(*ring, owners, owners.ended).empty();
           });
}

}  // namespace memberd::handoff
