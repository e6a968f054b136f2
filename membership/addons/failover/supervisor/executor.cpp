#include "membership/addons/failover/supervisor/executor.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <sys/wait.h>
#include <utility>
#include <variant>

#include "membership/addons/failover/process/async_task.hpp"
#include "membership/addons/failover/process/programs.hpp"
#include "membership/addons/failover/supervisor/recent_failures.hpp"
#include "membership/addons/failover/supervisor/slow_writes.hpp"
#include "membership/base/wall_time.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::failover {
namespace {

constexpr Duration kPreferEvery = std::chrono::seconds(2);
constexpr std::chrono::seconds kPreferLimit{5};
constexpr std::chrono::seconds kFenceLimit{60};
constexpr Duration kPollCommand = std::chrono::milliseconds(20);

class Executor {
  public:
    Executor(const ExecutorOptions& options,
             Host& host,
             Links& links,
             VirtualIps& addresses,
             const Say& say)
        : options_(options),
          host_(host),
          links_(links),
          addresses_(addresses),
          say_(say),
          supervisor_(options.supervisor, os_now()),
          preference_(options.rules.preference),
          prefer_(options.rules.prefer_command, kPreferLimit),
          fence_(options.rules.fence, kFenceLimit) {}

    Supervisor::Outcome run() {
        while (true) {
            read_events();
            Health health = find_health();
            if (options_.add_units) {
                options_.add_units(health);
            }
            const Actions actions = supervisor_.work(os_now(), health);
            if (options_.note_wait && !supervisor_.is_waiting()) {
                // A term's note precedes its address.
                options_.note_wait(supervisor_, reason_to_wait());
            }
            for (const Action& action : actions) {
                std::visit([this](const auto& one) { carry_out(one); }, action);
            }
            // work() may have changed the role, and the checks for the new role must begin before
            // the next event.
            host_.presence().set_standby(os_now(), supervisor_.is_hot_standby());
            host_.presence().set_vips(supervisor_.is_off() ? nlohmann::json()
                                                           : addresses_.report());
            report_hook_error(health);
            report_candidacy(health);
            if (options_.note_wait && supervisor_.is_waiting()) {
                options_.note_wait(supervisor_, reason_to_wait());
            }
            // systemd already limits the stop of the supervised units, so memberd-unit@ asks it to
            // extend its own stop timeout.
            if (!options_.rules.units.empty() && supervisor_.is_stopping_gracefully()) {
                host_.systemd().extend_stop_timeout(os_now());
            }
            if (supervisor_.outcome()) {
                host_.systemd().end_soon();
                host_.leave();
                if (options_.on_end) {
                    options_.on_end(supervisor_);
                }
                return *supervisor_.outcome();
            }
            wait();
        }
    }

  private:
    // A hot standby is only active between its hooks.
    [[nodiscard]] std::string reason_to_wait() const {
        const std::string& reason = supervisor_.waits_for();
        return !reason.empty()            ? reason
               : supervisor_.is_waiting() ? "it has just begun to wait"
               : options_.supervisor.is_hot && !supervisor_.is_active()
                   ? wording_of(ReasonCode::RoleChanges)
                   : "";
    }

    [[nodiscard]] std::string find_run() const {
        return options_.find_run ? options_.find_run() : "";
    }

    void read_events() {
        // Signals come first: they may be the reason for the end of the command.
        while (const auto signal = host_.next_signal()) {
            if (signal->number == SIGTERM || signal->number == SIGINT) {
                host_.presence().forget_outage();
                note_end(signal->is_from_systemd ? "it was stopped through systemd"
                                                 : "it was stopped by a signal");
            }
            supervisor_.on_signal(os_now(), *signal);
        }
        // The watchdog reports a restart too, but late if it or D-Bus stalls.
        if (const std::string run = find_run();
            std::exchange(run_, run) != run && supervisor_.is_running()) {
            note_unit_end({WatchdogReport::Kind::Restarting});
            supervisor_.on_report(os_now(), {WatchdogReport::Kind::Restarting});
            supervisor_.on_report(os_now(), {WatchdogReport::Kind::Started});
        }
        while (const auto report = host_.next_report()) {
            if (options_.supervisor.runs_once && report->kind == WatchdogReport::Kind::Ended &&
                report->program == kCommand && WIFEXITED(report->value)) {
                tell(left_behind_text(host_.watchdog().programs()));
            }
            const auto program = static_cast<std::size_t>(report->program);
            if (report->kind == WatchdogReport::Kind::Ended &&
                (program == kOnActive || program == kOnStandby)) {
                read_hook_output();
                hook_errors_.at(program) =
                    checks::finding_of_command(report->value, std::exchange(first_line_, ""))
                        .reason;
            }
            note_start(*report);
            note_failure(*report);
            note_unit_end(*report);
            supervisor_.on_report(os_now(), *report);
        }
        while (const auto news = links_.store.next()) {
            if (news->is_reply) {
                failures_.on_reply(os_now(), news->reply);
                slow_writes_.on_reply(os_now(), news->reply);
            }
            supervisor_.on_store_news(os_now(), *news);
        }
        while (const auto answer = links_.agents.next()) {
            supervisor_.on_answer(os_now(), *answer);
        }
        if (const auto ran = fence_.next()) {
            on_fence_ended(ran->exit_code, ran->output.substr(0, ran->output.find('\n')));
        }
    }

