#include "membership/view.hpp"

#include <array>
#include <utility>

#include "membership/local_api/json_fields.hpp"
#include "membership/service_document.hpp"
#include "membership/view/member_lookup.hpp"

namespace memberd {
namespace {

constexpr std::array kTypes{EventType::Alive,    EventType::Suspect, EventType::Dead,
                            EventType::Left,     EventType::Updated, EventType::Forgotten,
                            EventType::Ring,     EventType::Service, EventType::Link,
                            EventType::Majority, EventType::Problem, EventType::Keys,
                            EventType::Silence};

Error bad(std::string text) {
    return Error{ErrorCode::BadInput, std::move(text)};
}

Document moved_document(const std::vector<MovedRange>& moved) {
    Document ranges = Document::array();
    for (const MovedRange& range : moved) {
        ranges.push_back(Document{{"start", hex16(range.start)},
                                  {"end", hex16(range.end)},
                                  {"from", range.from},
                                  {"to", range.to}});
    }
    return ranges;
}

bool read_moved(const Document& document, std::vector<MovedRange>& moved) {
    const Document* ranges = value_of(document, "moved");
    if (ranges == nullptr || !ranges->is_array()) {
        return false;
    }
    for (const Document& range : *ranges) {
        if (!range.is_object()) {
            return false;
        }
        const auto start = parse_hex16(text_at(range, "start"));
        const auto end = parse_hex16(text_at(range, "end"));
        if (!start || !end) {
            return false;
        }
        moved.push_back(MovedRange{*start, *end, text_at(range, "from"), text_at(range, "to")});
    }
    return true;
}

Document problem_document(const Problem& problem) {
    return Document{{"kind", to_string(problem.kind)}, {"text", problem.text}};
}

Problem read_problem(const Document& document) {
    return {parse_problem_kind(text_at(document, "kind")), text_at(document, "text")};
}

Document silence_document(const Silence& silence) {
    return Document{{"seeds", silence.seeds},
                    {"seeks_cluster", silence.seeks_cluster},
                    {"members", silence.members}};
}

std::vector<std::string> texts_in_list(const Document* list) {
    std::vector<std::string> texts;
    for (std::size_t i = 0; list != nullptr && list->is_array() && i < list->size(); ++i) {
        if (const Document& text = (*list)[i]; text.is_string()) {
            texts.push_back(text.get<std::string>());
        }
    }
    return texts;
}

// Reads the key `silence` of an event or a snapshot.
Silence read_silence(const Document& parent) {
    const Document* const document = value_of(parent, "silence");
    if (document == nullptr) {
        return {};
    }
    Silence silence{texts_in_list(value_of(*document, "seeds")),
                    true_at(*document, "seeks_cluster")};
    if (const Document* const members = value_of(*document, "members");
        members != nullptr && members->is_object()) {
        for (auto member = members->begin(); member != members->end(); ++member) {
            const std::vector<std::string> services = texts_in_list(&member.value());
            silence.members[member.key()].insert(services.begin(), services.end());
        }
    }
    return silence;
}

void apply_silence(const Silence& change, Silence& silence) {
    silence.seeds = change.seeds;
    silence.seeks_cluster = change.seeks_cluster;
    for (const auto& [name, services] : change.members) {
        if (services.empty()) {
            silence.members.erase(name);
        } else {
            silence.members[name] = services;
        }
    }
}

bool read_service_change(const Document& document, Event& event) {
    const std::string text = text_at(document, "change");
    for (const ServiceChange change :
         {ServiceChange::Started, ServiceChange::Changed, ServiceChange::Ended}) {
        if (text == to_string(change)) {
            event.service_change = change;
            const Document* instance = value_of(document, "instance");
            event.instance = instance == nullptr ? std::nullopt : instance_from_document(*instance);
            return event.instance.has_value();
        }
    }
    return false;
}

Status read_ring(const Document& document, Event& event) {
    event.ring_digest = text_at(document, "digest");
    const auto part = count_at(document, "part");
    const auto parts = count_at(document, "parts");
    const Document* truncated = value_of(document, "truncated");
    if (!parse_hex16(event.ring_digest) || !part || !parts || truncated == nullptr ||
        !truncated->is_boolean() || !read_moved(document, event.moved)) {
        return bad("a ring event without a valid digest, moved, part, parts or truncated");
    }
    event.part = static_cast<std::uint32_t>(*part);
    event.parts = static_cast<std::uint32_t>(*parts);
    event.truncated = truncated->get<bool>();
    event.evens_shares = true_at(document, "evens_shares");
    return Status();
}

// True for the events that must have a member or a ring.
bool has_body(EventType type) {
    return type != EventType::Other && type != EventType::Majority && type != EventType::Problem &&
           type != EventType::Keys && type != EventType::Silence;
}

}  // namespace

std::string_view to_string(EventType type) {
    switch (type) {
        case EventType::Alive:
            return "alive";
        case EventType::Suspect:
            return "suspect";
        case EventType::Dead:
            return "dead";
        case EventType::Left:
            return "left";
        case EventType::Updated:
            return "updated";
        case EventType::Forgotten:
            return "forgotten";
        case EventType::Majority:
            return "majority";
        case EventType::Ring:
            return "ring";
        case EventType::Service:
            return "service";
        case EventType::Link:
            return "link";
        case EventType::Other:
            return "other";
        case EventType::Problem:
            return "problem";
        case EventType::Keys:
            return "keys";
        case EventType::Silence:
            return "silence";
    }
    return "";
}

std::string_view to_string(LinkCondition condition) {
    return condition == LinkCondition::Broken ? "broken" : "mended";
}

std::string_view to_string(ServiceChange change) {
    switch (change) {
        case ServiceChange::Started:
            return "started";
        case ServiceChange::Changed:
            return "changed";
        case ServiceChange::Ended:
            return "ended";
    }
    return "";
}

EventType event_type(MemberState state) {
    switch (state) {
        case MemberState::Alive:
            return EventType::Alive;
        case MemberState::Suspect:
            return EventType::Suspect;
        case MemberState::Dead:
            return EventType::Dead;
        case MemberState::Left:
            return EventType::Left;
    }
    return EventType::Other;
}

Document to_document(const Event& event) {
    Document document{{"seq", event.seq}, {"time", event.time}, {"type", to_string(event.type)}};
    if (event.member) {
        // A map copies all its values when it grows, and the member is large.
        document.get_ref<Document::object_t&>().reserve(document.size() + 3);
        document["member"] = to_document(*event.member);
    }
    if (event.type == EventType::Majority) {
        document["state"] = to_string(event.majority);
    }
    if (event.type == EventType::Problem) {
        document.update(problem_document(event.problem));
    }
    if (event.type == EventType::Ring) {
        document["digest"] = event.ring_digest;
        document["moved"] = moved_document(event.moved);
        document["part"] = event.part;
        document["parts"] = event.parts;
        document["truncated"] = event.truncated;
        document["evens_shares"] = event.evens_shares;
    }
    if (event.type == EventType::Service) {
        document["instance"] = to_document(*event.member, *event.instance);
        document["change"] = to_string(event.service_change);
    }
    if (event.type == EventType::Link) {
        document["state"] = to_string(event.link);
    }
    if (event.type == EventType::Keys) {
        document["name"] = event.keeper;
        document["keys"] = to_document(event.keys);
    }
    if (event.type == EventType::Silence) {
        document["silence"] = silence_document(event.silence);
    }
    return document;
}

Result<Event> event_from_document(const Document& document) {
    if (!document.is_object()) {
        return bad("an event is a map");
    }
    Event event;
    const auto seq = count_at(document, "seq");
    const std::string type = text_at(document, "type");
    event.time = text_at(document, "time");
    if (!seq || type.empty() || event.time.empty()) {
        return bad("an event without seq, time or type");
    }
    event.seq = *seq;
    for (const EventType known : kTypes) {
        if (type == to_string(known)) {
            event.type = known;
        }
    }
    if (event.type == EventType::Link) {
        const std::string state = text_at(document, "state");
        event.link = state == to_string(LinkCondition::Mended) ? LinkCondition::Mended
                                                               : LinkCondition::Broken;
        if (state != to_string(event.link)) {
            event.type = EventType::Other;  // a state that only a later version knows
        }
    }
    if (event.type == EventType::Majority) {
        event.majority = parse_majority(text_at(document, "state"));
    }
    if (event.type == EventType::Problem) {
        event.problem = read_problem(document);
    }
    if (event.type == EventType::Keys) {
        event.keeper = text_at(document, "name");
        event.keys = key_report_in(document);
    }
    event.silence = read_silence(document);
    if (!has_body(event.type)) {
        return event;
    }
    if (event.type == EventType::Ring) {
        if (const Status status = read_ring(document, event); !status) {
            return status.error();
        }
        return event;
    }
    const Document* member = value_of(document, "member");
    if (member == nullptr) {
        return bad("an event of a member without the member");
    }
    Result<MemberInfo> info = member_from_document(*member);
    if (!info) {
        return info.error();
    }
    event.member = *std::move(info);
    if (event.type == EventType::Service && !read_service_change(document, event)) {
        return bad("a service event without a valid instance or change");
    }
    return event;
}

View::View(std::uint64_t epoch, std::uint64_t seq, std::string ring_digest, Members list)
    : members_(std::move(list)),
      epoch_(epoch),
      seq_(seq),
      ring_digest_(std::move(ring_digest)) {}

void View::apply(const Event& event) {
    const bool is_of_library = event.type == EventType::Problem && event.seq == seq_;
    MEMBERD_CHECK(event.seq == seq_ + 1 || is_of_library,
                  "events are applied one by one, without holes");
    seq_ = event.seq;
    switch (event.type) {
        case EventType::Alive:
        case EventType::Suspect:
        case EventType::Dead:
        case EventType::Left:
        case EventType::Updated:
        case EventType::Service:
        case EventType::Link:
            members_.insert_or_assign(event.member->name, *event.member);
            break;
        case EventType::Forgotten:
            members_.erase(event.member->name);
            break;
        case EventType::Majority:
            majority_ = event.majority;
            break;
        case EventType::Problem:
            problem_ = event.problem;
            break;
        case EventType::Ring:
            ring_digest_ = event.ring_digest;
            break;
        case EventType::Keys:
            if (const auto [member, instance] = find_instance(event.keeper); instance != nullptr) {
                auto& services = members_.find(member->name)->second.services;
                services[static_cast<std::size_t>(instance - services.data())].keys = event.keys;
            }
            break;
        case EventType::Silence:
            apply_silence(event.silence, silence_);
            break;
        case EventType::Other:
            break;
    }
}

const MemberInfo* View::find(std::string_view name) const {
    const auto found = members_.find(name);
    return found == members_.end() ? nullptr : &found->second;
}

FoundInstance View::find_instance(std::string_view name) const {
    return instance_named(name, find(member_in_instance_name(name)));
}

Ring View::build_ring() const {
    std::vector<RingMember> on_ring;
    for (const auto& [name, member] : members_) {
        if (member.is_on_ring()) {
            on_ring.push_back(ring_member(member));
        }
    }
    return Ring::build(on_ring);
}

Document to_snapshot(const View& view) {
    Document members = Document::array();
    for (const auto& [name, member] : view.members()) {
        members.push_back(to_document(member));
    }
    return Document{{"epoch", view.epoch()},
                    {"seq", view.seq()},
                    {"ring_digest", view.ring_digest()},
                    {"agent", view.agent()},
                    {"majority", to_string(view.majority())},
                    {"problem", problem_document(view.problem())},
                    {"silence", silence_document(view.silence())},
                    {"members", std::move(members)}};
}

Result<View> view_from_snapshot(const Document& document) {
    if (!document.is_object()) {
        return bad("a snapshot is a map");
    }
    const auto epoch = count_at(document, "epoch");
    const auto seq = count_at(document, "seq");
    const Document* list = value_of(document, "members");
    if (!epoch || !seq || list == nullptr || !list->is_array()) {
        return bad("a snapshot without epoch, seq or members");
    }
    Members members;
    for (const Document& entry : *list) {
        Result<MemberInfo> member = member_from_document(entry);
        if (!member) {
            return member.error();
        }
        std::string name = member->name;
        members.insert_or_assign(std::move(name), *std::move(member));
    }
    View view(*epoch, *seq, text_at(document, "ring_digest"), std::move(members));
    view.set_agent(text_at(document, "agent"));
    view.set_silence(read_silence(document));
    view.set_majority(parse_majority(text_at(document, "majority")));
    if (const Document* problem = value_of(document, "problem"); problem != nullptr) {
        view.set_problem(read_problem(*problem));
    }
    return view;
}

}  // namespace memberd
