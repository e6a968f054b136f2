#include "cli/commands/checks.hpp"

#include <algorithm>
#include <set>
#include <string_view>
#include <vector>

#include <fmt/format.h>

#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/failover/units/wait_notes.hpp"
#include "membership/addons/services/checks/check.hpp"
#include "membership/config/words.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd::ctl {
namespace {

Cell result_of(const Document& check) {
    const std::string result = text_at(check, "result");
    return {result, result == "passed"   ? Style::Good
                    : result == "failed" ? Style::Bad
                                         : Style::Faint};
}

constexpr std::string_view kSandboxHint =
    "If the command works in a shell: under systemd, health checks run in the agent's sandbox "
    "(memberd.service). It hides /home and /tmp, forbids writes, and breaks sudo and ping. See "
    "SERVICES.md.";

// True if a check command failed inside the agent's systemd sandbox. Only the checks of service
// files run there; `memberctl run` runs its own outside.
bool is_failed_command_of_agent(const std::string& source, const Document& check) {
    const ReasonCode code = reason_code(ReasonField::Check, text_at(check, "reason"));
    return source.ends_with(".toml") && text_at(check, "result") == "failed" &&
           !check.contains("reported") &&
           (code == ReasonCode::ExitCode || code == ReasonCode::Signal);
}

}  // namespace

std::string checks_text(const Document& reports, const Look& look) {
    Table table({{"SERVICE", Align::Left, 1, 8},
                 {"CHECK", Align::Left, 2, 12},
                 {"RESULT"},
                 {"WHY", Align::Left, 3, 12, ""},
                 {"FROM", Align::Left, 2, 8}});
    std::string wrong;
    bool needs_sandbox_hint = false;
    for (const Document& report : reports) {
        const std::string service = text_at(report, "service");
        const std::string source = text_at(report, "source");
        const std::string waits_for = text_at(report, "waits_for");
        if (const std::string problem = text_at(report, "problem"); !problem.empty()) {
            wrong += printable(problem) + "\n";
            continue;
        }
        const Document& checks = array_at(report, "checks");
        if (checks.empty() || !waits_for.empty()) {
            table.add({{service},
                       {"-"},
                       {waits_for.empty() ? "runs" : "waits", Style::Faint},
                       {waits_for},
                       {source}});
            // Without the field `standby`, `checks` lists the standby checks.
            if (!report.contains("standby")) {
                continue;
            }
        }
        const bool have_passed = std::ranges::all_of(
            checks, [](const Document& check) { return text_at(check, "result") == "passed"; });
        if (have_passed && report.contains("unhealthy")) {
            const std::string reason = printable(text_at(report, "unhealthy"));
            wrong += fmt::format("{} is unhealthy all the same{}{}.\n", printable(service),
                                 reason.empty() ? "" : ": ", reason);
        }
        for (const Document& check : checks) {
            needs_sandbox_hint = needs_sandbox_hint || is_failed_command_of_agent(source, check);
            table.add({{service},
                       {text_at(check, "name")},
                       result_of(check),
                       {text_at(check, "reason")},
                       {source}});
        }
    }
    if (reports.empty()) {
        return "No service here has a health check or a service file.\n";
    }
    return (table.empty() ? "" : table.render(look)) + wrong +
           (needs_sandbox_hint ? '\n' + wrapped(kSandboxHint, 0, look.columns) + '\n' : "");
}

std::string check_output_text(Session& session,
                              const std::string& service,
                              const std::string& self,
                              const std::vector<ShownInstance>& instances) {
    std::set<std::string> members;  // whose instances show only the outcome of a check
    for (const ShownInstance& shown : instances) {
        for (const std::string& reason : {shown.reason(), shown.instance->problem}) {
            const std::string result(without_wording(ReasonCode::CheckFails, reason));
            if (reason_code(ReasonField::Instance, reason) == ReasonCode::CheckFails &&
                checks::outcome_in(result) == result) {
                members.insert(shown.member->name);
            }
        }
    }
    std::string text;
    if (members.erase(self) > 0) {
        const Result<Document> reports = session.ask("checks", Document::value_t::array);
        for (const Document& report : reports ? *reports : Document::array()) {
            for (const Document& check : array_at(report, "checks")) {
                const std::string reason = text_at(check, "reason");
                if (text_at(report, "service") == service && text_at(check, "result") == "failed" &&
                    checks::outcome_in(reason) != reason) {
                    text += "On this machine, the check says: " + printable(reason) + '\n';
                }
            }
        }
    }
    if (!members.empty()) {
        text +=
            printable(fmt::format("To see a check's output, run as root on {}: memberctl checks {}",
                                  few_of({members.begin(), members.end()}), shell_word(service))) +
            '\n';
    }
    return text.empty() ? "" : '\n' + text;
}

int run_checks(Session& session) {
    const std::string& service = session.options().checks.service;
    Result<Document> reports = session.ask("checks", Document::value_t::array);
    if (!reports) {
        return session.fail(reports.error());
    }
    Document wanted = Document::array();
    const std::vector<units::WaitNote> notes = units::wait_notes();
    for (Document& report : *reports) {
        for (const units::WaitNote& note : notes) {
            if (report.contains("waits_for") && text_at(report, "source") == note.name + ".toml" &&
                !note.reason.empty()) {
                report["waits_for"] = note.text();
            }
        }
        if (text_at(report, "service").empty() && text_at(report, "problem").empty()) {
            continue;  // A unit's supervisor: the unit's service file has a row already.
        }
        if (service.empty() || text_at(report, "service") == service ||
            text_at(report, "source") == service + ".toml") {  // perhaps a wrong file
            wanted.push_back(report);
        }
    }
    if (wanted.empty() && !service.empty()) {
        return session.refuse(
            fmt::format("no service {} on this machine has a health check", service));
    }
    return session.print(wanted, checks_text(wanted, session.console().look()));
}

}  // namespace memberd::ctl
