// What `memberctl lock` does about the result of a --once job.
#pragma once

#include <string>

#include "cli/commands/store_admin/run_store.hpp"
#include "detector/base/result.hpp"
#include "membership/addons/failover/lease_client/job_report.hpp"
#include "membership/addons/leases/rules/store.hpp"

namespace memberd::ctl {

class Session;

failover::JobReporter job_reporter(Session& session, const StoreChoice& choice);

// Why `lock --once` ends without running its command, as sentences without the last full stop.
std::string skipped_job_text(Session& session,
                             const StoreChoice& choice,
                             const failover::Entries& entries);

// Carries out --retry or --dismiss in the store. Returns whether the job had failed.
Result<bool> settle_failure(Session& session, const StoreChoice& choice);

// `lock --dismiss`, and `lock --retry` without a command. Returns the exit code.
int run_settle_failure(Session& session);

}  // namespace memberd::ctl
