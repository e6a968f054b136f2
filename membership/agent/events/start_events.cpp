#include "membership/agent/events/start_events.hpp"

#include <utility>

#include "membership/addons/status/status_tags.hpp"

namespace memberd {

bool StartEvents::is_learned(const Event& event) const {
    return !is_over_ && event.type == event_type(event.member->state) &&
           !before_.contains(event.member->name) &&
           status_tags_in(event.member->tags).held_leases.empty();
}

StartEvents::ForHistory StartEvents::select(const std::vector<Event>& events,
                                            const SharedMembers& members) {
    ForHistory selected;
    for (const Event& event : events) {
        auto first =
            event.member ? left_out_.extract(event.member->name) : decltype(left_out_)::node_type();
        if (const MemberInfo* const member = first ? before_.get(first.key()) : nullptr) {
            Event& earlier = selected.earlier.emplace_back();
            earlier.seq = first.mapped().seq;
            earlier.time = std::move(first.mapped().time);
            earlier.type = event_type(member->state);
            earlier.member = *member;
        }
        if (event.member && !first && is_learned(event) && ++learned_count_ > kRecordedMax) {
            left_out_.emplace(event.member->name, LeftOut{event.seq, event.time});
        } else {
            selected.present.push_back(event);
        }
    }
    before_ = members;
    return selected;
}

}  // namespace memberd