    // Only the log gets the output, which may hold the password of the fencing device.
    void on_fence_ended(int exit_code, const std::string& output) {
        const std::string error = exit_code == 0    ? ""
                                  : exit_code == -1 ? "it took longer than 60 s"
                                                    : "exit code " + std::to_string(exit_code);
        is_fencing_ = false;
        failures_.on_fence_ended(os_now(), error);
        supervisor_.on_fence(os_now(), exit_code > 0 && !output.empty() ? output : error);
    }

    // The agent treats a candidacy that ends with its connection as a failure. So a supervisor
    // that ends in order withdraws it first.
    void report_candidacy(const Health& health) {
        const SupervisorOptions& options = options_.supervisor;
        if (options.runs_once || supervisor_.is_ending_in_order()) {
            host_.presence().set_candidacy({});
            return;
        }
        if (host_.presence().is_ready()) {
            failures_.on_ready();
        }
        CandidateReport report{options.service};
        if (supervisor_.is_waiting() && !supervisor_.is_off()) {
            const std::string failure = failures_.obstacle(os_now());
            report.obstacle = failure.empty() ? supervisor_.obstacle(health) : failure;
        }
        report.refused_write = failures_.refused_write(os_now());
        report.is_systemd_silent = (!supervisor_.is_waiting() || supervisor_.is_hot_standby()) &&
                                   options_.is_systemd_silent && options_.is_systemd_silent();
        report.places = options.lease.count;
        report.needs_force = options.lease.standbys.needs_force;
        report.reports_role = supervisor_.reports_role();
        report.renews_in_store = options.lease.store.allows_frequent_writes();
        report.has_slow_writes = report.renews_in_store && slow_writes_.is_lasting(os_now());
        host_.presence().set_candidacy(report);
    }

    // The status has the failures of units, and of a driver's promotion, from other reports.
    void note_start(const WatchdogReport& report) {
        const SupervisorOptions& options = options_.supervisor;
        const auto program = static_cast<std::size_t>(report.program);
        const bool is_command = program == kCommand && options_.rules.units.empty();
        const bool has_ended = report.kind == WatchdogReport::Kind::Ended;
        if (is_command && report.kind == WatchdogReport::Kind::Started) {
            failures_.on_command_started(os_now());
        } else if (is_command && has_ended && report.value != 0 && supervisor_.is_running()) {
            failures_.on_command_failed(os_now(), options.is_hot || host_.presence().is_ready(),
                                        failure_text(report.value));
        } else if (program == kOnActive && has_ended && WIFEXITED(report.value) &&
                   !options.has_driver) {
            failures_.on_promotion_ended(
                report.value == 0 ? "" : "--on-active ended with " + failure_text(report.value));
        }
    }

    // Reports a driver's failed promotion until the program is a fit standby. A user's on_standby
    // may fail harmlessly, with nothing to undo, so its failure counts only on an unfit standby.
    void report_hook_error(const Health& health) {
        const bool has_driver = options_.supervisor.has_driver;
        const bool is_standby = supervisor_.is_hot_standby();
        const bool is_fit = is_standby && health.unfit.empty();
        if (!has_driver || is_fit) {
            hook_errors_[kOnActive].clear();
        }
        if (is_fit && supervisor_.is_demoted()) {
            hook_errors_[kOnStandby].clear();  // The standby has recovered without that repair.
        }
        const bool is_fault = is_standby && (has_driver || !health.unfit.empty());
        host_.presence().set_hook_errors(options_.supervisor.service, hook_errors_[kOnActive],
                                         is_fault ? hook_errors_[kOnStandby] : "");
    }

