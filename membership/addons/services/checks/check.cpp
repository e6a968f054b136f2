#include "membership/addons/services/checks/check.hpp"

#include <algorithm>
#include <sys/wait.h>

#include "membership/config/words.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::checks {
namespace {

std::string_view first_line_of_body(std::string_view text) {
    constexpr std::size_t kSummaryMax = 80;
    text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n"), text.size()));
    return text.substr(0, std::min(text.find_first_of("\r\n"), kSummaryMax));
}

}  // namespace

std::string name_of(const Check& check) {
    switch (check.kind) {
        case Check::Kind::Tcp:
            return "tcp " + check.target;
        case Check::Kind::Grpc:
            return "grpc " + check.target +
                   (check.grpc_service.empty() ? "" : "/" + check.grpc_service);
        case Check::Kind::Reported:
            return "what its client reports";
        case Check::Kind::Http:
        case Check::Kind::Command:
            break;
    }
    return check.name.empty() ? check.target : check.name;
}

std::string outcome_in(const std::string& reason) {
    return reason.substr(0, reason.find(": "));
}

std::string summary_of_body(std::string_view body) {
    body = without_byte_order_mark(body);
    if (first_line_of_body(body).starts_with('<')) {
        const std::size_t tag_end = body.find('>', lower_case(std::string(body)).find("<title"));
        body = tag_end == std::string_view::npos ? "" : body.substr(tag_end + 1);
        body = body.substr(0, body.find('<'));
    }
    return std::string(first_line_of_body(body));
}

bool is_inconclusive(const Check& check, const Finding& finding) {
    return check.is_of_driver && finding.is_in_doubt;
}

Finding finding_of_command(int status, const std::string& output) {
    if (WIFEXITED(status) && WEXITSTATUS(status) == 0) {
        return {true, ""};
    }
    const int exit_code = WIFEXITED(status) ? WEXITSTATUS(status) : -1;
    const std::string end = WIFEXITED(status)
                                ? wording_of(ReasonCode::ExitCode) + std::to_string(exit_code)
                                : wording_of(ReasonCode::Signal) + std::to_string(WTERMSIG(status));
    const bool is_missing = exit_code == 127 && output.empty();
    const std::string line =
        is_missing ? "there is no such command" : output.substr(0, output.find_first_of("\r\n"));
    const bool cannot_run = exit_code == 126 || exit_code == 127;
    const bool cannot_tell =
        exit_code == 117 && reason_code(ReasonField::Driver, line) == ReasonCode::CannotTell;
    return {false, end + (line.empty() ? "" : ": " + line), cannot_run || cannot_tell};
}

}  // namespace memberd::checks
