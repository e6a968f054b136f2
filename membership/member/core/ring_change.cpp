#include "membership/member/core/ring_change.hpp"

#include "membership/local_api/ephemeral_tag.hpp"

namespace memberd {

RingChange ring_change(const MemberInfo* before, const MemberInfo* after) {
    const bool was_on_ring = before != nullptr && before->is_on_ring();
    const bool is_on_ring = after != nullptr && after->is_on_ring();
    if (was_on_ring == is_on_ring) {
        const bool is_same = !is_on_ring || ring_member(*before) == ring_member(*after);
        return is_same ? RingChange::None : RingChange::Other;
    }
    const MemberInfo* const absent = is_on_ring ? before : after;
    const bool is_planned = absent == nullptr || absent->state == MemberState::Left;
    const bool is_ephemeral = (is_on_ring ? after : before)->tags.contains(kEphemeralTag);
    return is_planned && is_ephemeral ? RingChange::Churn : RingChange::Other;
}

const MemberInfo* member_after(const Event& event) {
    return event.member && event.type != EventType::Forgotten ? &*event.member : nullptr;
}

}  // namespace memberd
