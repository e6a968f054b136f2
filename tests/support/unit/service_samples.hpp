// Views of small clusters with services, for tests.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "membership/view.hpp"

namespace memberd {

inline ServiceInstance sample_instance(std::uint32_t number,
                                       ServiceState state = ServiceState::Ready,
                                       std::uint32_t weight_milli = 1000) {
    ServiceInstance instance;
    instance.service = "web";
    instance.number = number;
    instance.port = static_cast<std::uint16_t>(8000 + number);
    instance.weight_milli = weight_milli;
    instance.state = state;
    return instance;
}

inline MemberInfo sample_member(std::string name,
                                std::vector<ServiceInstance> services,
                                MemberState state = MemberState::Alive) {
    MemberInfo member;
    member.name = std::move(name);
    member.address = "192.0.2.1:7747";
    member.state = state;
    member.services = std::move(services);
    return member;
}

inline View sample_view(const std::vector<MemberInfo>& list) {
    Members members;
    for (const MemberInfo& member : list) {
        members.emplace(member.name, member);
    }
    return {1, 1, "", std::move(members)};
}

}  // namespace memberd
