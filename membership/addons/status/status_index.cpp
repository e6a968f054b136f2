#include "membership/addons/status/status_index.hpp"

#include <algorithm>
#include <vector>

#include "membership/addons/status/status_tags.hpp"
#include "membership/config/own_services.hpp"

namespace memberd {
namespace {

bool has_store_instance(const std::vector<ServiceInstance>& instances) {
    return std::ranges::any_of(
        instances, [](const ServiceInstance& each) { return each.service == kStoreService; });
}

}  // namespace

std::set<std::string> changed_names(const SharedMembers& members_before,
                                    const Declarations& declarations_before,
                                    const SharedMembers& members,
                                    const Declarations& declarations) {
    std::set<std::string> names;
    const auto note = [&names](const std::string& name, const auto*, const auto*) {
        names.insert(name);
    };
    members.for_each_change(members_before, note);
    declarations.for_each_change(declarations_before, note);
    return names;
}

StatusIndex::Services StatusIndex::update(const SharedMembers& members,
                                          const Declarations& declarations,
                                          const LostServices& lost) {
    const auto names = changed_names(members_, declarations_, members, declarations);
    Services touched;
    for (const std::string& name : names) {
        count(name, -1, touched);
    }
    members_ = members;
    declarations_ = declarations;
    for (const std::string& name : names) {
        count(name, 1, touched);
        sort_in(name, lost);
    }
    return touched;
}

void StatusIndex::count(const std::string& name, int step, Services& touched) {
    const auto add = [&](Counts& counts, const std::string& service) {
        touched.insert(service);
        if ((counts[service] += step) == 0) {
            counts.erase(service);
        }
    };
    const MemberInfo* const member = members_.get(name);
    const bool is_on_ring = member != nullptr && member->is_on_ring();
    if (member != nullptr) {
        for (const ServiceInstance& instance : member->services) {
            if (is_on_ring && instance.state == ServiceState::Ready) {
                add(served_, instance.service);
            }
        }
        const StatusTags facts = status_tags_in(member->tags);
        for (const std::string& service : facts.waits) {
            add(awaited_, service);
        }
        for (const MemberFinding& obstacle : facts.obstacles) {
            if (obstacle.kind == obstacle_kind::kBlocked) {
                add(awaited_, obstacle.subject);
            }
        }
        for (const std::string& service : confirmed_leases(*member, facts)) {
            add(held_, service);
        }
    }
    const Declaration* const declaration = declarations_.get(name);
    if (declaration == nullptr) {
        return;
    }
    for (const auto* const services : {&declaration->services, &declaration->failover}) {
        for (const std::string& service : *services) {
            add(declared_, service);
            if (is_on_ring || !declaration->is_ephemeral) {
                add(staying_, service);
            }
        }
    }
}

void StatusIndex::sort_in(const std::string& name, const LostServices& lost) {
    const MemberInfo* const member = members_.get(name);
    const Declaration* const declaration = declarations_.get(name);
    const std::vector<ServiceInstance>* const offered = lost.get(name);
    of_absent_.share(declarations_, name, member == nullptr || !member->is_on_ring());
    const bool is_of_store = (declaration != nullptr && !declaration->store.empty()) ||
                             (member != nullptr && has_store_instance(member->services)) ||
                             (offered != nullptr && has_store_instance(*offered));
    store_members_.share(members_, name, is_of_store);
    store_declarations_.share(declarations_, name, is_of_store);
}

}  // namespace memberd
