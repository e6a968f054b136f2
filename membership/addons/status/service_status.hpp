// Which members serve a service, which wait for its lease, and why none serves it. Pure functions.
#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "membership/addons/status/fault.hpp"
#include "membership/addons/status/status.hpp"
#include "membership/addons/status/status_tags.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd {

// A declared service may lack a ready instance for this long while it starts, drains or moves.
inline constexpr Duration kTransitionMax = std::chrono::seconds(10);

struct ServiceStatus {
    // Names of members, sorted.
    std::vector<std::string> runs;
    std::vector<std::string> drains;
    std::vector<std::string> starts;
    std::vector<std::string> waits;           // candidates for its lease, without an obstacle
    std::vector<std::string> unfit;           // hot standbys whose standby check fails
    std::vector<std::string> stale;           // standbys that wait for a machine with newer data
    std::map<std::string, std::string> lost;  // members that died with an instance, and when
    std::vector<std::string> declared;        // have a service file for it
    std::vector<std::string> absent;          // of these: not on the ring
    std::vector<std::string> missing;  // of these: have had no instance or candidate for too long
    std::vector<std::string> holders;  // see confirmed_leases()
    // Holders that gossip doesn't reach, although a candidate sees them renew the lease.
    std::vector<std::string> unreachable_holders;
    std::vector<std::string> without_systemd;  // holders and hot standbys that it doesn't answer
    // With `follow`: the holder, if it is in maintenance. It still serves at the virtual IP.
    std::string primary_in_maintenance;

    // Numbers of instances.
    std::map<std::string, std::size_t> ready_counts;  // by member of `unhealthy` that has any
    std::size_t ready_total = 0;
    std::size_t draining_count = 0;
    std::size_t unhealthy_count = 0;  // with those that start, or have failed to
    std::size_t lost_count = 0;       // of dead members, or declared by absent ones

    struct Trouble {
        std::string member;
        std::string reason;
    };

    std::vector<Trouble> unhealthy;
    std::vector<Trouble> outliers;       // running instances that are reported as outliers
    std::vector<Trouble> timed_out;      // instances that stay ready because too few others are
    std::vector<Trouble> shared_ports;   // Workers of keep() that a client can't tell apart.
    std::vector<Trouble> hung;           // instances whose process doesn't exit after a stop
    std::vector<Trouble> obstacles;      // candidates that couldn't take over
    std::vector<Trouble> without_store;  // the same, where the lease store's fault says why
    std::size_t able_count = 0;          // holders, and candidates that could take over unforced
    std::size_t exceeded_places = 0;     // its --active, if it has had more holders for too long

    struct Failure : FailureTag {
        std::string member;
        ReasonCode code = ReasonCode::Other;  // of `reason`
    };

    std::vector<Failure> failures;

    bool runs_on_plain = false;  // on PlainMembers, which `runs` lacks
    bool has_lease = false;
    bool has_blocked_candidate = false;  // Its supervisor still runs.
    bool has_crashed = false;            // Its last instance died with its member.
    bool is_switched_off = false;        // by `memberctl stop`, so it needs no instance
    std::string unserved_since;  // RFC 3339, UTC; empty if it is served, or that isn't known

    [[nodiscard]] std::size_t ready_count() const { return ready_total; }

    [[nodiscard]] bool is_served() const { return !runs.empty() || runs_on_plain; }
};

using ServiceStatuses = std::map<std::string, ServiceStatus>;

// Adds the members of `sources` to `statuses`. Includes the services that memberd itself offers.
ServiceStatuses service_statuses(const StatusSources& sources, ServiceStatuses statuses = {});

// The fault of a service that has no ready instance, although it is declared or has failed.
std::optional<Fault> find_outage(const std::string& service,
                                 const ServiceStatus& service_status,
                                 WallTime now);
// The faults of a service that fails on some members, but has no outage.
std::vector<Fault> find_degradation(const std::string& service,
                                    const ServiceStatus& service_status,
                                    WallTime now);

// Whether the instance was told to stop, and its process doesn't end.
bool is_hung(const ServiceInstance& instance);

// The command that says why a member has no instance of a service that it declares.
std::string next_of_missing(const std::string& service,
                            const ServiceStatus& service_status,
                            const std::string& member);

}  // namespace memberd
