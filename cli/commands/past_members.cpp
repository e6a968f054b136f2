#include "cli/commands/past_members.hpp"

#include <chrono>
#include <map>
#include <string>
#include <utility>

#include "membership/agent/events/start_events.hpp"

namespace memberd::ctl {
namespace {

constexpr std::chrono::seconds kSameFaultWithin{3};

using LatestEvents = std::map<std::string, const ShownEvent*>;  // by member

Members with_events(Members members, const LatestEvents& events) {
    for (const auto& [name, event] : events) {
        members.erase(name);
        if (event->type != EventType::Forgotten) {
            members.emplace(name, event->subject());
        }
    }
    return members;
}

bool is_death_near(const ShownEvent& event, const std::optional<WallTime>& time) {
    return event.type == EventType::Dead && event.at && time &&
           std::chrono::abs(*event.at - *time) <= kSameFaultWithin;
}

// The present members that have no event since `history[start]`, and so haven't changed.
Members without_events(Members present, const ShownEvents& history, std::size_t start) {
    for (std::size_t i = start; i < history.size(); ++i) {
        present.erase(history[i].subject().name);
    }
    return present;
}

// The index of the event before which the history lacks routine churn; 0 if it lacks none.
std::size_t end_of_pruning(const ShownEvents& history) {
    for (std::size_t i = 0; i < history.size(); ++i) {
        if (history[i].is_pruning_mark()) {
            return i;
        }
    }
    return 0;
}

}  // namespace

std::optional<std::size_t> start_of_run(const ShownEvents& history, std::size_t index) {
    for (std::size_t i = index + 1; i-- > 0;) {
        if (history[i].seq == 1U) {
            return i;
        }
    }
    return std::nullopt;
}

// A run of the agent has an event for each member that it lists, except for the unchanged members
// that StartEvents has left out. Only the present run still knows those. If the run's first events
// are gone, or its earlier churn, a member without an earlier event is known only if it hasn't
// changed since. An event before the mark `pruned` counts only for a lost member: for any other, a
// deploy that the history has dropped may have outdated it.
std::optional<PastMembers> members_around(const ShownEvents& history,
                                          std::size_t index,
                                          const Members& present) {
    std::optional<std::size_t> start = start_of_run(history, index);
    const std::size_t first = start.value_or(0);
    const std::size_t pruned = end_of_pruning(history);
    if (pruned > index) {
        return std::nullopt;
    }
    start = pruned > first ? std::nullopt : start;
    const std::optional<WallTime> time = history[index].at;
    LatestEvents before_mark;
    LatestEvents earlier;
    LatestEvents losses;
    for (std::size_t i = first; i < history.size(); ++i) {
        const std::string& name = history[i].subject().name;
        if (name.empty()) {
            continue;
        }
        const bool is_loss = i == index || is_death_near(history[i], time);
        if (const auto known = before_mark.find(name); is_loss && known != before_mark.end()) {
            earlier.insert(*known);
        }
        if (i < index && !is_loss) {
            (i < pruned ? before_mark : earlier)[name] = &history[i];
            losses.erase(name);
        } else if (!start && (!earlier.contains(name) || history[i].seq == 1U)) {
            return std::nullopt;
        } else if (is_loss) {
            losses[name] = &history[i];
        }
    }
    Members unchanged = start ? Members() : present;
    if (start && earlier.size() + losses.size() >= StartEvents::kRecordedMax) {
        if (start != start_of_run(history, history.size() - 1)) {
            return std::nullopt;
        }
        unchanged = without_events(present, history, *start);
    }
    const Members before = with_events(std::move(unchanged), earlier);
    return PastMembers{before, with_events(before, losses)};
}

}  // namespace memberd::ctl