    void read_hook_output() {
        for (const TextLine& line : text_lines(host_.watchdog().take_output(kOnActive) +
                                               host_.watchdog().take_output(kOnStandby))) {
            say_("driver: " + line.text);
            first_line_ = first_line_.empty() ? line.text : first_line_;
        }
    }

    // Announces the command's failure to the cluster, unless the supervisor was stopping it.
    void note_failure(const WatchdogReport& report) {
        if (!supervisor_.is_active() || static_cast<std::size_t>(report.program) != kCommand) {
            return;
        }
        if (report.kind == WatchdogReport::Kind::Ended && report.value != 0) {
            host_.presence().fail(os_now(), failure_text(report.value));
        } else if (report.kind == WatchdogReport::Kind::Failed && report.value != ECANCELED) {
            host_.presence().fail(os_now(), "it can't be run");
        }
    }

    // Call this before the supervisor handles an event that ends its term.
    void note_end(const std::string& reason) {
        if (supervisor_.is_active() && end_reason_.empty()) {
            end_reason_ = reason;
        }
    }

    // The supervisor knows units only as a command with an exit code.
    void note_unit_end(const WatchdogReport& report) {
        if (options_.rules.units.empty() || static_cast<std::size_t>(report.program) != kCommand) {
            return;
        }
        if (report.kind == WatchdogReport::Kind::Ended) {
            note_end(report.value == 0 ? "its unit has stopped" : "its unit has failed");
        } else if (report.kind == WatchdogReport::Kind::Restarting && options_.supervisor.is_hot) {
            note_end("its unit was restarted, or has crashed");
        }
    }

    // Tells the agent why a term has ended, for `memberctl why --service`. The first reason counts.
    void report_term(const action::Show& show) {
        using Part = action::Show::Part;
        if (options_.supervisor.runs_once) {
            return;  // A lock changes hands too often to announce that.
        }
        const std::string& service = options_.supervisor.service;
        if (show.part == Part::Active && term_began_.empty()) {
            term_began_ = rfc3339(os_wall_time());
            host_.presence().set_term(service, term_began_, "");
        } else if (show.part == Part::Stopping && end_reason_.empty()) {
            const std::string& move = supervisor_.move_reason();
            end_reason_ = move.empty() ? show.reason : move;
        } else if (show.part == Part::Nothing) {
            if (!term_began_.empty()) {
                host_.presence().set_term(service, std::exchange(term_began_, ""),
                                          end_reason_.empty() ? "it ended" : end_reason_);
            }
            end_reason_.clear();
        }
    }

    Health find_health() {
        const services::CheckState checks = options_.find_check_state(supervisor_);
        if (!supervisor_.is_waiting()) {
            return {"", {}, addresses_.weakness(), checks.failure, checks.is_healthy};
        }
        if (const auto ran = prefer_.next()) {
            char* end = nullptr;
            const long long number = std::strtoll(ran->output.c_str(), &end, 10);
            const bool is_number = end != ran->output.c_str();
            preference_ = ran->exit_code == 0 && is_number ? std::optional<std::int64_t>(number)
                                                           : std::nullopt;
            measured_at_ = prefer_began_at_;
        }
        if (prefer_.is_given() && measured_at_ == prefer_began_at_ &&
            (os_now() >= measured_at_ + kPreferEvery || awaits_preference())) {
            prefer_began_at_ = os_now();
            prefer_.start();
        }
        Health health = options_.find_obstacle(supervisor_);
        if (const Status good = addresses_.check(); !good) {
            health.obstacle = good.error().text;
        }
        health.preference = preference_;
        health.measured_at = measured_at_;
        health.weakness = addresses_.weakness();
        health.unfit = checks.unfit;
        health.is_failure_shared = checks.is_failure_shared;
        return health;
    }

    [[nodiscard]] bool awaits_preference() const {
        return supervisor_.is_waiting() && measured_at_ < supervisor_.vacant_since();
    }

