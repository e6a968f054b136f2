#include "membership/service_ring.hpp"

#include <algorithm>

#include "membership/ring/change.hpp"
#include "membership/service_document.hpp"

namespace memberd {

RingMember ring_member(const MemberInfo& member, const ServiceInstance& instance) {
    return {instance_name(member.name, instance),
            service_address(member.address, instance),
            instance.weight_milli,
            member.zone,
            member.name,
            instance.request_weight()};
}

std::vector<RingMember> service_ring_members(const View& view, std::string_view service) {
    std::vector<RingMember> members;
    for (const auto& [name, member] : view.members()) {
        for (const ServiceInstance& instance : member.services) {
            if (instance.service == service) {
                members.push_back(ring_member(member, instance));
            }
        }
    }
    std::ranges::sort(members,
                      [](const RingMember& a, const RingMember& b) { return a.name < b.name; });
    return members;
}

Ring service_ring(const View& view, std::string_view service, const Ring& before) {
    return with_members(before, service_ring_members(view, service));
}

}  // namespace memberd
