#include "membership/addons/failover/units/agent_checks.hpp"

#include <algorithm>
#include <utility>

#include "membership/client.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd::units {
namespace {

constexpr std::chrono::seconds kChecksLimit{5};
constexpr Duration kAskChecksEvery = std::chrono::seconds(5);
constexpr Duration kAskChecksOften = std::chrono::milliseconds(900);  // every second renewal
// Without the agent, no check runs.
constexpr Duration kCheckStateTtl = std::chrono::seconds(10);
// Less than StandbyRules::health_lag, after which a healthy holder drops an unfit standby.
constexpr Duration kHealthyTtl = std::chrono::seconds(3);

// Of this service file, as the agent says. Nothing: it doesn't, or its checks don't run.
std::optional<AgentChecks::Report> ask_check_state(const std::string& runtime_dir,
                                                   const std::string& file) {
    Result<Client> agent = Client::open(runtime_dir);
    const auto answer = agent ? agent->request("checks", Document::object(), kChecksLimit)
                              : Result<Answer>(agent.error());
    for (const Document& report : answer && answer->ok ? answer->document : Document::array()) {
        if (text_at(report, "source") == file && report.contains("checks") &&
            !true_at(report, "stalled")) {
            const Document& standby = at(report, "standby");
            const Document& checks = at(report, "checks");
            const auto has_failed = [](const Document& check) {
                return text_at(check, "result") == "failed";
            };
            return AgentChecks::Report{
                {text_at(report, "failure"),
                 !report.contains("healthy") || true_at(report, "healthy"),
                 standby.is_object() ? text_at(standby, "unfit") : services::kNoStandbyResult,
                 true_at(standby, "shared")},
                std::ranges::any_of(checks, has_failed) &&
                    text_at(at(report, "hook_errors"), "check").empty()};
        }
    }
    return std::nullopt;
}

}  // namespace

AgentChecks::AgentChecks(std::string runtime_dir,
                         std::string file,
                         const services::ServiceFile& known)
    : runtime_dir_(std::move(runtime_dir)),
      file_(std::move(file)),
      has_checks_(!known.checks.empty()),
      ask_every_(known.policy.is_hot || known.policy.is_address_only || known.policy.failover_after
                     ? kAskChecksOften
                     : kAskChecksEvery),
      fails_for_(known.policy.fails_for()) {}

void AgentChecks::forget(Instant now) {
    request_ = decltype(request_)();
    ask_at_ = now + kAskChecksOften;
    answered_at_ = now;
    state_ = {"", true, services::kNoStandbyResult};
    was_healthy_ = has_gap_ = false;
    failing_since_ = kNever;
}

void AgentChecks::on_report(Instant now, const Report& report) {
    state_ = report.state;
    has_gap_ =
        !state_.is_healthy && was_healthy_ && (has_gap_ || now >= answered_at_ + kCheckStateTtl);
    was_healthy_ = was_healthy_ || state_.is_healthy;
    answered_at_ = now;
    failing_since_ = has_gap_ && report.has_failed ? std::min(failing_since_, now) : kNever;
    if (state_.failure.empty() && failing_since_ != kNever && now >= failing_since_ + fails_for_) {
        state_.failure = wording_of(ReasonCode::CheckOutage) +
                         " has failed ever since the health checks were interrupted";
    }
}

services::CheckState AgentChecks::ask(Instant now) {
    if (const auto answer = request_.next(); answer && *answer) {
        on_report(now, **answer);
    }
    if (now >= ask_at_) {
        ask_at_ = now + ask_every_;
        request_.start(
            [folder = runtime_dir_, file = file_] { return ask_check_state(folder, file); });
    }
    services::CheckState state = now < answered_at_ + kCheckStateTtl
                                     ? state_
                                     : services::CheckState{"", true, services::kNoStandbyResult};
    state.is_healthy = state.is_healthy && (!has_checks_ || now < answered_at_ + kHealthyTtl);
    return state;
}

}  // namespace memberd::units
