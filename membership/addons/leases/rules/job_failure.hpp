// The record of a `lock --once` job that has failed:
//
//     job      "done 1766423000"
//     failed   "1766423000 1766495000 1766423012 ash exit code 3"
//
// The record `job` says `done` all the same, so the job isn't due again, and only `failed` tells
// the two ends apart. One transaction writes both. The failure counts until `job` is written again,
// so no writer has to remove it. A watch reports a transaction's keys in their order, so a
// candidate knows the failure before it knows that the job has ended.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "membership/addons/leases/rules/store.hpp"

namespace memberd::failover {

// The times are seconds since 1970.
struct JobFailure {
    std::int64_t began = 0;
    std::int64_t due = 0;    // when the time of --once has passed
    std::int64_t ended = 0;  // rises with each failure of a job, so it orders them
    std::string member;      // as name_in_store() writes it
    std::string reason;      // such as "exit code 3"
};

std::string to_text(const JobFailure& failure);

// The latest failure, even if the job has run or was dismissed since.
std::optional<JobFailure> last_failure_in(const Entries& entries);

// The failure, if it is the result of the job's latest run, and wasn't dismissed.
std::optional<JobFailure> failure_in(const Entries& entries);

// These two require failure_in(). A retry keeps the start time, so that the next scheduled run
// isn't skipped.
Transaction retry_job(const Entries& entries);
Transaction dismiss_failure(const Entries& entries);

}  // namespace memberd::failover
