// Publishes events to local programs, and records them in the history.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "membership/agent/events/churn_filter.hpp"
#include "membership/agent/events/history.hpp"
#include "membership/agent/events/history_pages.hpp"
#include "membership/agent/events/publisher.hpp"
#include "membership/agent/events/start_events.hpp"
#include "membership/member/core/core.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd {

class EventFeed {
  public:
    // `core` must outlive this object.
    EventFeed(AgentCore& core, Publisher publisher, const std::shared_ptr<SavedFiles>& files);

    // Publishes the events so far, and returns them. Call this at the end of each iteration.
    EventBatch publish();

    // Call this after publish(), once the agent knows its cluster.
    void end_start() { start_events_.end(); }

    // Makes the next publish() send a heartbeat after its events. Call this once a second.
    void tick() {
        is_heartbeat_due_ = true;
        history_.retry();
    }

    [[nodiscard]] const History& history() const { return history_; }

    void serve_history(const Requester& requester, const local::Request& request);

    struct HistoryReply {
        Requester to;
        std::shared_ptr<const HistoryPages> pages;  // shared, as the pages of all replies are
    };

    // The answer of serve_history(), since AgentCore::replies takes only pages that are encoded
    // already. Call this after each request.
    std::optional<HistoryReply> take_reply() { return std::exchange(reply_, std::nullopt); }

    [[nodiscard]] std::uint64_t published_count() const { return publisher_.published_count(); }

  private:
    void detect_pause();
    void add_to_history();

    AgentCore& core_;
    Publisher publisher_;
    History history_;
    ChurnFilter churn_filter_;
    StartEvents start_events_;
    std::optional<HistoryReply> reply_;
    SharedMembers published_members_;  // the members at the last publish()
    std::optional<Moment> published_at_;
    bool is_heartbeat_due_ = false;
};

}  // namespace memberd
