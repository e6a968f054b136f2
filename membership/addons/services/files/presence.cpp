#include "membership/addons/services/files/presence.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "gossip/wire/msgpack.hpp"
#include "membership/addons/services/registry/program_reports.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd::services {
namespace {

using checks::CheckSchedule;

// How often the port is polled until the program listens. The interval grows with the program's
// age.
constexpr Duration kLookOftenest = std::chrono::milliseconds(20);
constexpr Duration kLookSeldomest = std::chrono::milliseconds(500);
constexpr int kLooksAtAge = 20;
// After this time, the user hears that the program doesn't listen.
constexpr Duration kSilenceMax = std::chrono::seconds(10);
// How often to reread a program's listening addresses: some databases open only localhost at first.
constexpr Duration kLookAtPortAgain = std::chrono::seconds(2);

constexpr std::size_t kNameMax = 100;
constexpr std::size_t kReasonMax = 160;

}  // namespace

Presence::Presence(const PresenceOptions& options)
    : is_service_(!options.offer.service.empty()),
      port_(options.offer.port),
      source_(options.source),
      needs_lease_(options.needs_lease),
      may_be_known_(options.may_be_known),
      is_always_shown_(options.is_always_shown),
      find_addresses_(options.find_addresses),
      fails_for_(options.fails_for),
      agent_link_(options.find_socket, options.offer) {
    for (const checks::Check& check : options.checks) {
        checks_.emplace_back(check, options.first_check_id + checks_.size());
    }
    for (const checks::Check& check : options.standby_checks) {
        standby_checks_.emplace_back(check, options.first_check_id + check_count());
    }
}

void Presence::begin(Instant now, Instant check_at) {
    if (!is_service_) {
        return;
    }
    runs_ = true;
    is_ready_ = is_late_ = is_stopping_ = false;
    complain_at_ = now + kSilenceMax;
    look_at_ = begun_at_ = now;
    failing_since_ = kNever;
    agent_link_.set_addresses({});
    for (CheckSchedule& check : checks_) {
        check.begin(check_at);
    }
    update_report();
}

void Presence::drain(Instant now, const std::string& reason) {
    runs_ = false;
    is_stopping_ = true;
    is_late_ = false;
    look_at_ = complain_at_ = proven_at_ = kNever;
    for (CheckSchedule& check : checks_) {
        check.end();
    }
    if (is_ready_) {
        agent_link_.want(ServiceState::Draining, reason);
        agent_link_.work(now);
    }
}

void Presence::end(const std::string& reason) {
    may_be_known_ = may_be_known_ && !runs_;
    runs_ = is_ready_ = is_late_ = is_stopping_ = false;
    look_at_ = complain_at_ = proven_at_ = kNever;
    for (CheckSchedule& check : checks_) {
        check.end();
    }
    agent_link_.end();
    waits_for_ = reason;
    update_report();
}

void Presence::fail(Instant now, const std::string& reason, std::optional<std::uint64_t> count) {
    if (is_stopping_) {
        return;  // A requested stop is no failure.
    }
    last_run_length_ = runs_ ? now - begun_at_ : Duration::zero();
    proven_at_ = kNever;
    outage_ = reason;
    outages_ = count.value_or(outages_ + 1);
    update_report();
}

void Presence::forget_outage() {
    proven_at_ = kNever;
    outages_ = 0;
    if (!std::exchange(outage_, "").empty()) {
        update_report();
    }
}

void Presence::note_job_end(const std::string& name, bool is_done, Duration period) {
    const auto period_s = std::chrono::duration_cast<std::chrono::seconds>(period).count();
    job_ = {{"name", name}, {"result", is_done ? "done" : "failed"}, {"period_s", period_s}};
    update_report();
}

void Presence::set_term(const std::string& service,
                        const std::string& began,
                        const std::string& end_reason) {
    term_ = {
        {"service", service}, {"began", began}, {"end", wire::plain_text(end_reason, kReasonMax)}};
    update_report();
}

