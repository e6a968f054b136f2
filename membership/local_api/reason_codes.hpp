// The messages that code acts on, each with a code. Sockets and files carry only the text, so a
// producer builds its message with wording_of(), and a reader calls reason_code().
//
// Users' programs and the last release act on these words too, and stored events contain them:
// never change a row. docs/reference/LOCAL_API.md says what each means, and `unit:reason-codes`
// compares that page with the table of each language.
#pragma once

#include <array>
#include <cstddef>
#include <string>
#include <string_view>

namespace memberd {

// Where a text arrives. One message may quote another, so each field has its own codes: "its check
// fails: exit code 1, but nginx (pid 7) has not ended" is CheckFails, and as a Stop it is SlowStop.
enum class ReasonField {
    Instance,  // `reason` or `problem` of an instance
    Stop,      // `reason` of a draining instance
    Disk,      // `reason` of an unhealthy instance
    Outage,    // `outage` of a report, which members announce as a FailureTag
    Grammar,   // a reason that the status puts into a longer sentence
    Check,     // `reason` of a health check
    Driver,    // the first line of a driver's check
    Wait,      // why a candidate doesn't run its service
    Obstacle,  // why a candidate couldn't take over
    Finding,   // the detail of a member's finding
    Term,      // why a holder's term has ended
    Seed,      // `error` of a seed
    Agent,     // the agent's status in systemd
};

// In the order of kWordings.
enum class ReasonCode {
    Starting,
    PortClosed,
    ListensLocally,
    CheckFails,
    DoesNotRun,
    Outlier,
    SlowStop,
    Unkillable,
    StillMounted,
    CheckOutage,
    UnitOutage,
    AboutService,
    Clause,
    ExitCode,
    Signal,
    NoReport,
    LateReport,
    LegacyReport,
    CannotTell,
    RunsElsewhere,
    RoleChanges,
    SupervisorFailed,
    Stopped,
    StartFailed,
    SupervisorEnded,
    NeedsFence,
    UnnamedDisk,
    NoRuntimeDir,
    Finished,
    KeyRefused,
    Ready,
    Other,  // only for people to read; it has no row
};

struct ReasonWording {
    ReasonField field;
    ReasonCode code;
    std::string_view pattern;  // A `*` at either end stands for any text.

    [[nodiscard]] constexpr std::string_view words() const {
        const std::size_t begin = pattern.find_first_not_of('*');
        return pattern.substr(begin, pattern.find_last_not_of('*') + 1 - begin);
    }

    [[nodiscard]] constexpr bool matches(std::string_view text) const {
        if (!pattern.starts_with('*')) {
            return pattern.ends_with('*') ? text.starts_with(words()) : text == pattern;
        }
        return pattern.ends_with('*') ? text.find(words()) != std::string_view::npos
                                      : text.ends_with(words());
    }
};

// The first matching row of a field counts.
inline constexpr std::array<ReasonWording, static_cast<std::size_t>(ReasonCode::Other)> kWordings{{
    {ReasonField::Instance, ReasonCode::Starting, "it is starting*"},
    {ReasonField::Instance, ReasonCode::PortClosed, "nothing listens*"},
    {ReasonField::Instance, ReasonCode::ListensLocally, "it listens only*"},
    {ReasonField::Instance, ReasonCode::CheckFails, "its check fails: *"},
    {ReasonField::Instance, ReasonCode::DoesNotRun, "it doesn't run: *"},
    {ReasonField::Instance, ReasonCode::Outlier, "requests from *"},
    {ReasonField::Stop, ReasonCode::SlowStop, "* has not ended"},
    {ReasonField::Stop, ReasonCode::Unkillable, "* can't be killed*"},
    {ReasonField::Disk, ReasonCode::StillMounted, "* is still mounted without *"},
    {ReasonField::Outage, ReasonCode::CheckOutage, "its check*"},
    {ReasonField::Outage, ReasonCode::UnitOutage, "its unit*"},
    {ReasonField::Grammar, ReasonCode::AboutService, "it *"},
    {ReasonField::Grammar, ReasonCode::Clause, "it*"},
    {ReasonField::Check, ReasonCode::ExitCode, "exit code *"},
    {ReasonField::Check, ReasonCode::Signal, "signal *"},
    {ReasonField::Check, ReasonCode::NoReport, "the service has not reported yet"},
    {ReasonField::Check, ReasonCode::LateReport, "the service has not reported in time"},
    {ReasonField::Check, ReasonCode::LegacyReport, "status 503: *"},
    {ReasonField::Driver, ReasonCode::CannotTell, "can't tell: *"},
    {ReasonField::Wait, ReasonCode::RunsElsewhere, "it runs on *"},
    {ReasonField::Wait, ReasonCode::RoleChanges, "its role changes"},
    {ReasonField::Wait, ReasonCode::SupervisorFailed, "its supervisor has failed, and restarts"},
    {ReasonField::Wait, ReasonCode::Stopped, "stopped *"},
    {ReasonField::Obstacle, ReasonCode::StartFailed, "its last start has failed: *"},
    {ReasonField::Obstacle, ReasonCode::SupervisorEnded, "its supervisor was killed*"},
    {ReasonField::Obstacle, ReasonCode::NeedsFence, "its shared disk needs fencing*"},
    {ReasonField::Obstacle, ReasonCode::UnnamedDisk, "a move would leave its disk in use*"},
    {ReasonField::Finding, ReasonCode::NoRuntimeDir, "its runtime directory was removed*"},
    {ReasonField::Term, ReasonCode::Finished, "the command ended with exit code 0"},
    {ReasonField::Seed, ReasonCode::KeyRefused, "*accepts no key*"},
    {ReasonField::Agent, ReasonCode::Ready, "memberd ready*"},
}};

constexpr ReasonCode reason_code(ReasonField field, std::string_view text) {
    if (text.empty()) {  // The usual case in loops over all instances of a service.
        return ReasonCode::Other;
    }
    for (const ReasonWording& row : kWordings) {
        if (row.field == field && row.matches(text)) {
            return row.code;
        }
    }
    return ReasonCode::Other;
}

// The fixed words of a message, without `*`. `code` must not be Other.
inline std::string wording_of(ReasonCode code) {
    return std::string(kWordings.at(static_cast<std::size_t>(code)).words());
}

// What follows the words of `code`, which must be a prefix. A text without them stays whole.
constexpr std::string_view without_wording(ReasonCode code, std::string_view text) {
    const ReasonWording& row = kWordings.at(static_cast<std::size_t>(code));
    return row.matches(text) ? text.substr(row.words().size()) : text;
}

}  // namespace memberd
