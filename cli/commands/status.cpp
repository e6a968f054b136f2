#include "cli/commands/status.hpp"

#include <algorithm>
#include <set>
#include <unistd.h>
#include <vector>

#include <fmt/format.h>

#include "cli/terminal/find_agent.hpp"
#include "cli/terminal/help.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/status/fault.hpp"
#include "membership/local_protocol.hpp"

namespace memberd::ctl {
namespace {

constexpr std::size_t kFaultsShown = 6;
constexpr std::size_t kPlacesShown = 8;
constexpr int kCannotTell = 3;
constexpr const char* kInstalledDir = "/run/memberd";
constexpr const char* kOwnView = "In this machine's own view, which other members may not share:";

std::string faults_text(const std::vector<Fault>& faults, const Look& look) {
    std::string text;
    std::size_t count = 0;
    for (const Fault& fault : faults) {
        if (++count > kFaultsShown) {
            return text +
                   fmt::format("And {} more: memberctl --json\n", faults.size() - kFaultsShown);
        }
        text += styled(wrapped(printable(fault.text), 0, look.columns),
                       fault.level >= FaultLevel::Unserved ? Style::Bad : Style::Warning, look) +
                "\n    " + printable(fault.next) + '\n';
    }
    return text;
}

// "ash birch, then cedar", "nobody", "ash elm (draining)"
std::string places_text(const ListedService& service) {
    std::string text;
    std::size_t left = kPlacesShown;
    std::vector<std::string> runs = service.runs;
    std::vector<std::string> unhealthy = service.unhealthy;
    std::set<std::string> impaired;
    for (const auto& [member, ready_count, unhealthy_count] : service.partly_unhealthy) {
        std::erase(unhealthy, member);
        const std::string place =
            fmt::format("{} ({} of {} ready)", member, ready_count, ready_count + unhealthy_count);
        std::ranges::replace(runs, member, place);
        impaired.insert(place);
    }
    std::vector<std::pair<std::vector<std::string>, std::string_view>> groups{
        {runs, ""},
        {service.starts, " (starting)"},
        {service.drains, " (draining)"},
        {unhealthy, " (unhealthy)"},
        {service.unreachable, " (unreachable)"}};
    std::size_t count = 0;
    for (const auto& group : groups) {
        count += group.first.size();
    }
    if (count > kPlacesShown) {  // A list that is cut begins with the worst.
        std::ranges::stable_partition(groups.front().first, [&](const std::string& place) {
            return impaired.contains(place);
        });
        std::ranges::reverse(groups);
    }
    for (const auto& [names, state] : groups) {
        const std::size_t shown = std::min(left, names.size());
        left -= shown;
        for (std::size_t i = 0; i < shown; ++i) {
            text += fmt::format("{}{}{}", text.empty() ? "" : " ", names[i], state);
        }
        if (shown < names.size()) {
            text += fmt::format(" and {} more{}", names.size() - shown,
                                state.empty() && shown == 0 ? " (ready)" : state);
        }
    }
    return text.empty() ? service.is_switched_off ? "switched off" : "nobody"
           : runs.empty() || service.waits.empty() ? text
                                                   : text + ", then " + few_of(service.waits);
}

std::string service_lines(const std::vector<ListedService>& services, const Look& look) {
    std::size_t widest = 0;
    for (std::size_t i = 0; i < std::min(services.size(), kServicesShown); ++i) {
        widest = std::max(widest, width(printable(services[i].service)));
    }
    std::string text;
    for (std::size_t i = 0; i < std::min(services.size(), kServicesShown); ++i) {
        const std::string name = printable(services[i].service);
        text += name + std::string(widest + 2 - width(name), ' ') +
                wrapped(printable(places_text(services[i])), widest + 2, look.columns) + '\n';
    }
    return services.size() <= kServicesShown
               ? text
               : text + fmt::format("And {} more: memberctl services\n",
                                    services.size() - kServicesShown);
}

Document unknown(const std::string& text, const std::string& next) {
    const Document none = Document::array();
    const Document fault{{"level", kCannotTell},
                         {"title", text.substr(0, text.size() - 1)},
                         {"text", text},
                         {"next", next},
                         {"members", none}};
    return Document{
        {"exit", kCannotTell}, {"title", text},     {"members", nullptr},
        {"notes", none},       {"absent", none},    {"faults", Document::array({fault})},
        {"own_view", none},    {"obstacles", none}, {"services", none}};
}

// True if there is an agent on this machine, or should be one: `memberctl setup` enables it.
bool is_in_cluster(const Session& session, const std::string& directory) {
    return !session.options().runtime_dir.empty() ||
           ::access((directory + "/lock").c_str(), F_OK) == 0 ||
           ::access("/etc/systemd/system/multi-user.target.wants/memberd.service", F_OK) == 0;
}

Document without_agent(const Error& error, const std::string& directory) {
    const std::string path = local::control_path(directory);
    const bool is_there = ::access(path.c_str(), F_OK) == 0;
    const bool may_ask = ::access(path.c_str(), R_OK | W_OK) == 0 ||
                         ::access(local::path_for_readers(path).c_str(), R_OK | W_OK) == 0;
    if (is_there && !may_ask) {
        return unknown("This user may not talk to the agent of this machine.", "sudo memberctl");
    }
    const bool is_installed = directory == kInstalledDir;
    Document status = unknown("The agent of this machine doesn't answer.",
                              is_installed ? "systemctl status memberd" : error.text);
    if (const std::string failure = is_installed ? agent_failure() : ""; !failure.empty()) {
        status["notes"].push_back(fmt::format("It has stopped: {}.", failure));
    }
    return status;
}

std::string health_text(const StatusReport& status, const Look& look) {
    std::string notes = status.faults.empty() ? status.title : "";
    for (const std::string& note : status.notes) {
        notes += (notes.empty() ? "" : " ") + note;
    }
    return faults_text(status.faults, look) +
           (notes.empty() ? "" : wrapped(printable(notes), 0, look.columns) + '\n');
}

}  // namespace

std::string headline_text(const Document& status, const Look& look) {
    return health_text(read_status(status), look);
}

std::string status_text(const Document& status, const Look& look) {
    const StatusReport report = read_status(status);
    const bool shows_services = report.level != FaultLevel::Unknown && !report.services.empty();
    return health_text(report, look) +
           (report.own_view.empty() ? ""
                                    : '\n' + wrapped(kOwnView, 0, look.columns) + '\n' +
                                          faults_text(report.own_view, look)) +
           (shows_services ? '\n' + service_lines(report.services, look) : "");
}

int run_status(Session& session) {
    const Result<std::string> directory = runtime_dir(session.options().runtime_dir);
    if (!directory) {
        return session.fail(directory.error());
    }
    Document parts{{"omit", Document::array({"members"})}};
    if (!session.is_json()) {
        parts["detail"] = kServicesShown;
    }
    const Result<Document> overview = session.overview(parts);
    if (!overview && !is_in_cluster(session, *directory)) {
        session.console().print_advice(fitted(
            "This machine is in no cluster. `sudo memberctl setup` starts or joins one.\n\n" +
                first_steps(),
            session.console().look().columns));
        return kExitUsage;
    }
    const Document status =
        overview ? at(*overview, "status") : without_agent(overview.error(), *directory);
    session.print(status, status_text(status, session.console().look()));
    return static_cast<int>(count_at(status, "exit").value_or(kCannotTell));
}

}  // namespace memberd::ctl
