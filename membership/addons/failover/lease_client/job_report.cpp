#include "membership/addons/failover/lease_client/job_report.hpp"

#include <algorithm>
#include <chrono>
#include <poll.h>

#include <nlohmann/json.hpp>

#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/member_info.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::failover {
namespace {

constexpr Duration kJobReportTimeout = std::chrono::seconds(1);
constexpr std::int64_t kDismissalSecondsMin = 60;  // for all agents to hear of it

// An empty `text` ends the failures up to this one.
void send_job_report(const JobReporter& reporter,
                     const JobFailure& failure,
                     const std::string& text) {
    const nlohmann::json result{
        {"name", reporter.name},
        {"failure", text},
        {"ended_s", static_cast<std::uint64_t>(failure.ended)},
        {"lasts_s", static_cast<std::uint64_t>(failure.due - reporter.now_s)}};
    services::AgentLink agent(reporter.find_socket, ServiceInstance());
    agent.set_report(ascii_json(nlohmann::json{{"job_result", result}}));
    const Instant limit = os_now() + kJobReportTimeout;
    for (agent.work(os_now()); agent.descriptor() >= 0 && !agent.is_heard() && os_now() < limit;
         agent.work(os_now())) {
        pollfd ready{agent.descriptor(), agent.events(), 0};
        ::poll(&ready, 1, poll_timeout(os_now(), limit));
    }
}

}  // namespace

std::string describe(const JobFailure& failure) {
    const std::string time = rfc3339(WallTime(std::chrono::seconds(failure.ended)));
    return "on " + name_from_store(failure.member) + " at " + time.substr(0, 10) + ' ' +
           time.substr(11, 8) + " UTC: " + failure.reason;
}

void JobReporter::report_result(const Entries& entries) const {
    const auto last = last_failure_in(entries);
    if (last && now_s < last->due &&
        parse_job(value_in(entries, keys::kJob)).state == JobState::Done) {
        send_job_report(*this, *last, failure_in(entries) ? describe(*last) : "");
    }
}

void JobReporter::report_dismissal(const Entries& entries) const {
    JobFailure last = last_failure_in(entries).value_or(JobFailure());
    last.ended = std::max(last.ended, now_s - 1);
    last.due = std::max(last.due, now_s + kDismissalSecondsMin);
    send_job_report(*this, last, "");
}

}  // namespace memberd::failover
