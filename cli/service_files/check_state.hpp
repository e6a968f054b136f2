// What the health checks of one service mean for its failover. The process that runs them puts this
// into its report to the agent, where memberd-unit@ reads it.
#pragma once

#include <string>

namespace memberd::services {

// The texts are sentences without a full stop.
struct CheckState {
    // Why the active program doesn't do its work: a check has failed for too long. Empty: it does.
    std::string failure = {};
    bool is_healthy = false;         // It runs, and the latest result of each check has passed.
    std::string unfit = {};          // Why the standby is unfit. Empty: it is fit.
    bool is_failure_shared = false;  // A failing standby check is an active check too.
};

inline constexpr const char* kNoStandbyResult = "its standby check has no result";

}  // namespace memberd::services
