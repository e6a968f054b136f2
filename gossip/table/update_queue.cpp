#include "gossip/table/update_queue.hpp"

#include <algorithm>
#include <tuple>

namespace memberd {
namespace {

bool goes_first(const QueuedUpdate& a, const QueuedUpdate& b) {
    return std::tuple(a.kind, a.order) < std::tuple(b.kind, b.order);
}

}  // namespace

void UpdateQueue::add(Row member, UpdateClass kind) {
    remove(member);
    entries_.push_back({member, kind, next_order_++, false});
    table_.set_queued(member, true);
}

void UpdateQueue::mark_first_hand(Row member) {
    for (QueuedUpdate& entry : entries_) {
        entry.is_first_hand = entry.is_first_hand || entry.member == member;
    }
}

bool UpdateQueue::has_first_hand(Row self) const {
    return std::ranges::any_of(entries_, [self](const QueuedUpdate& entry) {
        return entry.is_first_hand || entry.member == self;
    });
}

bool UpdateQueue::has_urgent_update() const {
    return std::ranges::any_of(entries_, [](const QueuedUpdate& entry) {
        return entry.kind == UpdateClass::Verdict || entry.kind == UpdateClass::Departure;
    });
}

void UpdateQueue::remove(Row member) {
    if (table_[member].is_queued) {
        std::erase_if(entries_,
                      [member](const QueuedUpdate& entry) { return entry.member == member; });
        table_.set_queued(member, false);
    }
}

void UpdateQueue::remove(std::span<const Row> members) {
    for (const Row member : members) {
        table_.set_queued(member, false);
    }
    std::erase_if(entries_,
                  [this](const QueuedUpdate& entry) { return !table_[entry.member].is_queued; });
}

void UpdateQueue::keep(UpdateClass kind) {
    std::erase_if(entries_, [&](const QueuedUpdate& entry) {
        const bool is_dropped = entry.kind != kind && !entry.is_first_hand;
        if (is_dropped) {
            table_.set_queued(entry.member, false);
        }
        return is_dropped;
    });
}

std::vector<QueuedUpdate>& UpdateQueue::front(std::size_t count) {
    const auto middle =
        entries_.begin() + static_cast<std::ptrdiff_t>(std::min(count, entries_.size()));
    std::partial_sort(entries_.begin(), middle, entries_.end(), goes_first);
    return entries_;
}

void UpdateQueue::drop_first(std::size_t count) {
    const auto end =
        entries_.begin() + static_cast<std::ptrdiff_t>(std::min(count, entries_.size()));
    for (auto entry = entries_.begin(); entry != end; ++entry) {
        table_.set_queued(entry->member, false);
    }
    entries_.erase(entries_.begin(), end);
}

}  // namespace memberd