void Presence::set_candidacy(const CandidateReport& candidacy) {
    if (std::exchange(candidacy_, candidacy) != candidacy) {
        send_report();
        agent_link_.work(worked_at_);  // A supervisor with an obstacle may sleep for long.
    }
}

void Presence::set_vips(nlohmann::json vips) {
    if (vips != vips_) {
        vips_ = std::move(vips);
        update_report();
    }
}

void Presence::set_items(nlohmann::json items, const std::string& fault) {
    if (items != items_ || fault != items_fault_) {
        items_ = std::move(items);
        items_fault_ = fault;
        update_report();
    }
}

void Presence::set_hook_errors(const std::string& service,
                               const std::string& promotion,
                               const std::string& demotion) {
    nlohmann::json errors;
    if (!promotion.empty() || !demotion.empty()) {
        errors = {{"service", service},
                  {"promote", wire::plain_text(promotion, kReasonMax)},
                  {"demote", wire::plain_text(demotion, kReasonMax)}};
    }
    if (std::exchange(hook_errors_, errors) != errors) {
        update_report();
    }
}

void Presence::set_standby(Instant now, bool is_standby) {
    if (!is_service_ || standby_checks_.empty() ||
        std::exchange(is_standby_, is_standby) == is_standby) {
        return;
    }
    for (CheckSchedule& check : standby_checks_) {
        is_standby ? check.begin(now) : check.end();
    }
    update_report();
}

CheckSchedule& Presence::schedule(std::size_t index) {
    return index < checks_.size() ? checks_[index] : standby_checks_.at(index - checks_.size());
}

std::optional<std::size_t> Presence::next_due(Instant now) {
    for (std::size_t i = 0; i < check_count(); ++i) {
        if (schedule(i).start_if_due(now)) {
            return i;
        }
    }
    return std::nullopt;
}

std::optional<std::size_t> Presence::next_late(Instant now) {
    for (std::size_t i = 0; i < check_count(); ++i) {
        if (schedule(i).time_out_if_late(now)) {
            check_ended(now, i, {});
            return i;
        }
    }
    return std::nullopt;
}

void Presence::check_ended(Instant now, std::size_t index, const checks::Finding& finding) {
    if (index >= checks_.size()) {
        schedule(index).ended(now, finding);
        update_report();
        return;
    }
    if (!runs_) {
        return;
    }
    CheckSchedule& ended = checks_.at(index);
    checks::is_inconclusive(ended.check(), finding) ? ended.ended_in_doubt(now, finding.reason)
                                                    : ended.ended(now, finding);
    const bool has_been_well =
        std::ranges::all_of(checks_, [](const auto& check) { return check.has_been_well(); });
    if (has_been_well && !is_ready_) {
        // The checks pass, so the port counts as open even if the kernel lists no socket.
        if (port_ != 0) {
            agent_link_.set_addresses({Endpoint{{}, port_}});
        }
        look_for_addresses(now);
        note_ready(now);
    }
    const bool was_ready = has_been_well || agent_link_.is_listed();
    const bool is_failing = std::ranges::any_of(
        checks_, [](const auto& check) { return !check.is_well() && !check.is_in_doubt(); });
    failing_since_ = was_ready && is_failing ? std::min(failing_since_, now) : kNever;
    announce_state();
    update_report();
}

CheckState Presence::check_state(Instant now) const {
    CheckState state;
    if (now >= fails_at()) {
        state.failure = problem() + (fails_for_ == checks::kFailsFor
                                         ? ", for a minute now"
                                         : fmt::format(", for {:g} s now", seconds(fails_for_)));
    }
    state.is_healthy = runs_ && std::ranges::all_of(checks_, [](const auto& check) {
                           return check.is_well() && check.reason().empty();
                       });
    for (const CheckSchedule& check : standby_checks_) {
        if (is_standby_ && check.is_well()) {
            continue;
        }
        const bool has_failed = is_standby_ && !check.reason().empty();
        const auto is_same = [&check](const CheckSchedule& active) {
            return has_same_target(active.check(), check.check());
        };
        state.is_failure_shared =
            state.is_failure_shared || (has_failed && std::ranges::any_of(checks_, is_same));
        if (state.unfit.empty()) {
            state.unfit =
                has_failed ? wire::plain_text(
                                 "its standby check fails: " +
                                     checks::public_reason(check.check(), check.announced_reason()),
                                 kReasonMax)
                           : kNoStandbyResult;
        }
    }
    return state;
}

