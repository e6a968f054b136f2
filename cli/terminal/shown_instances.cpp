#include "cli/terminal/shown_instances.hpp"

#include <algorithm>
#include <map>

#include "membership/client/balancer/eligibility.hpp"

namespace memberd::ctl {
namespace {

Eligibility reach_of(const ShownInstance* shown) {
    return shown->member->state != "alive"   ? Eligibility::Suspect
           : shown->member->link == "broken" ? Eligibility::Broken
           : shown->instance->rests          ? Eligibility::Ejected
                                             : Eligibility::Good;
}

void mark_unreached(std::vector<ShownInstance>& of_service) {
    std::vector<ShownInstance*> ready;
    for (ShownInstance& shown : of_service) {
        if (shown.instance->state == "ready") {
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

std::vector<ShownInstance> shown_instances(const MemberList& members, const std::string& service) {
    std::map<std::string, std::vector<ShownInstance>> by_service;
    for (const MemberEntry& member : members) {
        for (const InstanceEntry& instance : member.services) {
            if (member.is_on_ring() && (service.empty() || instance.service == service)) {
                by_service[instance.service].push_back({&member, &instance});
            }
        }
    }
    std::vector<ShownInstance> all;
    for (auto& [name, instances] : by_service) {
        std::stable_sort(instances.begin(), instances.end(), [](const auto& a, const auto& b) {
            return a.instance->name < b.instance->name;
        });
        mark_unreached(instances);
        all.insert(all.end(), instances.begin(), instances.end());
    }
    return all;
}

}  // namespace memberd::ctl
