// The keys of each type of event, in their order (LOCAL_API.md section 3). fields.hpp explains the
// notation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "membership/local_api/fields.hpp"
#include "membership/local_api/member_fields.hpp"
#include "membership/local_api/moved_summary.hpp"
#include "membership/view.hpp"

namespace memberd::local {

using LinkConditions = OneOf<LinkCondition::Broken, LinkCondition::Mended>;
using ServiceChanges = OneOf<ServiceChange::Started, ServiceChange::Changed, ServiceChange::Ended>;

// An enumerator to which later versions may add words. `kParse` gives the one that stands for them.
template <auto kParse>
struct AnyWord {
    static void write(auto enumerator, auto& out) { out.text(to_string(enumerator)); }

    static bool read(const auto& value, auto& enumerator) {
        std::string word;
        const bool is_word = NonEmpty::read(value, word);
        enumerator = is_word ? kParse(word) : enumerator;
        return is_word;
    }
};

inline EventType parse_event_type(std::string_view word) {
    for (std::uint8_t i = 0; !to_string(EventType{i}).empty(); ++i) {
        if (to_string(EventType{i}) == word) {
            return EventType{i};
        }
    }
    return EventType::Other;
}

// A hash as 16 hex digits. The struct has it as a number, or as that text.
struct Hex16 {
    static void write(std::uint64_t hash, auto& out) { out.text(hex16(hash)); }

    static void write(const std::string& digits, auto& out) { out.text(digits); }

    static bool read(const auto& value, std::uint64_t& hash) {
        const auto parsed = parse_hex16(text_in(value).value_or(""));
        hash = parsed.value_or(hash);
        return parsed.has_value();
    }

    static bool read(const auto& value, std::string& digits) {
        return Plain::read(value, digits) && parse_hex16(digits);
    }
};

struct InstanceOf {
    void write(const ServiceInstance& instance, auto& out) const {
        Described().write(instance, out, offered_by(member, instance));
    }

    static bool read(const auto& map, Is<ServiceInstance> auto& instance) {
        return Described().read_fields(map, instance, OfferedBy()).has_value();
    }

    const MemberInfo& member;
};

void visit_fields(Is<MovedRange> auto& range, auto& field) {
    field.required("start", range.start, Hex16());
    field.required("end", range.end, Hex16());
    field.lenient("from", range.from);
    field.lenient("to", range.to);
}

// The snapshot has a problem and a silence too.
void visit_fields(Is<Problem> auto& problem, auto& field) {
    field.lenient("kind", problem.kind, AnyWord<parse_problem_kind>());
    field.lenient("text", problem.text);
}

void visit_fields(Is<Silence> auto& silence, auto& field) {
    field.lenient("seeds", silence.seeds, Texts());
    field.lenient("seeks_cluster", silence.seeks_cluster);
    field.lenient("members", silence.members, MapOf<Texts>());
    field.sparse("expired", silence.expired, !silence.expired.empty(), Texts());
    field.sparse("voters", silence.voters, !silence.voters.empty(), MapOf<Texts>());
}

constexpr bool is_about_member(EventType type) {
    return type != EventType::Other && type != EventType::Majority && type != EventType::Problem &&
           type != EventType::Ring && type != EventType::Keys && type != EventType::Silence;
}

// The keys of all events.
void visit_head(Is<Event> auto& event, auto& field) {
    field.required("seq", event.seq);
    field.required("time", event.time, NonEmpty());
    field.required("type", event.type, AnyWord<parse_event_type>());
}

// The keys that depend on the type.
void visit_body(Is<Event> auto& event, auto& field) {
    if (field.enter(event.member, is_about_member(event.type))) {
        field.required("member", *event.member, Described());
    }
    if (event.type == EventType::Majority) {
        field.lenient("state", event.majority, AnyWord<parse_majority>());
    } else if (event.type == EventType::Problem) {
        visit_fields(event.problem, field);
    } else if (event.type == EventType::Ring) {
        field.required("digest", event.ring_digest, Hex16());
        field.required("moved", event.moved, ArrayOf<Described>());
        field.required("part", event.part);
        field.required("parts", event.parts);
        field.required("truncated", event.truncated);
        field.lenient("evens_shares", event.evens_shares);
    } else if (event.type == EventType::Service && field.enter(event.instance, true)) {
        field.required("instance", *event.instance, InstanceOf{*event.member});
        field.required("change", event.service_change, ServiceChanges());
    } else if (event.type == EventType::Link) {
        field.required("state", event.link, LinkConditions());
    } else if (event.type == EventType::Keys) {
        field.lenient("name", event.keeper);
        field.lenient("keys", event.keys, Described());
    }
    field.sparse("silence", event.silence, event.type == EventType::Silence, Described());
}

void visit_fields(Is<Event> auto& event, auto& field) {
    visit_head(event, field);
    visit_body(event, field);
}

void visit_fields(Is<RingTransfer> auto& transfer, auto& field) {
    field.lenient("from", transfer.from);
    field.lenient("to", transfer.to);
    field.lenient("share", transfer.share);
}

// The history's form of a ring event.
void visit_fields(Is<MovedSummary> auto& moved, auto& field, Is<Event> auto& event) {
    visit_head(event, field);
    field.lenient("digest", event.ring_digest);
    field.lenient("truncated", event.truncated);
    field.lenient("evens_shares", event.evens_shares);
    field.lenient("moved_share", moved.share);
    field.lenient("transfers", moved.transfers, ArrayOf<Described>());
}

Result<Event> read_event(const auto& map) {
    Event event;
    FieldReader reader(map);
    visit_head(event, reader);
    if (event.type == EventType::Link) {
        // A state that only a later version knows makes it an event of an unknown type.
        FieldReader trial(map);
        trial.required("state", event.link, LinkConditions());
        event.type = trial.status() ? event.type : EventType::Other;
    }
    visit_body(event, reader);
    if (const Status read = reader.status(); !read) {
        return read.error();
    }
    return event;
}

}  // namespace memberd::local
