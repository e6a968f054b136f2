#include "membership/addons/leases/rules/job_failure.hpp"

#include <sstream>

#include "gossip/wire/msgpack.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"

namespace memberd::failover {
namespace {

constexpr std::size_t kFailureReasonBytesMax = 80;
constexpr std::int64_t kFailureTimeMax = 9'000'000'000;  // still fits a clock of nanoseconds

Transaction rewrite_job(const Entries& entries, JobState state) {
    const Entry& job = entries.at(keys::kJob);
    Transaction result;
    result.conditions = {{keys::kJob, job.revision}};
    result.writes[keys::kJob] = job_record(state, parse_job(job.value).began);
    return result;
}

}  // namespace

std::string to_text(const JobFailure& failure) {
    return std::to_string(failure.began) + ' ' + std::to_string(failure.due) + ' ' +
           std::to_string(failure.ended) + ' ' + failure.member + ' ' +
           wire::plain_text(failure.reason, kFailureReasonBytesMax);
}

std::optional<JobFailure> last_failure_in(const Entries& entries) {
    JobFailure result;
    std::istringstream words(value_in(entries, keys::kFailed));
    if (!(words >> result.began >> result.due >> result.ended >> result.member) || result.due < 0 ||
        result.ended < 0 || result.ended > kFailureTimeMax) {
        return std::nullopt;
    }
    std::getline(words >> std::ws, result.reason);
    return result;
}

std::optional<JobFailure> failure_in(const Entries& entries) {
    const Job job = parse_job(value_in(entries, keys::kJob));
    const auto failure = last_failure_in(entries);
    const bool counts = failure && job.state == JobState::Done && job.began == failure->began &&
                        entries.at(keys::kFailed).revision >= entries.at(keys::kJob).revision;
    return counts ? failure : std::nullopt;
}

Transaction retry_job(const Entries& entries) {
    return rewrite_job(entries, JobState::Began);
}

Transaction dismiss_failure(const Entries& entries) {
    return rewrite_job(entries, JobState::Done);
}

}  // namespace memberd::failover
