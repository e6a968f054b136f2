#include "membership/view/service_share.hpp"

#include <algorithm>
#include <utility>

#include "membership/service_ring.hpp"

namespace memberd {

ServiceShare::ServiceShare(const View& view,
                           std::string_view service,
                           std::string member,
                           std::size_t copies)
    : ring_(service_ring(view, service)),
      member_(std::move(member)),
      copies_(copies) {
    std::vector<std::string> sick;
    for (const RingMember& each : ring_.members()) {
        const ServiceInstance* const instance = view.find_instance(each.name).instance;
        if (instance != nullptr &&
            (instance->state == ServiceState::Unhealthy || !instance->problem.empty())) {
            sick.push_back(each.name);
        }
    }
    owners_ = sick.size() < ring_.members().size() ? ring_.change({}, sick) : ring_;
}

bool ServiceShare::is_there() const {
    const auto instances = ring_.members();
    return std::ranges::any_of(instances,
                               [this](const RingMember& one) { return one.runs_on == member_; });
}

bool ServiceShare::has(std::string_view name) const {
    const auto owners = owners_.preference(ring_key_hash(name), copies_);
    return std::ranges::any_of(owners,
                               [this](const RingMember* one) { return one->runs_on == member_; });
}

}  // namespace memberd
