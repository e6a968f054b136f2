// What the metrics show of a status, for comparing StatusCounter with cluster_status().
#pragma once

#include <set>
#include <string>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "membership/addons/status/status_counter.hpp"

namespace memberd {

inline std::multiset<std::string> status_numbers(const ClusterStatus& status) {
    std::multiset<std::string> lines{fmt::format("store {}", static_cast<int>(status.store))};
    for (const Fault& fault : status.faults) {
        lines.insert(fmt::format("fault {} {}", static_cast<int>(fault.level), fault.service));
    }
    for (const ServiceStatuses* const services : {&status.services, &status.own_services}) {
        for (const auto& [name, one] : *services) {
            lines.insert(fmt::format("{} {} {} {} {} {} {} {}", name, one.ready_count(),
                                     one.draining_count, one.unhealthy_count, one.lost_count,
                                     one.waits.size(), one.has_lease, one.is_switched_off));
        }
    }
    return lines;
}

// The status document. Also expects that the metrics agree with it, whatever they have seen before.
inline Document agreed_status(const StatusSources& sources) {
    static StatusCounter counter;
    EXPECT_EQ(status_numbers(counter.count(sources).status),
              status_numbers(cluster_status(sources)));
    return status_document(sources);
}

}  // namespace memberd
