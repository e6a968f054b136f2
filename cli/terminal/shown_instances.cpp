#include "cli/terminal/shown_instances.hpp"

#include <algorithm>
#include <iterator>
#include <map>

#include "membership/client/balancer/eligibility.hpp"

namespace memberd::ctl {
namespace {

Eligibility reach_of(const ShownInstance* shown) {
    return eligibility_of(*shown->member, *shown->instance);
}

void mark_unreached(std::vector<ShownInstance>& of_service) {
    std::vector<ShownInstance*> ready;
    for (ShownInstance& shown : of_service) {
        if (shown.instance->state == ServiceState::Ready) {
            shown.is_unreached = reach_of(&shown) != Eligibility::Suspect;
            ready.push_back(&shown);
        }
    }
    leave_out_ineligible(ready, reach_of);
    for (ShownInstance* const eligible : ready) {
        eligible->is_unreached = false;
    }
}

}  // namespace

std::string ShownInstance::reason() const {
    return !is_unreached             ? instance->reason
           : member->has_broken_link ? member->name + " answers others, but not this machine"
                                     : "requests from this machine fail";
}

std::vector<ShownInstance> shown_instances(const MemberList& members, const std::string& service) {
    std::map<std::string, std::vector<ShownInstance>> by_service;
    for (const MemberInfo& member : members) {
        for (const ServiceInstance& instance : member.services) {
            if (member.is_on_ring() && (service.empty() || instance.service == service)) {
                by_service[instance.service].push_back(
                    {&member, &instance, instance_name(member.name, instance)});
            }
        }
    }
    std::vector<ShownInstance> all;
    for (auto& [name, instances] : by_service) {
        const auto by_name = [](const auto& a, const auto& b) { return a.name < b.name; };
        if (!std::ranges::is_sorted(instances, by_name)) {  // It mostly is.
            std::ranges::stable_sort(instances, by_name);
        }
        mark_unreached(instances);
        all.insert(all.end(), std::move_iterator(instances.begin()),
                   std::move_iterator(instances.end()));
    }
    return all;
}

}  // namespace memberd::ctl
