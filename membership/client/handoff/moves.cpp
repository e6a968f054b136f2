#include "membership/moves.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "membership/ring/table.hpp"

namespace memberd {
namespace {

bool contains(const std::vector<const RingMember*>& list, std::string_view name) {
    return std::ranges::any_of(list,
                               [&](const RingMember* member) { return member->name == name; });
}

// As Ring::preference(), without the cost of Ring::members().
std::vector<const RingMember*> keepers_of(const Ring& ring,
                                          std::uint64_t hash,
                                          std::size_t copies) {
    std::vector<const RingMember*> keepers;
    for (const std::uint32_t slot : table_of(ring).preference(hash, copies)) {
        keepers.push_back(table_of(ring).members.in_slot(slot).get());
    }
    return keepers;
}

// The nearest point of either ring before the hash, counterclockwise. One ring must have a point.
std::uint64_t previous_point(std::uint64_t hash, const Ring& one, const Ring& other) {
    std::uint64_t gap = ~std::uint64_t{0};  // the hashes between the two; the subtractions wrap
    for (const Circle* const circle : {&table_of(one).circle, &table_of(other).circle}) {
        if (!circle->empty()) {
            gap = std::min(gap, hash - circle->previous(circle->lower_bound(hash))->hash() - 1);
        }
    }
    return hash - gap - 1;
}

// The ends of the hash ranges that the instances `mine` replicate on `ring`, split at the points of
// both rings. The search walks backwards from each point of `mine`, until other instances fill the
// replica set.
std::set<std::uint64_t> kept_ranges(const Ring& ring,
                                    const Ring& other,
                                    const std::set<std::string>& mine,
                                    std::size_t copies) {
    const RingTable& table = table_of(ring);
    const auto is_kept = [&](std::uint64_t end) {
        const auto list = table.preference(end, copies);
        return std::ranges::any_of(list, [&](std::uint32_t slot) {
            return mine.contains(table.members.in_slot(slot)->name);
        });
    };
    std::set<std::uint64_t> ends;
    for (const std::string& name : mine) {
        if (const RingMember* const member = table.members.find(name)) {
            for (std::uint64_t end : ring_point_hashes(*member)) {
                while (is_kept(end) && ends.insert(end).second) {
                    end = previous_point(end, ring, other);
                }
            }
        }
    }
    return ends;
}

}  // namespace

bool Move::contains(std::string_view key) const {
    return MovedRange{start, end, {}, {}}.contains(ring_key_hash(key));
}

const RingMember* MoveTracker::mine_in(const Keepers& list) const {
    const auto found = std::ranges::find_if(
        list, [this](const RingMember* member) { return mine_.contains(member->name); });
    return found == list.end() ? nullptr : *found;
}

std::vector<Instance> MoveTracker::holders(const Keepers& had,
                                           const Keepers& have,
                                           const ServiceTable& after) const {
    std::vector<ServiceTable::Entry> found;
    for (const RingMember* const member : had) {
        const ServiceTable::Entry entry = after.find(member->name);
        // A former replica in this process is a source of the keys even after leaving the service.
        if (mine_.contains(member->name)) {
            found.push_back(known_.find(member->name));
        } else if (entry != nullptr && entry->state != ServiceState::Ended) {
            found.push_back(entry);
        }
    }
    // Ranks the sources of the keys: first this process, then healthy and reachable instances, then
    // those that remain replicas, because a former replica may evict the keys soon.
    const auto prefer = [&](const auto& condition) {
        std::stable_partition(found.begin(), found.end(), condition);
    };
    prefer([&](const auto& entry) { return contains(have, entry->name); });
    prefer([](const auto& entry) {
        return entry->is_reachable && !entry->has_broken_link && !entry->rests &&
               entry->state != ServiceState::Unhealthy;
    });
    prefer([&](const auto& entry) { return mine_.contains(entry->name); });
    return {found.begin(), found.end()};
}

Move MoveTracker::move_between(const Keepers& had,
                               const Keepers& have,
                               const ServiceTable& after) const {
    const RingMember* to = mine_in(have);
    Move move;
    move.is_mine = to != nullptr;
    if (to == nullptr) {  // The keys go to the instance that has entered the preference list.
        const auto entered = std::ranges::find_if(
            have, [&](const auto* member) { return !contains(had, member->name); });
        to = entered == have.end() ? nullptr : *entered;
    }
    move.to = Instance(to == nullptr ? nullptr : after.find(to->name));
    move.holders = holders(had, have, after);
    if (!move.holders.empty()) {
        move.from = move.holders.front();
    } else if (!had.empty()) {
        move.from = Instance(known_.find(had.front()->name));
    }
    return move;
}

std::vector<Move> MoveTracker::owner_moves(const Ring& before, const ServiceTable& after) const {
    const auto owner = [](const Ring& ring, const std::string& name) {
        const RingMember* const member = table_of(ring).members.find(name);
        return member == nullptr ? Keepers{} : Keepers{member};
    };
    std::vector<Move> moves;
    for (const MovedRange& range : moved_ranges(before, after.ring())) {
        if (mine_.contains(range.to) != mine_.contains(range.from)) {
            moves.push_back(
                move_between(owner(before, range.from), owner(after.ring(), range.to), after));
            moves.back().start = range.start;
            moves.back().end = range.end;
        }
    }
    return moves;
}

// Between two neighbouring points of both rings, the preference lists don't change.
std::vector<Move> MoveTracker::copy_moves(const Ring& before, const ServiceTable& after) const {
    const std::set<std::uint64_t> kept = kept_ranges(before, after.ring(), mine_, copies_);
    const std::set<std::uint64_t> keeps = kept_ranges(after.ring(), before, mine_, copies_);
    std::vector<std::uint64_t> ends;
    std::ranges::set_symmetric_difference(kept, keeps, std::back_inserter(ends));
    std::vector<Move> moves;
    for (const std::uint64_t end : ends) {
        const std::uint64_t start = previous_point(end, before, after.ring());
        Move move = move_between(keepers_of(before, end, copies_),
                                 keepers_of(after.ring(), end, copies_), after);
        if (!moves.empty() && moves.back().end == start && moves.back().from == move.from &&
            moves.back().to == move.to && moves.back().holders == move.holders) {
            moves.back().end = end;
        } else {
            move.start = start;
            move.end = end;
            moves.push_back(std::move(move));
        }
    }
    return moves;
}

std::vector<Move> MoveTracker::update(const ServiceTable& table,
                                      const std::set<std::string>& mine) {
    if (std::exchange(is_first_, false)) {
        known_ = table;
    }
    std::vector<std::string> arrived;
    for (const std::string& name : mine) {
        if (mine_.insert(name).second) {
            arrived.push_back(name);
        }
    }
    const Ring before = known_.ring().change({}, arrived);
    std::vector<Move> moves = copies_ == 1 ? owner_moves(before, table) : copy_moves(before, table);
    std::erase_if(mine_, [&](const std::string& name) {
        return !mine.contains(name) && table.find(name) == nullptr;
    });
    known_ = table;
    return moves;
}

}  // namespace memberd
