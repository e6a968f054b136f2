// The options of the commands that run another command, or ask about one: run, lock, leader, move.
#pragma once

#include <csignal>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "gossip/members/service_instance.hpp"
#include "membership/addons/services/checks/check.hpp"
#include "membership/addons/services/files/failover_policy.hpp"

namespace memberd::ctl {

struct RunOptions {
    ServiceInstance offer;   // Its service can also be the name of a lock.
    std::string lease_name;  // the name in the lease store and at witnesses; see lease_name.hpp
    std::vector<checks::Check> checks;
    Duration drain_before_stop = Duration::zero();

    std::string each;          // run: a process for each line of this file; empty: one process
    bool may_overlap = false;  // with `each`: no handoff, and no stop in a partition
    services::FailoverPolicy policy;
    std::vector<std::string> unit_ids;     // real names of its units, and of all that end with them
    std::string store;                     // empty: as the agent says
    std::optional<Duration> wait;          // lock: how long to wait for the lease
    std::optional<Duration> once;          // lock: how long the job counts as done
    int stop_signal = SIGTERM;             // tells the command to end
    std::optional<Duration> stop_timeout;  // how long that may take
    std::string to;                        // move: the member
    std::vector<std::string> lost;         // move: members that never come back

    std::optional<Duration> freeze_timeout;  // lock --report: see LeaseHelperOptions
    bool retries = false;                    // lock: a job that has failed
    bool dismisses = false;                  // lock: a job's failure

    std::vector<std::string> command;
};

// Values as they were typed.
struct RawRunOptions {
    std::string service;
    bool is_lock = false;  // The service may also be a lock, which can have any name.
    std::string weight = "1";
    std::vector<std::string> tags;
    std::vector<std::string> checks;
    std::string every = "5s";
    std::string hold = "0s";
    std::string drain_before_stop = "0s";
    std::string each;
    bool may_overlap = false;
    std::string active;
    std::string standby;
    std::string driver;
    std::string on_active;
    std::string on_standby;
    std::vector<std::string> vips;
    std::vector<std::string> standby_checks;
    bool is_stateless = false;
    bool needs_force = false;
    std::string failover_after;
    std::string failback;
    std::string store;
    std::string wait;
    std::string once;
    std::string freeze_timeout;
    std::string prefer;
    std::string prefer_command;
    std::string fence;
    std::string takeover;
    std::string stop_signal;
    std::string stop_timeout;
    std::string to;
    std::vector<std::string> lost;
    bool reports = false;
    bool retries = false;
    bool dismisses = false;
};

// Removes and returns the command after "--" in the arguments of `run` or `lock`. May be empty.
std::vector<std::string> take_command(std::vector<std::string>& arguments);

Result<RunOptions> checked_run_options(const RawRunOptions& raw);

// A mistake in the command line, as a sentence without a full stop.
Error wrong_usage(std::string text);

// Adds tags that were typed as KEY=VALUE.
Status read_tags(const std::vector<std::string>& words,
                 std::vector<std::pair<std::string, std::string>>& tags);

}  // namespace memberd::ctl
