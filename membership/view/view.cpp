#include "membership/view.hpp"

#include <utility>

#include "membership/local_api/event_fields.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/view/member_lookup.hpp"

namespace memberd {
namespace {

Error bad(std::string text) {
    return Error{ErrorCode::BadInput, std::move(text)};
}

// An empty set removes its entry.
void apply_entries(const std::map<std::string, std::set<std::string>>& changed,
                   std::map<std::string, std::set<std::string>>& entries) {
    for (const auto& [key, names] : changed) {
        if (names.empty()) {
            entries.erase(key);
        } else {
            entries[key] = names;
        }
    }
}

void apply_silence(const Silence& change, Silence& silence) {
    silence.seeds = change.seeds;
    silence.seeks_cluster = change.seeks_cluster;
    silence.expired = change.expired;
    apply_entries(change.members, silence.members);
    apply_entries(change.voters, silence.voters);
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
    return local::document_of(event);
}

Result<Event> event_from_document(const Document& document) {
    return local::read_event(document);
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
                    {"problem", local::document_of(view.problem())},
                    {"silence", local::document_of(view.silence())},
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
    view.set_majority(parse_majority(text_at(document, "majority")));
    Problem problem;
    local::Described().read(at(document, "problem"), problem);
    view.set_problem(std::move(problem));
    Silence silence;
    local::Described().read(at(document, "silence"), silence);
    view.set_silence(std::move(silence));
    return view;
}

}  // namespace memberd
