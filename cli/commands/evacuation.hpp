// The wait of `maintenance on`: moves a machine's leases away, and waits until its work items have
// moved, and its services have answered their requests.
//
// The machine can go only while it is in maintenance, and each service that this maintenance has
// moved runs on another machine. Scripts retry, so the agent remembers those services, except for
// a cordon. --force doesn't wait for that start: the operator wants the machine out of service at
// any price.
//
// A service runs on another machine if that machine holds the lease, and its instance is ready or
// draining. With `active = 2`, the other holder suffices. A lock, a job that has finished, and a
// service that is switched off need no start. Requests count as answered once the services' ports
// have been quiet for a second.
#pragma once

#include <chrono>
#include <map>
#include <string>

#include "cli/commands/store_admin/run_store.hpp"
#include "detector/base/result.hpp"
#include "detector/base/time.hpp"

namespace memberd::ctl {

class Session;

// Gossip tells all members of a drain, or of its end, within this time.
inline constexpr Duration kNewsTake = std::chrono::seconds(2);

struct Evacuated {
    std::string obstacle;                      // why the machine can't go; empty: nothing keeps it
    bool has_ended = false;                    // The maintenance has ended meanwhile.
    std::map<std::string, std::string> moved;  // the new holder of each moved service
    std::string moved_text;                    // "db runs on oak now.", a line for each service
};

// `member` has just entered maintenance. With --member, it is remote and may be faulty.
Evacuated evacuate(Session& session, const std::string& member, const StoreChoice& store);

}  // namespace memberd::ctl
