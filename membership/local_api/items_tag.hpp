// Marks the instances of `memberctl run --each`. LOCAL_API.md section 6 has the format.
#pragma once

#include <algorithm>
#include <string_view>

#include "gossip/members/service_instance.hpp"

namespace memberd {

// The tag of an instance that has the digest of its work items.
inline constexpr std::string_view kItemsTag = "memberd.items";

inline bool has_work_items(const ServiceInstance& instance) {
    return std::ranges::any_of(instance.tags,
                               [](const auto& tag) { return tag.first == kItemsTag; });
}

}  // namespace memberd
