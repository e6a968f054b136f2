#include "membership/addons/services/registry/key_loss.hpp"

#include <algorithm>
#include <string>
#include <utility>

namespace memberd {
namespace {

// True if another instance would serve the keys. Otherwise a stopping instance keeps them, so that
// the ring has an owner also when all instances stop together.
bool has_ready_owner(const SharedView& view, std::string_view member, const ServiceInstance& own) {
    for (const auto& [name, info] : view.members()) {
        for (const ServiceInstance& other : info.services) {
            if (other.service == own.service && other.state == ServiceState::Ready &&
                other.weight_milli > 0 && (name != member || other.number != own.number)) {
                return true;
            }
        }
    }
    return false;
}

}  // namespace

bool judge_keys(Instant now,
                const SharedView& view,
                std::string_view member,
                RegisteredService& registered) {
    InstanceStatus& status = registered.status;
    const ServiceInstance& own = registered.offered;
    KeyLoss& loss = status.key_loss;
    const bool has_failed = status.is_check_failing() || status.check.has_timed_out;
    loss.failing_since = has_failed ? std::min(loss.failing_since, now) : kNever;
    const bool by_check = status.is_check_failing() &&
                          now >= loss.failing_since + std::chrono::milliseconds(own.hold_ms) &&
                          gives_up_keys(view, member, own);
    const bool by_stop =
        status.is_stopping && own.hold_ms == 0 && has_ready_owner(view, member, own);
    const bool loses = by_check || by_stop;
    return std::exchange(loss.has_lost_keys, loses) != loses;
}

bool gives_up_keys(const SharedView& view,
                   std::string_view member,
                   const ServiceInstance& instance) {
    const std::string own = instance_name(member, instance);
    std::size_t all = 0;
    std::size_t sick_before = 0;
    for (const auto& [name, info] : view.members()) {
        for (const ServiceInstance& other : info.services) {
            if (other.service == instance.service) {
                const bool is_sick =
                    other.state == ServiceState::Unhealthy ||
                    (other.state == ServiceState::Draining && !other.problem.empty());
                ++all;
                sick_before += is_sick && instance_name(name, other) < own ? 1 : 0;
            }
        }
    }
    return sick_before < all / 2;
}

}  // namespace memberd
