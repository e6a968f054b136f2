#include "cli/run_each/line_owner.hpp"

#include <algorithm>

#include "membership/service_ring.hpp"

namespace memberd::failover {

void LineOwner::update(Instant now, const View& view, const std::string& instance) {
    look_again_at_ = kNever;
    if (view.epoch() != epoch_) {
        epoch_ = view.epoch();
        found_at_ = now + kFinding;
    }
    const Ring next = service_ring(view, service_, ring_);
    if (next.find(instance) == nullptr) {
        return;
    }
    if (now < found_at_ && !is_found(view, next)) {
        look_again_at_ = found_at_;
        return;
    }
    found_at_ = now;
    instance_ = instance;
    ring_ = next;
}

// Whether a restarted agent has relearned each instance of the previous ring, or that its member is
// off the ring. It may know a member before that member's services.
bool LineOwner::is_found(const View& view, const Ring& next) const {
    const auto before = ring_.members();
    return view.problem().kind != ProblemKind::Alone &&
           std::ranges::all_of(before, [&](const RingMember& instance) {
               const MemberInfo* const member = view.find(instance.runs_on);
               return next.find(instance.name) != nullptr ||
                      (member != nullptr && !member->is_on_ring());
           });
}

bool LineOwner::has(std::string_view line) const {
    const RingMember* const owner = ring_.owner(ring_key_hash(line));
    return owner != nullptr && owner->name == instance_;
}

}  // namespace memberd::failover
