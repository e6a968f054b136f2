#include "gossip/core/neighbours.hpp"

#include <algorithm>

namespace memberd {
namespace {

// After more membership changes than this, a member recomputes from scratch which peers it observes
// and which observe it, instead of applying each change.
constexpr std::size_t kChangesMax = 64;

}  // namespace

Neighbours::Neighbours(const MemberTable& table, Row self, int ring_count)
    : table_(table),
      self_(self),
      ring_count_(ring_count) {}

void Neighbours::changed(Row member) {
    if (!is_complete_) {
        return;
    }
    if (changed_.size() >= kChangesMax) {
        invalidate();
        return;
    }
    changed_.push_back(member);
}

void Neighbours::invalidate() {
    is_complete_ = false;
    changed_.clear();
}

bool Neighbours::refresh() {
    if (is_complete_ && changed_.empty()) {
        return false;
    }
    // A member with at most `ring_count_` peers observes them all, and computes no ring neighbours.
    // So when the cluster has just outgrown that size, the member must search all peers.
    const bool is_known = is_complete_ && nearest_subjects_[0].member != kNoRow;
    if (observes_all(table_, self_, ring_count_) || !is_known) {
        find_all();
    } else {
        for (const Row member : changed_) {
            apply_change(member);
        }
        list(nearest_subjects_, subjects_);
        list(nearest_observers_, observers_);
    }
    is_complete_ = true;
    changed_.clear();
    return true;
}

void Neighbours::find_all() {
    nearest_subjects_.fill({});
    nearest_observers_.fill({});
    if (observes_all(table_, self_, ring_count_)) {
        find_subjects(table_, self_, ring_count_, subjects_);
        observers_ = subjects_;
        return;
    }
    for (int ring = 0; ring < ring_count_; ++ring) {
        own_positions_[static_cast<std::size_t>(ring)] =
            ring_position(table_.metadata(self_).key, ring);
    }
    for (Row row = 0; row < table_.row_count(); ++row) {
        if (row != self_ && table_.is_in_rings(row)) {
            compare(row);
        }
    }
    list(nearest_subjects_, subjects_);
    list(nearest_observers_, observers_);
}

void Neighbours::apply_change(Row member) {
    if (member == self_) {
        return;
    }
    // If a changed member was this member's neighbour on an observer ring, search that ring again:
    // the neighbour may be gone, or its table row may now belong to another member.
    for (int ring = 0; ring < ring_count_; ++ring) {
        const auto k = static_cast<std::size_t>(ring);
        if (nearest_subjects_[k].member == member) {
            nearest_subjects_[k] = nearest_on_ring(table_, self_, ring, RingDirection::Clockwise);
        }
        if (nearest_observers_[k].member == member) {
            nearest_observers_[k] =
                nearest_on_ring(table_, self_, ring, RingDirection::Counterclockwise);
        }
    }
    if (table_.is_in_rings(member)) {
        compare(member);
    }
}

void Neighbours::compare(Row member) {
    const std::uint64_t key = table_.metadata(member).key;
    for (int ring = 0; ring < ring_count_; ++ring) {
        const auto k = static_cast<std::size_t>(ring);
        const std::uint64_t own = own_positions_[k];
        const std::uint64_t position = ring_position(key, ring);
        nearest_subjects_[k].consider(member,
                                      ring_distance(own, position, RingDirection::Clockwise));
        nearest_observers_[k].consider(
            member, ring_distance(own, position, RingDirection::Counterclockwise));
    }
}

Row Neighbours::next_subject(int ring, Row previous) const {
    if (previous == kNoRow) {
        return nearest_subjects_[static_cast<std::size_t>(ring)].member;
    }
    const Nearest next = nearest_on_ring(table_, previous, ring, RingDirection::Clockwise);
    return next.member == self_ ? kNoRow : next.member;
}

void Neighbours::list(const Rings& rings, std::vector<Row>& members) const {
    members.clear();
    for (int ring = 0; ring < ring_count_; ++ring) {
        members.push_back(rings[static_cast<std::size_t>(ring)].member);
    }
    std::ranges::sort(members);
    members.erase(std::unique(members.begin(), members.end()), members.end());
}

}  // namespace memberd