    void wait() {
        const Instant until = supervisor_.wake_at();
        host_.wait(
            is_fencing_ || awaits_preference() ? std::min(until, os_now() + kPollCommand) : until,
            {links_.store.descriptor(), links_.agents.descriptor()});
        read_hook_output();
        tell(host_.presence().take_message());
        tell(options_.take_message());
        tell(addresses_.take_message());
    }

    void tell(const std::string& news) {
        if (!news.empty()) {
            say_(news);
        }
    }

    void carry_out(const action::Say& say) { say_(say.sentence); }

    void carry_out(const action::Start& start) {
        const bool names_member = start.program == kOnStandby && start.variable.empty();
        host_.watchdog().start(
            start.program, start.token, start.deadline,
            names_member ? "MEMBERD_MEMBER=" + options_.supervisor.lease.member : start.variable);
    }

    void carry_out(const action::SetDeadline& deadline) {
        host_.watchdog().set_deadline(deadline.at);
    }

    void carry_out(const action::AskToEnd& /*action*/) {
        host_.watchdog().signal(kCommand, SIGTERM);
    }

    void carry_out(const action::PassOn& pass_on) { host_.pass_on(pass_on.signal); }

    void carry_out(const action::KillHook& kill) { host_.watchdog().signal(kill.program, SIGKILL); }

    void carry_out(const action::KillAll& kill) { host_.watchdog().kill_all(kill.number); }

    void carry_out(const action::EndIdleConnections& /*action*/) {
        addresses_.end_idle_connections();
    }

    void carry_out(const action::Force& force) {
        if (host_.watchdog().destroy()) {
            supervisor_.on_report(os_now(), {WatchdogReport::Kind::Gone, 0, force.number});
        }
    }

    void carry_out(const action::FindSurvivors& /*action*/) {
        supervisor_.on_survivors(os_now(), host_.watchdog().survivors());
    }

    void carry_out(const action::LeaveSurvivors& /*action*/) { host_.watchdog().leave_survivors(); }

    void carry_out(const action::Show& show) {
        report_term(show);
        services::Presence& presence = host_.presence();
        if (show.part != action::Show::Part::Active && presence.is_late()) {
            failures_.on_never_ready();
        }
        switch (show.part) {
            case action::Show::Part::Active:
                presence.begin(os_now());
                break;
            case action::Show::Part::Stopping:
                presence.drain(os_now(), show.reason);
                presence.give_up_keys();
                break;
            case action::Show::Part::Nothing:
                presence.end();
                presence.work(os_now());
                break;
        }
    }

    void carry_out(const action::HoldAddress& hold) {
        if (find_run() == run_) {  // Otherwise the next iteration ends the term.
            supervisor_.on_address(os_now(), addresses_.hold(os_now(), hold.until));
        }
    }

    void carry_out(const action::DropAddress& /*action*/) {
        if (!addresses_.drop()) {
            supervisor_.on_address_stuck(os_now());
        }
    }

    void carry_out(const action::Fence& fence) {
        is_fencing_ = true;
        failures_.on_fence_begun(os_now());
        fence_.start(fence.lost);
    }

    void carry_out(const Transaction& transaction) {
        failures_.on_sent(transaction);
        slow_writes_.on_sent(os_now(), transaction);
        links_.store.send(transaction);
    }

    void carry_out(const Question& question) { links_.agents.ask(question); }

    const ExecutorOptions& options_;
    Host& host_;
    Links& links_;
    VirtualIps& addresses_;
    const Say& say_;
    Supervisor supervisor_;
    std::optional<std::int64_t> preference_;
    SideCommand prefer_;
    Instant prefer_began_at_;
    Instant measured_at_;  // the same, of the latest run that has ended
    SideCommand fence_;
    bool is_fencing_ = false;
    RecentFailures failures_;
    SlowWrites slow_writes_;
    std::string term_began_;                            // RFC 3339; empty until the program serves
    std::string end_reason_;                            // of the present term
    std::string run_;                                   // the latest result of find_run()
    std::string first_line_;                            // that the running hook has printed
    std::array<std::string, kFirstCheck> hook_errors_;  // of each hook's latest run
};

}  // namespace

Supervisor::Outcome run_executor(const ExecutorOptions& options,
                                 Host& host,
                                 Links& links,
                                 VirtualIps& addresses,
                                 const Say& say) {
    return Executor(options, host, links, addresses, say).run();
}

}  // namespace memberd::failover
