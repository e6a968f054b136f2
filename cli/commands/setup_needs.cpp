#include "cli/commands/setup_needs.hpp"

#include <chrono>
#include <map>
#include <sstream>
#include <string>
#include <unistd.h>

#include <fmt/format.h>

#include "membership/os/child.hpp"

namespace memberd::ctl {
namespace {

constexpr std::chrono::seconds kNeedsQueryLimit{20};

std::map<std::string, std::string> agent_unit_properties() {
    const Ran shown = run_to_end(
        {"systemctl", "show", "--property=LoadState,User,Group,DynamicUser", "memberd.service"},
        kNeedsQueryLimit);
    std::map<std::string, std::string> properties;
    std::istringstream lines(shown.output);
    for (std::string line; std::getline(lines, line);) {
        if (const std::size_t sign = line.find('='); sign != std::string::npos) {
            properties[line.substr(0, sign)] = line.substr(sign + 1);
        }
    }
    return properties;
}

// A number needs no entry in the database.
bool is_unknown_account(const std::string& database, const std::string& name) {
    constexpr int kNoSuchEntry = 2;
    return name.find_first_not_of("0123456789") != std::string::npos &&
           run_to_end({"getent", database, name}, kNeedsQueryLimit).exit_code == kNoSuchEntry;
}

Status check_loaded_agent_unit() {
    std::map<std::string, std::string> unit = agent_unit_properties();
    if (unit["LoadState"] == "not-found") {
        return Error{ErrorCode::NotFound,
                     "memberd.service isn't installed: install the package, or run `install` of "
                     "the tar file. With --dir, setup only writes the configuration"};
    }
    if (unit["LoadState"] == "masked") {
        return Error{ErrorCode::Conflict,
                     "memberd.service is masked: run `systemctl unmask memberd`, then try again"};
    }
    const bool lacks_user = is_unknown_account("passwd", unit["User"]);
    if (unit["DynamicUser"] != "yes" &&
        (lacks_user || is_unknown_account("group", unit["Group"]))) {
        return Error{
            ErrorCode::NotFound,
            fmt::format("memberd.service needs the {} {}, which doesn't exist: create it "
                        "or reinstall memberd, then try again",
                        lacks_user ? "user" : "group", unit[lacks_user ? "User" : "Group"])};
    }
    return {};
}

}  // namespace

Status check_agent_program() {
    const Ran ran = run_to_end({program_beside("memberd"), "--version"}, kNeedsQueryLimit);
    if (ran.exit_code != 0) {
        return Error{ErrorCode::NotFound,
                     "setup needs the program memberd, beside memberctl or in PATH: " + ran.output};
    }
    return {};
}

Status check_agent_unit() {
    Status usable = check_loaded_agent_unit();
    if (usable || geteuid() != 0) {
        return usable;
    }
    // The operator may have changed the unit's files since systemd has read them.
    run_to_end({"systemctl", "daemon-reload"}, kNeedsQueryLimit);
    return check_loaded_agent_unit();
}

}  // namespace memberd::ctl
