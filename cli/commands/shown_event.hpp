// An event as the commands show it: the library's Event, and what only the history and memberctl
// add to it. A field that is missing or has the wrong type has its default.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cli/terminal/document.hpp"
#include "membership/local_api/moved_summary.hpp"
#include "membership/local_api/values.hpp"
#include "membership/view.hpp"

namespace memberd::ctl {

struct ShownEvent : Event {
    ShownEvent() = default;
    explicit ShownEvent(Event live);

    std::optional<WallTime> at;  // `time`
    // As the agent wrote them, so also those of a later version. Link and Majority have a state.
    std::string type_word;
    std::string state_word;

    MovedSummary moved_keys;   // of a past ring event; a live one has `moved`
    bool is_learning = false;  // see StartFinder
    bool is_snapshot = false;  // It describes a present member, not a change.

    std::uint64_t gap_after = 0;       // of a gap: the number of the last event before it
    bool has_agent_restarted = false;  // of a gap

    // The bytes that it was read from, if any. The events of one answer share `answer`.
    local::PackedValue sent;
    std::shared_ptr<const local::MessageBytes> answer;

    // Before this mark, the history lacks routine churn.
    [[nodiscard]] bool is_pruning_mark() const { return type_word == "pruned"; }

    // memberctl has missed live events.
    [[nodiscard]] bool is_gap() const { return type_word == "gap"; }

    // The member that it is about, or one without a name.
    [[nodiscard]] const MemberInfo& subject() const;
    // The instance that it is about, or one without a service.
    [[nodiscard]] const ServiceInstance& subject_instance() const;

    // For JSON. It has the keys that this version doesn't know too.
    [[nodiscard]] Document document() const;
};

using ShownEvents = std::vector<ShownEvent>;  // oldest first

// `history` is valid MessagePack: an array of events.
ShownEvents decode_events(local::MessageBytes history);
ShownEvents read_events(const Document& history);
ShownEvent read_event(const Document& event);

}  // namespace memberd::ctl
