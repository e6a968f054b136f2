#include "membership/client/handoff/ring_epoch.hpp"

#include <algorithm>

#include "membership/ring/table.hpp"

namespace memberd {
namespace {

// Adds to `bounds` the hashes of the ring's virtual nodes strictly between `start` and `end`.
void add_points_between(const Ring& ring,
                        std::uint64_t start,
                        std::uint64_t end,
                        std::set<std::uint64_t>& bounds) {
    for (auto point = table_of(ring).circle.lower_bound(start);
         point != Circle::end() && point->hash() < end; ++point) {
        if (point->hash() != start) {
            bounds.insert(point->hash());
        }
    }
}

}  // namespace

std::uint32_t fingerprint_of(const ReplicaSet& replicas) {
    std::string text;
    for (const auto& [name, session] : replicas) {
        text += name + ' ' + std::to_string(session) + '\n';
    }
    return short_hash(text);
}

std::vector<std::string> replica_names(const Ring& ring,
                                       std::uint64_t key_hash,
                                       std::size_t copies) {
    std::vector<std::string> names;
    if (copies > 1) {
        for (const RingMember* const member : ring.preference(key_hash, copies)) {
            names.push_back(member->name);
        }
    } else if (const RingMember* const owner = ring.owner(key_hash)) {
        names.push_back(owner->name);
    }
    return names;
}

RingEpoch::RingEpoch(const ServiceTable& table, Sessions sessions, std::size_t copies)
    : table_(table),
      sessions_(std::move(sessions)),
      copies_(copies) {
    for (const RingMember& member : table_.ring().members()) {
        if (member.weight_milli > 0) {
            text_ +=
                ring_line(member.name, member.weight_milli, member.zone, session_of(member.name));
        }
    }
}

RingEpoch RingEpoch::with_session(const std::string& name, std::uint32_t session) const {
    Sessions sessions = sessions_;
    sessions[name] = session;
    return {table_, std::move(sessions), copies_};
}

std::uint32_t RingEpoch::version(std::uint32_t round) const {
    return ring_version(text_, round);
}

std::uint32_t RingEpoch::session_of(const std::string& name) const {
    const auto found = sessions_.find(name);
    return found == sessions_.end() ? 0 : found->second;
}

ReplicaSet RingEpoch::with_sessions(const std::vector<std::string>& names) const {
    ReplicaSet replicas;
    for (const std::string& name : names) {
        replicas.emplace_back(name, session_of(name));
    }
    return replicas;
}

std::map<std::string, std::string> RingEpoch::owners() const {
    std::map<std::string, std::string> zones;
    for (const RingMember& member : table_.ring().members()) {
        if (member.weight_milli > 0) {
            zones.emplace(member.name, member.zone);
        }
    }
    return zones;
}

// Adds the bounds of the hash ranges that the instance `name` replicates. They extend backwards
// from each of its virtual nodes, until other instances fill the replica set.
void RingEpoch::add_bounds(const std::string& name,
                           const RingEpoch& other,
                           std::set<std::uint64_t>& bounds) const {
    const Ring& ring = table_.ring();
    const Circle& circle = table_of(ring).circle;
    const std::uint32_t slot = table_of(ring).members.slot_of(name);
    if (slot == kNoRecord) {
        return;
    }
    const auto keeps = [&](std::uint64_t hash) {
        const auto names = replica_names(ring, hash, copies_);
        return std::ranges::find(names, name) != names.end();
    };
    std::set<const CirclePoint*> seen;
    for (const std::uint64_t own : ring_point_hashes(*table_of(ring).members.in_slot(slot))) {
        auto at = circle.successor(own);
        while (at->slot() != slot) {  // Another instance has a point with the same hash.
            ++at;
        }
        while (keeps(at->hash()) && seen.insert(&*at).second) {
            const auto before = circle.previous(at);
            const std::uint64_t start = before->hash();
            const std::uint64_t end = at->hash();
            bounds.insert({start, end});
            if (start < end) {
                add_points_between(other.table_.ring(), start, end, bounds);
            } else {
                add_points_between(other.table_.ring(), start, kHashMax, bounds);
                add_points_between(other.table_.ring(), 0, end, bounds);
            }
            at = before;
        }
    }
}

}  // namespace memberd
