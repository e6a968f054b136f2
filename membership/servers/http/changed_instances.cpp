#include "membership/servers/http/changed_instances.hpp"

#include <algorithm>
#include <cstddef>

namespace memberd {

bool is_same_but_for_instances(MemberInfo before, MemberInfo after) {
    before.services.clear();
    after.services.clear();
    return before == after;
}

std::vector<const ServiceInstance*> changed_instances(const MemberInfo* before,
                                                      const MemberInfo* after) {
    const bool are_all_changed =
        before == nullptr || after == nullptr || !is_same_but_for_instances(*before, *after);
    std::vector<const ServiceInstance*> changed;
    const auto add = [&](const MemberInfo* record, const MemberInfo* other) {
        for (std::size_t i = 0; record != nullptr && i < record->services.size(); ++i) {
            const ServiceInstance& instance = record->services[i];
            if (are_all_changed || !std::ranges::contains(other->services, instance)) {
                changed.push_back(&instance);
            }
        }
    };
    add(before, after);
    add(after, before);
    return changed;
}

}  // namespace memberd
