// The cluster's faults and services, as cluster_status() computes them. The status document and the
// metrics are both made from this result, so they can't disagree.
#pragma once

#include <vector>

#include "membership/addons/status/fault.hpp"
#include "membership/addons/status/service_status.hpp"
#include "membership/addons/status/status.hpp"

namespace memberd {

struct ClusterStatus {
    std::vector<Fault> faults;  // the worst first
    // The outages that a minority sees. They are no faults, because the other side of a partition
    // may serve these services.
    std::vector<Fault> own_view;
    ServiceStatuses services;
    ServiceStatuses own_services;         // that memberd itself offers
    FaultLevel store = FaultLevel::None;  // of the lease store's fault

    [[nodiscard]] FaultLevel level() const {
        return faults.empty() ? FaultLevel::None : faults.front().level;
    }
};

ClusterStatus cluster_status(const StatusSources& sources);

}  // namespace memberd
