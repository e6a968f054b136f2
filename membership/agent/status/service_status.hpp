// Who serves what, who waits for it, and why nobody does. Pure functions.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "membership/agent/state/status_tags.hpp"
#include "membership/agent/status/fault.hpp"
#include "membership/agent/status/status.hpp"

namespace memberd {

struct ServiceStatus {
    // Names of members, sorted.
    std::vector<std::string> runs;
    std::vector<std::string> drains;
    std::vector<std::string> starts;
    std::vector<std::string> waits;           // for their turn
    std::map<std::string, std::string> lost;  // who has died with it, and when

    struct Trouble {
        std::string member;
        std::string reason;
    };

    std::vector<Trouble> unhealthy;
    std::vector<Trouble> doubted;       // It runs, but requests of other members fail.
    std::vector<Trouble> shared_ports;  // Workers of keep() that a client can't tell apart.

    struct Failure : FailureTag {
        std::string member;
    };

    std::vector<Failure> failures;

    bool is_in_turns = false;
    bool is_switched_off = false;  // by `memberctl stop`, so it needs no instance
    std::string unserved_since;    // RFC 3339, UTC; empty if it is served, or that isn't known

    [[nodiscard]] bool is_served() const { return !runs.empty(); }
};

using ServiceStatuses = std::map<std::string, ServiceStatus>;

// Without the services that memberd itself offers.
ServiceStatuses service_statuses(const StatusSources& sources);

// Nobody serves it, and nobody has wanted that.
std::optional<Fault> find_outage(const std::string& service,
                                 const ServiceStatus& service_status,
                                 WallTime now);
// It works, but not everywhere.
std::vector<Fault> find_weakness(const std::string& service, const ServiceStatus& service_status);

}  // namespace memberd
