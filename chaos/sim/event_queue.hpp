// The events to come, ordered by time. Events at the same time keep the order in which they were
// added. Thread rule: one thread. Complexity: O(log events).
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "detector/base/check.hpp"
#include "detector/base/time.hpp"

namespace memberd::sim {

enum class EventKind : std::uint8_t {
    Deliver,          // subject: packet
    Deadline,         // subject: process
    ConnectionTimer,  // subject: path; version: its connection. Time to retry or to finish a step
    ResendRequests,   // the same: the request's data is sent again
    ResendReplies,    // the same: the reply's data is sent again
    Accepted,         // subject: path; version: its connection
    Refused,          // subject: path; version: its connection
    Closed,           // subject: path; version: its connection
    Action,           // subject: slot of a scheduled action
};

struct Event {
    Instant at;
    std::uint64_t order = 0;
    EventKind kind = EventKind::Deliver;
    std::uint32_t subject = 0;
    std::uint32_t version = 0;
};

class EventQueue {
  public:
    void push(Instant at, EventKind kind, std::uint32_t subject, std::uint32_t version = 0) {
        heap_.push_back({at, pushed_++, kind, subject, version});
        std::ranges::push_heap(heap_, is_later);
    }

    // Requires !empty(), as pop().
    [[nodiscard]] const Event& top() const { return heap_.front(); }

    Event pop() {
        MEMBERD_CHECK(!heap_.empty(), "there is no event left");
        std::ranges::pop_heap(heap_, is_later);
        const Event event = heap_.back();
        heap_.pop_back();
        return event;
    }

    [[nodiscard]] bool empty() const { return heap_.empty(); }

  private:
    static bool is_later(const Event& a, const Event& b) {
        return a.at != b.at ? a.at > b.at : a.order > b.order;
    }

    std::vector<Event> heap_;
    std::uint64_t pushed_ = 0;
};

}  // namespace memberd::sim
