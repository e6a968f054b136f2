#include "membership/agent/events/tag_changes.hpp"

#include <algorithm>
#include <map>
#include <string_view>
#include <utility>

namespace memberd {
namespace {

// What the events so far have said of one member's instances. The `member` of a service event can't
// tell that: if several instances change at once, the first event's member has all the changes.
struct AnnouncedInstances {
    const MemberInfo* member = nullptr;
    // By service and number. They are newer than those of `member`.
    std::map<std::pair<std::string_view, std::uint32_t>, const ServiceInstance*> changed = {};

    // Returns the instance as it was before; nullptr if it is new.
    const ServiceInstance* replace(const ServiceInstance& instance) {
        const auto* const earlier =
            std::exchange(changed[{instance.service, instance.number}], &instance);
        if (earlier != nullptr || member == nullptr) {
            return earlier;
        }
        const auto found = std::ranges::find_if(member->services, [&](const ServiceInstance& one) {
            return one.is_same_place(instance);
        });
        return found == member->services.end() ? nullptr : &*found;
    }
};

// The handoff state doesn't count, because the history leaves that out too.
bool differ_only_in_tags(const ServiceInstance& before, const ServiceInstance& after) {
    ServiceInstance same = before;
    same.tags = after.tags;
    same.keys = after.keys;
    return before.tags != after.tags && same == after;
}

}  // namespace

std::set<std::uint64_t> instance_tag_changes(const SharedMembers& before,
                                             const std::vector<Event>& events) {
    std::set<std::uint64_t> found;
    std::map<std::string_view, AnnouncedInstances> announced;  // by member
    for (const Event& event : events) {
        if (event.type == EventType::Service) {
            const AnnouncedInstances at_first{before.get(event.member->name)};
            auto& instances = announced.try_emplace(event.member->name, at_first).first->second;
            const ServiceInstance* const earlier = instances.replace(*event.instance);
            if (event.service_change == ServiceChange::Changed && earlier != nullptr &&
                differ_only_in_tags(*earlier, *event.instance)) {
                found.insert(event.seq);
            }
        } else if (event.member) {
            announced[event.member->name] = {&*event.member};
        }
    }
    return found;
}

}  // namespace memberd
