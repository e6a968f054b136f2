// The lookups that the library's views and the agent's SharedView have in common. Pure functions.
#pragma once

#include <string>
#include <string_view>

#include "membership/view.hpp"

namespace memberd {

// "ash" for "ash/web/1". Empty if that isn't the name of an instance.
inline std::string_view member_in_instance_name(std::string_view name) {
    // The names of members may have slashes too.
    const std::size_t end = name.rfind('/', name.rfind('/') - 1);
    return end >= name.size() ? std::string_view() : name.substr(0, end);
}

// "10.0.0.1:80" gives "10.0.0.1", and "[2001:db8::1]:80" gives "2001:db8::1".
inline std::string host_in_address(const std::string& address) {
    std::string host = address.substr(0, address.rfind(':'));
    if (host.size() > 2 && host.front() == '[' && host.back() == ']') {
        host = host.substr(1, host.size() - 2);
    }
    return host;
}

// The instance of this name among those of `member`, which may be null.
inline FoundInstance instance_named(std::string_view name, const MemberInfo* member) {
    if (member != nullptr) {
        for (const ServiceInstance& instance : member->services) {
            if (instance_name(member->name, instance) == name) {
                return {member, &instance};
            }
        }
    }
    return {};
}

}  // namespace memberd
