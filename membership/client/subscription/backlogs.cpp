#include "membership/client/subscription/backlogs.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "membership/base/wall_time.hpp"

namespace memberd {

void RingBacklog::offer(const Ownership& present) {
    if (latest_ && latest_->table.ring().digest() == present.table.ring().digest() &&
        latest_->mine == present.mine && latest_->return_count == present.return_count &&
        latest_->gap_count == present.gap_count) {
        return;
    }
    latest_ = present;
    if (is_behind_ || waiting_.size() == kRingsMax) {
        waiting_.clear();
        is_behind_ = true;
        ++overflow_count_;
    }
    waiting_.push_back(present);
    waiting_.back().gap_count += overflow_count_;
}

std::vector<Ownership> RingBacklog::take() {
    is_behind_ = false;
    return std::exchange(waiting_, {});
}

void EventBacklog::add(const Batch& news) {
    if (news.resynced || waiting_.events.size() + news.events.size() > Follow::kKeptMax) {
        waiting_.resynced = true;
        waiting_.events.clear();
    }
    // Events about handoff state are hidden from applications.
    std::ranges::copy_if(news.events, std::back_inserter(waiting_.events), [](const Event& event) {
        return event.type != EventType::Keys && event.type != EventType::Silence;
    });
}

void EventBacklog::add_problem(const Problem& present, std::uint64_t seq) {
    for (const Event& event : waiting_.events) {
        if (event.type == EventType::Problem) {
            told_ = event.problem;
        }
    }
    if (std::exchange(told_, present) != present) {
        Event& event = waiting_.events.emplace_back();
        event.seq = seq;
        event.time = rfc3339(from_unix_time(std::chrono::system_clock::now().time_since_epoch()));
        event.type = EventType::Problem;
        event.problem = present;
    }
}

Batch EventBacklog::take() {
    return std::exchange(waiting_, {});
}

}  // namespace memberd
