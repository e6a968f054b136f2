#include "membership/agent/events/event_feed.hpp"

#include <set>
#include <utility>

#include "membership/agent/events/tag_changes.hpp"
#include "membership/member/core/arguments.hpp"

namespace memberd {
namespace {

// An HTTP client that follows the events gets a line each second. So after this time it has gone.
constexpr Duration kStreamSilence = std::chrono::seconds(5);
// The loop runs at least once a second. So after a longer time than this, the agent was paused.
constexpr Duration kIterationGapMax = std::chrono::seconds(2);

}  // namespace

EventFeed::EventFeed(AgentCore& core, Publisher publisher, const std::shared_ptr<SavedFiles>& files)
    : core_(core),
      publisher_(std::move(publisher)),
      history_(core.config.data_dir.value_or(""), History::kEventsMax, core.log, files),
      churn_filter_(core.config.name) {}

EventBatch EventFeed::publish() {
    const SharedView& view = core_.recorder.view();
    detect_pause();
    add_to_history();
    EventBatch events = std::make_shared<std::vector<Event>>(std::exchange(core_.events, {}));
    publisher_.publish(view.epoch(), events);
    // The heartbeat must follow the events whose sequence number it carries. Otherwise subscribers
    // would conclude that they have missed those events.
    if (std::exchange(is_heartbeat_due_, false)) {
        publisher_.heartbeat(view.epoch(), view.seq());
    }
    core_.is_ring_read =
        publisher_.has_subscribers() || core_.now < core_.streamed_at->load() + kStreamSilence;
    return events;
}

void EventFeed::detect_pause() {
    const Moment now = core_.moment();
    const Moment before = std::exchange(published_at_, now).value_or(now);
    const WallTime began = wall_time_of(before.at, now);
    // A hypervisor that pauses a machine may stop all its clocks. The only trace of that pause is
    // the step with which the wall clock catches up.
    if (clock_change(before, now) > Duration::zero()) {
        history_.add_pause(before.wall, began, History::PauseCause::ClockStep);
    }
    if (now.at - before.at > kIterationGapMax) {
        history_.add_pause(began, now.wall);
    }
}

void EventFeed::add_to_history() {
    const SharedMembers& members = core_.recorder.view().members();
    const SharedMembers before = std::exchange(published_members_, members);
    auto [present, earlier] = start_events_.select(core_.events, members);
    const auto tag_changes = instance_tag_changes(before, core_.events);
    std::erase_if(present, [&](const Event& event) { return tag_changes.contains(event.seq); });
    std::set<std::uint64_t> churn = churn_filter_.select(before, core_.events);
    std::set<std::uint64_t> earlier_churn;
    for (const Event& event : earlier) {
        if (churn_filter_.is_routine(*event.member)) {
            earlier_churn.insert(event.seq);
        }
    }
    history_.insert(std::move(earlier), std::move(earlier_churn));
    history_.add(std::move(present), std::move(churn), churn_filter_.take_closed_gaps());
}

void EventFeed::serve_history(const Requester& requester, const local::Request& request) {
    constexpr std::uint64_t kSecondsMax = 1'000'000'000;
    Arguments arguments(request.arguments);
    const std::uint64_t age = arguments.number("since_s", 0, kSecondsMax, kSecondsMax);
    const std::uint64_t last =
        arguments.number("last", 1, History::kEventsMax, History::kEventsMax);
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    const WallTime since = core_.wall - std::chrono::seconds(age);
    reply_ = {requester, std::make_shared<const HistoryPages>(history_.find(rfc3339(since), last))};
}

}  // namespace memberd
