// The status as the agent sends it, and as memberctl reads it (LOCAL_API.md, "status").
// status_fields.hpp has the keys. Plain values.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "membership/addons/status/fault.hpp"

namespace memberd {

// A member that has both ready and unhealthy instances of a service.
struct PartlyUnhealthy {
    std::string member;
    std::uint64_t ready_count = 0;
    std::uint64_t unhealthy_count = 0;
};

// The lists have names of members, as in ServiceStatus.
struct ListedService {
    std::string service;
    bool has_only_name = false;  // it is beyond the `detail` that the request has asked for
    std::vector<std::string> runs = {};
    std::vector<std::string> waits = {};
    std::vector<std::string> drains = {};
    std::vector<std::string> starts = {};
    std::vector<std::string> unhealthy = {};
    std::vector<PartlyUnhealthy> partly_unhealthy = {};
    std::vector<std::string> unreachable = {};
    std::vector<std::string> declared = {};
    bool is_switched_off = false;
};

// Why a candidate couldn't take over a service.
struct ListedObstacle {
    std::string service;
    std::string member;
    std::string text;
};

struct StatusReport {
    FaultLevel level = FaultLevel::None;  // of the worst fault
    std::uint64_t member_count = 0;       // without those that have left
    std::string title;
    std::vector<std::string> notes;
    std::vector<std::string> absent;
    std::vector<Fault> faults;  // as in ClusterStatus, but each has its title
    std::vector<Fault> own_view;
    std::vector<ListedObstacle> obstacles;
    std::vector<ListedService> services;
};

}  // namespace memberd
