// A service's failover settings, from a service file or from the options of `memberctl run`.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/services/checks/check.hpp"
#include "membership/addons/services/checks/schedule.hpp"

namespace memberd::services {

// As FailoverPolicy::fence: the user accepts a takeover of a shared disk without fencing.
inline constexpr const char* kNoFence = "none";

struct FailoverPolicy {
    std::uint32_t active = 0;             // the number of leases; 0: the program needs no lease
    std::vector<std::string> units = {};  // of systemd, in the order of their start; or a command
    std::vector<std::string> vips = {};   // each ADDRESS/BITS@INTERFACE
    std::optional<std::int64_t> preference = {};  // the lowest takes over
    std::string prefer_command = {};              // for the shell; prints such a number
    std::string fence = {};                       // for the shell, or kNoFence
    bool is_hot = false;         // The program runs on all machines, and only its role moves.
    std::string on_active = {};  // for the shell
    std::string on_standby = {};
    Duration takeover = Duration::zero();  // how soon a standby takes over; zero: default
    // Decide whether a standby is fit. A service that is only a virtual IP has its checks here.
    std::vector<checks::Check> standby_checks = {};
    bool is_stateless = false;     // A hot standby may take over though it has missed a term.
    bool is_address_only = false;  // A service file without a unit: only the virtual IPs move.
    std::optional<Duration> failover_after = {};  // how long a check may fail; else kFailsFor
    std::optional<Duration> failback = {};  // how long a preferred candidate must have been fit
    std::string driver = {};  // The driver that supplies the hooks and some checks; see driver.hpp.
    bool follows = false;     // Another program chooses the one machine on which the checks pass.

    std::string prepare_move = {};  // for the shell; see failover::Drain
    bool needs_force = false;       // Only `memberctl move --force` promotes this hot standby.

    [[nodiscard]] Duration fails_for() const { return failover_after.value_or(checks::kFailsFor); }

    friend bool operator==(const FailoverPolicy&, const FailoverPolicy&) = default;
};

}  // namespace memberd::services
