// Turns `driver` into the checks and hooks that it stands for; see docs/DRIVERS.md. So the
// supervisor only ever runs shell commands.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "detector/base/result.hpp"
#include "gossip/members/service_instance.hpp"
#include "membership/addons/services/checks/check.hpp"
#include "membership/addons/services/files/failover_policy.hpp"

namespace memberd::services {

// True for the driver that comes with memberd. Only its messages are public, because a user's
// driver may print a password, like any other check or hook.
bool is_bundled_driver(std::string_view driver);

// Does nothing without a driver. Requires settings in which mistake_in_policy() finds no mistake.
// The hooks and the checks must all be able to write into `state_folder`.
Status add_driver(const ServiceInstance& offer,
                  const std::string& state_folder,
                  FailoverPolicy& policy,
                  std::vector<checks::Check>& checks);

// A driver implies `standby = "hot"`. Without both, a service file would stop the replicas, and let
// a machine with old data take over. So the `text` that follows one with a driver must name one of
// the two. For a file with `active`.
Status check_driver_removal(std::string_view text, std::string_view last_valid_text);

}  // namespace memberd::services
