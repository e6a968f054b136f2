#include "cli/commands/shown_event.hpp"

#include <utility>

#include "membership/local_api/event_fields.hpp"

namespace memberd::ctl {

// The library's keys, and one more. `event` is the base of `shown`.
void visit_fields(local::Is<ShownEvent> auto& shown, auto& field, local::Is<Event> auto& event) {
    local::visit_head(event, field);
    field.sparse("snapshot", shown.is_snapshot, shown.is_snapshot);
    local::visit_body(event, field);
}

namespace {

void read_sent(ShownEvent& shown) {
    Event& event = shown;
    local::FieldReader field(shown.sent);
    visit_fields(shown, field, event);
    shown.at = parse_time(event.time);
    field.lenient("type", shown.type_word);
    if (event.type == EventType::Link || event.type == EventType::Majority) {
        field.lenient("state", shown.state_word);
    } else if (event.type == EventType::Ring) {
        local::visit_fields(shown.moved_keys, field, event);
    } else if (event.type == EventType::Other) {
        // An event of a later type may report keys or a member too, and `why` counts them.
        local::visit_fields(shown.moved_keys, field, event);
        field.lenient("member", event.member.emplace(), local::Described());
        field.lenient("after", shown.gap_after);
        field.lenient("restarted", shown.has_agent_restarted);
    }
}

}  // namespace

ShownEvent::ShownEvent(Event live)
    : Event(std::move(live)),
      at(parse_time(time)),
      type_word(to_string(type)),
      state_word(type == EventType::Link ? to_string(link) : to_string(majority)) {}

const MemberInfo& ShownEvent::subject() const {
    static const MemberInfo none;
    return member ? *member : none;
}

const ServiceInstance& ShownEvent::subject_instance() const {
    static const ServiceInstance none{};
    return instance ? *instance : none;
}

Document ShownEvent::document() const {
    return answer ? as_document(sent) : local::document_of(*this, static_cast<const Event&>(*this));
}

ShownEvents decode_events(local::MessageBytes history) {
    const auto answer = std::make_shared<const local::MessageBytes>(std::move(history));
    const auto all = elements_in(local::PackedValue{*answer});
    ShownEvents events(all ? all->size() : 0);
    for (std::size_t i = 0; i < events.size(); ++i) {
        events[i].sent = (*all)[i];
        events[i].answer = answer;
        read_sent(events[i]);
    }
    return events;
}

ShownEvents read_events(const Document& history) {
    return decode_events(Document::to_msgpack(history));
}

ShownEvent read_event(const Document& event) {
    return std::move(read_events(Document::array({event})).front());
}

}  // namespace memberd::ctl
