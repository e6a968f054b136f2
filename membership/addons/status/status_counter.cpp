#include "membership/addons/status/status_counter.hpp"

#include <algorithm>
#include <memory>

#include "membership/addons/leases/lease_stores.hpp"
#include "membership/addons/status/status_index.hpp"
#include "membership/client/subscription/port_checks.hpp"
#include "membership/config/own_services.hpp"
#include "membership/local_api/ephemeral_tag.hpp"
#include "membership/member/core/own_metadata.hpp"

namespace memberd {
namespace {

bool runs_all_declared(const MemberInfo& member, const Declaration& declaration) {
    const auto runs = [&member](const std::string& service) {
        return std::ranges::contains(member.services, service, &ServiceInstance::service);
    };
    return declaration.failover.empty() && declaration.store.empty() &&
           std::ranges::all_of(declaration.services, runs);
}

bool is_plain(const MemberInfo& member, const Declaration* declaration) {
    const auto is_report = [](const auto& tag) {
        return tag.first.starts_with(kStatusTagPrefix) && !tag.first.starts_with(kDeclaresTag) &&
               tag.first != kEphemeralTag && tag.first != kOwnStoreTag &&
               tag.first != kStoreClaimsTag;
    };
    const auto is_well = [&member](const ServiceInstance& instance) {
        return instance.state == ServiceState::Ready && instance.problem.empty() &&
               instance.service != kStoreService &&
               (instance.keys.run == 0 || listening_port_rival(member, instance) == nullptr);
    };
    return member.state == MemberState::Alive && member.health == Health::Ready &&
           member.cause.empty() && std::ranges::none_of(member.tags, is_report) &&
           std::ranges::all_of(member.services, is_well) &&
           (declaration == nullptr || runs_all_declared(member, *declaration));
}

}  // namespace

CountedStatus StatusCounter::count(const StatusSources& sources) {
    const std::lock_guard lock(mutex_);
    Expectations expected = sources.expectations();
    update(sources.members, *expected.declared);
    expected.declared = std::make_shared<const Declarations>(notable_declarations_);
    return {cluster_status({notable_, sources.lost, sources.unserved, sources.info, sources.now,
                            &expected, &plain_}),
            notable_};
}

void StatusCounter::update(const SharedMembers& members, const Declarations& declarations) {
    for (const std::string& name :
         changed_names(plain_.among, declarations_, members, declarations)) {
        if (const MemberInfo* const before = plain_.among.get(name);
            before != nullptr && !notable_.contains(name)) {
            count_instances(*before, -1);
        }
        const MemberInfo* const member = members.get(name);
        const bool is_notable = member == nullptr || !is_plain(*member, declarations.get(name));
        if (!is_notable) {
            count_instances(*member, 1);
        }
        notable_.share(members, name, is_notable);
        notable_declarations_.share(declarations, name, is_notable);
    }
    plain_.among = members;
    declarations_ = declarations;
}

void StatusCounter::count_instances(const MemberInfo& member, int step) {
    for (const ServiceInstance& instance : member.services) {
        if ((plain_.instance_counts[instance.service] += step) == 0) {
            plain_.instance_counts.erase(instance.service);
        }
    }
}

}  // namespace memberd