// When the failing check becomes a reason to fail over.
Instant Presence::fails_at() const {
    return runs_ && failing_since_ != kNever ? failing_since_ + fails_for_ : kNever;
}

// The reason of the first failing health check; empty if the program is healthy.
std::string Presence::problem() const {
    const auto sick =
        std::ranges::find_if(checks_, [](const CheckSchedule& check) { return !check.is_well(); });
    // All members see a check's failure text, so it names neither the check's command nor its URL.
    return sick == checks_.end()
               ? ""
               : wire::plain_text(
                     wording_of(ReasonCode::CheckFails) +
                         checks::public_reason(sick->check(), sick->announced_reason()),
                     kReasonMax);
}

bool Presence::is_sick() const {
    return std::ranges::any_of(checks_, [](const CheckSchedule& check) { return check.is_sick(); });
}

std::string Presence::no_answer() const {
    const std::string port = "port " + std::to_string(port_);
    return stranger_.empty() ? "nothing answers on " + port + " yet"
                             : port + " already belonged to " + stranger_ + " before the start";
}

void Presence::announce_state() {
    if (is_ready_) {
        const std::string reason = problem();
        agent_link_.want(reason.empty() ? ServiceState::Ready : ServiceState::Unhealthy, reason);
    } else if (is_always_shown_ && is_sick()) {
        agent_link_.want(ServiceState::Unhealthy, problem());
    } else if (may_be_known_ && is_sick()) {
        agent_link_.want_if_known(ServiceState::Unhealthy, problem());
    }
}

void Presence::look_for_addresses(Instant now) {
    if (port_ == 0) {
        look_at_ = kNever;
    } else if (const PortUse found = find_addresses_(now - begun_at_); !found.addresses.empty()) {
        agent_link_.set_addresses(found.addresses);
        look_at_ = now + kLookAtPortAgain;
    } else {
        if (std::exchange(stranger_, found.stranger) != found.stranger) {
            update_report();
        }
        look_at_ = now + (is_ready_ ? kLookAtPortAgain
                                    : std::clamp((now - begun_at_) / kLooksAtAge, kLookOftenest,
                                                 kLookSeldomest));
        return;
    }
    if (checks_.empty() && !is_ready_) {
        note_ready(now);
        announce_state();
        update_report();
    }
}

void Presence::note_ready(Instant now) {
    is_ready_ = true;
    is_late_ = false;
    proven_at_ =
        outage_.empty() ? kNever : std::max(now, begun_at_ + proven_after(last_run_length_));
}

void Presence::work(Instant now) {
    worked_at_ = now;
    if (now >= proven_at_) {
        forget_outage();
    }
    if (now >= look_at_) {
        look_for_addresses(now);
    }
    if (now >= complain_at_ && !is_ready_ && !((may_be_known_ || is_always_shown_) && is_sick())) {
        message_ = (checks_.empty() ? no_answer() : problem()) + ", so the cluster doesn't see it";
    }
    if (is_ready_ || now >= complain_at_) {
        complain_at_ = kNever;
        is_late_ = !is_ready_;
    }
    if (runs_ || is_stopping_) {
        update_report();  // The report depends on the time, so rebuild it even without an event.
    }
    agent_link_.work(now);
}

