// Registers a running program as a service instance once it is ready, and tells the agent when the
// program is unhealthy or about to stop.
//
// Besides the instance's state, the agent gets a report: the document that `memberctl checks`
// prints. Jobs and failover add their news to it, by note_job_end() and the setters after it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "detector/base/time.hpp"
#include "gossip/members/service_instance.hpp"
#include "membership/addons/services/checks/schedule.hpp"
#include "membership/addons/services/files/agent_link.hpp"
#include "membership/addons/services/files/check_state.hpp"
#include "membership/addons/services/files/listening.hpp"
#include "membership/addons/services/registry/candidate_reports.hpp"

namespace memberd::services {

struct PresenceOptions {
    AgentLink::FindSocket find_socket;
    ServiceInstance offer;  // without a service, nothing is registered
    // Returns where the program listens now.
    std::function<PortUse(Duration since_start)> find_addresses;
    std::vector<checks::Check> checks;
    std::vector<checks::Check> standby_checks;  // Their indexes follow those of `checks`.
    Duration fails_for = checks::kFailsFor;     // see CheckState::failure
    std::size_t first_check_id = 0;             // see CheckSchedule
    std::string source;                         // the instance's origin, for `memberctl checks`
    // An earlier process may have registered the program already.
    bool may_be_known = false;
    // Registers the instance as unhealthy even if it has never passed its checks.
    bool is_always_shown = false;
    bool needs_lease = false;  // The service needs a lease, so it can fail over.
};

class Presence {
  public:
    explicit Presence(const PresenceOptions& options);

    // The program runs, and gets registered once ready. An instance that an earlier process has
    // registered stays listed, as unhealthy if its checks fail. The first check is at `check_at`.
    void begin(Instant now, Instant check_at);

    void begin(Instant now) { begin(now, now); }

    // A hot standby runs only standby checks, and isn't registered: clients find only the holder.
    void set_standby(Instant now, bool is_standby);

    // The program is about to stop. Tells the agent at once, so that clients no longer pick it.
    void drain(Instant now, const std::string& reason);

    // After drain(): the program is told to end now. The agent moves its keys; see key_loss.hpp.
    void give_up_keys() { agent_link_.set_stopping(); }

    // The program has ended, or doesn't run yet. `reason` says why, for `memberctl checks`.
    void end(const std::string& reason = "");

    // Reports an unrequested end of the program. All members see the failure until a later run has
    // lasted clearly longer, so that a crash loop stays visible. `count` defaults to one more.
    void fail(Instant now, const std::string& reason, std::optional<std::uint64_t> count = {});

    // After fail(), if only an operator can restart the program. That is no crash loop, so the next
    // run needn't outlast the failed one: the failure ends once the program is ready.
    void await_repair() { last_run_length_ = Duration::zero(); }

    // An operator has stopped the program, so its failure is no longer reported.
    void forget_outage();

    // A job of `memberctl lock --once` has ended.
    void note_job_end(const std::string& name, bool is_done, Duration period);

    // The latest time in which the supervisor held the lease. `began` is in the form of RFC 3339.
    // `end_reason` is empty while the term lasts.
    void set_term(const std::string& service,
                  const std::string& began,
                  const std::string& end_reason);

    // Says that the supervisor competes for a lease. A report without a service withdraws that. A
    // candidacy alone names no source, so it adds nothing to `memberctl checks`, or to the services
    // for which `maintenance on` waits.
    void set_candidacy(const CandidateReport& candidacy);

    // See VirtualIps::report().
    void set_vips(nlohmann::json vips);

    // The work items of `memberctl run --each`, for this machine only. All members see `fault`,
    // unless it is empty.
    void set_items(nlohmann::json items, const std::string& fault);

    // Why this hot standby can't be promoted or demoted, for the status screen. Empty: no fault.
    void set_hook_errors(const std::string& service,
                         const std::string& promotion,
                         const std::string& demotion);

    // Does what is due, and talks to the agent. Call it at wake_at() at the latest.
    void work(Instant now);

    // The index of a check that must be started now. Returns each once.
    std::optional<std::size_t> next_due(Instant now);
    // The index of a check that has missed its deadline, and must be stopped. Returns each once.
    // The deadline is the check's result, because a killed process may never end.
    std::optional<std::size_t> next_late(Instant now);

    void command_started(std::size_t index, pid_t process) { schedule(index).started(process); }

    // Whether the exit of this process is the check's result: false after its deadline.
    bool awaits_command(std::size_t index, pid_t process) {
        return schedule(index).process() == process;
    }

    void check_ended(Instant now, std::size_t index, const checks::Finding& finding);

    [[nodiscard]] Instant wake_at() const;

    [[nodiscard]] AgentLink& agent_link() { return agent_link_; }

    [[nodiscard]] const checks::Check& check(std::size_t index) const {
        return (index < checks_.size() ? checks_[index]
                                       : standby_checks_.at(index - checks_.size()))
            .check();
    }

    [[nodiscard]] std::size_t check_count() const {
        return checks_.size() + standby_checks_.size();
    }

    // True from the first time that the present run was ready, even if it is unhealthy now.
    [[nodiscard]] bool is_ready() const { return is_ready_; }

    [[nodiscard]] bool is_late() const { return is_late_; }  // It should be ready by now.

    [[nodiscard]] CheckState check_state(Instant now) const;

    // News for the user, once each, as a sentence without a full stop. May be empty.
    std::string take_message();

  private:
    checks::CheckSchedule& schedule(std::size_t index);
    [[nodiscard]] nlohmann::json check_list() const;
    void look_for_addresses(Instant now);
    void note_ready(Instant now);
    void announce_state();
    [[nodiscard]] bool is_sick() const;
    void update_report();
    void send_report();
    [[nodiscard]] Instant fails_at() const;
    [[nodiscard]] std::string problem() const;
    [[nodiscard]] std::string no_answer() const;

    bool is_service_;
    std::uint16_t port_;  // 0: none
    std::string source_;
    bool needs_lease_;
    bool may_be_known_;  // until the program begins again
    bool is_always_shown_;
    bool runs_ = false;
    bool is_ready_ = false;
    std::string waits_for_;  // why the program doesn't run
    std::function<PortUse(Duration)> find_addresses_;
    std::string stranger_;  // an unrelated process that listens on the program's port
    Instant begun_at_;
    Instant worked_at_;             // of the latest work()
    Instant look_at_ = kNever;      // when to look for its addresses
    Instant complain_at_ = kNever;  // set until the program is ready
    Instant failing_since_ = kNever;
    bool is_stopping_ = false;
    bool is_late_ = false;
    std::string outage_;  // why the program has failed
    std::uint64_t outages_ = 0;
    nlohmann::json job_;  // that has ended; null if there is none
    nlohmann::json term_;
    CandidateReport candidacy_;
    // The latest. Readers of the request `checks` expect these keys in each report.
    nlohmann::json report_{{"source", ""}, {"service", ""}, {"checks", nlohmann::json::array()}};
    nlohmann::json vips_;
    nlohmann::json items_;
    std::string items_fault_;
    nlohmann::json hook_errors_;  // null if there is none
    Duration last_run_length_{};  // of the run that has failed
    Instant proven_at_ = kNever;  // when the failure is over, if the program still runs then
    std::vector<checks::CheckSchedule> checks_;
    std::vector<checks::CheckSchedule> standby_checks_;
    bool is_standby_ = false;
    Duration fails_for_;
    AgentLink agent_link_;
    std::string message_;
};

}  // namespace memberd::services
