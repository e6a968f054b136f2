// The instances of services as this machine sees them.
#pragma once

#include <string>
#include <vector>

#include "cli/terminal/member_list.hpp"

namespace memberd::ctl {

// Valid as long as its MemberList.
struct ShownInstance {
    const MemberInfo* member = nullptr;
    const ServiceInstance* instance = nullptr;
    std::string name = {};
    // It is ready, but this machine sends it no requests, although other machines do.
    bool is_unreached = false;

    // An unreached instance counts as draining, so that programs that read the list send it no
    // requests. It retains its keys.
    [[nodiscard]] ServiceState state() const {
        return is_unreached ? ServiceState::Draining : instance->state;
    }

    [[nodiscard]] std::string reason() const;
};

// The instances on all members that have not failed or left, sorted by service and name. An empty
// `service` means all.
std::vector<ShownInstance> shown_instances(const MemberList& members, const std::string& service);

}  // namespace memberd::ctl