nlohmann::json Presence::check_list() const {
    const bool are_run = runs_ || is_standby_;
    nlohmann::json list = nlohmann::json::array();
    for (const CheckSchedule& check : is_standby_ ? standby_checks_ : checks_) {
        const std::string reason = !are_run                 ? ""
                                   : check.reason().empty() ? check.warning()
                                                            : check.reason();
        const std::string shown = checks::public_reason(check.check(), reason);
        list.push_back({{"name", wire::plain_text(checks::name_of(check.check()), kNameMax)},
                        {"result", !are_run || !check.has_result() ? "none"
                                   : check.reason().empty()        ? "passed"
                                                                   : "failed"},
                        {"reason", wire::plain_text(shown, kReasonMax)}});
        if (shown != reason) {
            list.back()["private_reason"] = wire::plain_text(reason, kReasonMax);
        }
        if (check.check().kind == checks::Check::Kind::Reported) {
            list.back()["reported"] = true;
        }
    }
    return list;
}

// Builds what `memberctl checks` prints. memberd-unit@ reads the failure there, and fails over.
// Every field is derived from this object's state, so no caller can erase another one's news.
void Presence::update_report() {
    const std::string waits_for = !runs_                                        ? waits_for_
                                  : checks_.empty() && !is_ready_ && port_ != 0 ? no_answer()
                                                                                : "";
    const CheckState state = check_state(worked_at_);
    nlohmann::json document{{"source", source_},
                            {"service", agent_link_.service()},
                            {"waits_for", waits_for},
                            {"failure", state.failure},
                            {"checks", check_list()}};
    if (needs_lease_ && !checks_.empty()) {
        document["healthy"] = state.is_healthy;
    }
    if (is_standby_) {
        document["standby"] = {{"unfit", state.unfit}, {"shared", state.is_failure_shared}};
    }
    if (!job_.is_null()) {
        document["job"] = job_;
    }
    if (!term_.is_null()) {
        document["term"] = term_;
    }
    if (!hook_errors_.is_null()) {
        document["hook_errors"] = hook_errors_;
    }
    for (const CheckSchedule& check : checks_) {
        if (runs_ && check.is_in_doubt()) {
            document["hook_errors"]["service"] = agent_link_.service();
            document["hook_errors"]["check"] =
                wire::plain_text(checks::public_reason(check.check(), check.reason()), kReasonMax);
        }
    }
    if (!vips_.is_null()) {
        document["vips"] = vips_;
        if (vips_.contains("findings") && !vips_.contains("held")) {
            document["waits_for"] = "another service holds its virtual IP";
        }
    }
    if (!items_.is_null()) {
        document["items"] = items_;
    }
    const std::string outage = !outage_.empty()  ? outage_
                               : !is_late_       ? items_fault_
                               : checks_.empty() ? no_answer()
                                                 : problem();
    if (!outage.empty()) {
        document["outage"] = wire::plain_text(outage, kReasonMax);
        document["outages"] = std::max<std::uint64_t>(1, outages_);
        document["in_turns"] = needs_lease_;
    }
    report_ = std::move(document);
    send_report();
}

void Presence::send_report() {
    report_.erase("candidacy");
    if (!candidacy_.service.empty()) {
        report_["candidacy"] = {
            {"service", candidacy_.service},
            {"obstacle", wire::plain_text(candidacy_.obstacle, kReasonMax)},
            {"refused_write", wire::plain_text(candidacy_.refused_write, kReasonMax)},
            {"places", candidacy_.places},
            {"reports_role", candidacy_.reports_role},
            {"renews_in_store", candidacy_.renews_in_store},
            {"systemd_silent", candidacy_.is_systemd_silent},
            {"slow_writes", candidacy_.has_slow_writes},
            {"needs_force", candidacy_.needs_force}};
    }
    agent_link_.set_report(compact_json(report_));
}

std::string Presence::take_message() {
    return message_.empty() ? agent_link_.take_message() : std::exchange(message_, "");
}

Instant Presence::wake_at() const {
    Instant next = std::min({look_at_, complain_at_, proven_at_, agent_link_.wake_at()});
    if (fails_at() > worked_at_) {
        next = std::min(next, fails_at());
    }
    for (const CheckSchedule& check : checks_) {
        next = std::min(next, check.wake_at());
    }
    for (const CheckSchedule& check : standby_checks_) {
        next = std::min(next, check.wake_at());
    }
    return next;
}

}  // namespace memberd::services
