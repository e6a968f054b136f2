#include "membership/member/core/cordoned_view.hpp"

#include <utility>

#include <fmt/format.h>

#include "membership/member/core/overrides.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd {
namespace {

void apply_cordons(ServiceInstance& instance, const Cordon& cordon) {
    instance.weight_milli = 0;
    instance.requests_milli = 0;
    if (instance.state == ServiceState::Unhealthy) {
        instance.problem = std::move(instance.reason);
    }
    if (instance.state == ServiceState::Ready || instance.state == ServiceState::Unhealthy) {
        instance.state = ServiceState::Draining;
        instance.reason =
            (cordon.service.empty() ? "maintenance: " : "drained: ") + text_of(cordon);
    }
}

}  // namespace

std::string text_of(const Cordon& cordon) {
    const std::string ends = rfc3339(WallTime{std::chrono::seconds(cordon.ends)});
    return fmt::format("{}{}by {} until {} {} UTC", cordon.reason,
                       cordon.reason.empty() ? "" : "; ", cordon.by, ends.substr(0, 10),
                       ends.substr(11, 5));
}

void apply_cordons(MemberInfo& member, const std::vector<Cordon>& cordons) {
    apply_cordons(member.name, member.services, cordons);
    for (const Cordon& cordon : cordons) {
        if (cordon.member != member.name || !cordon.service.empty()) {
            continue;
        }
        member.weight_milli = 0;
        member.set_weight_milli = 0;
        member.health = Health::Draining;
        // The member may also be in maintenance of its own.
        std::string& tag = member.tags[kMaintenanceTag];
        tag += (tag.empty() ? "" : "; ") + text_of(cordon);
    }
}

void apply_cordons(std::string_view member,
                   std::vector<ServiceInstance>& services,
                   const std::vector<Cordon>& cordons) {
    for (const Cordon& cordon : cordons) {
        for (ServiceInstance& instance : services) {
            if (cordon.member == member &&
                (cordon.service.empty() || cordon.service == instance.service)) {
                apply_cordons(instance, cordon);
            }
        }
    }
}

}  // namespace memberd
