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
constexpr std::uint64_t kUnserved = 2;
constexpr int kCannotTell = 3;
constexpr const char* kInstalledDir = "/run/memberd";
constexpr const char* kOwnView = "In this machine's own view, which other members may not share:";

std::string faults_text(const Document& faults, const Look& look) {
    std::string text;
    std::size_t count = 0;
    for (const Document& fault : faults) {
        if (++count > kFaultsShown) {
            return text +
                   fmt::format("And {} more: memberctl --json\n", faults.size() - kFaultsShown);
        }
        const bool is_bad = count_at(fault, "level").value_or(0) >= kUnserved;
        text += styled(wrapped(printable(text_at(fault, "text")), 0, look.columns),
                       is_bad ? Style::Bad : Style::Warning, look) +
                "\n    " + printable(text_at(fault, "next")) + '\n';
    }
    return text;
}

// "ash birch, then cedar", "nobody", "ash elm (draining)"
std::string places_text(const Document& service) {
    std::string text;
    std::size_t left = kPlacesShown;
    std::vector<std::string> runs = texts_of(array_at(service, "runs"));
    std::vector<std::string> unhealthy = texts_of(array_at(service, "unhealthy"));
    std::set<std::string> impaired;
    for (const Document& partly : array_at(service, "partly_unhealthy")) {
        const std::string member = text_at(partly, "member");
        const std::uint64_t ready = count_at(partly, "ready").value_or(0);
        std::erase(unhealthy, member);
        const std::string place = fmt::format("{} ({} of {} ready)", member, ready,
                                              ready + count_at(partly, "unhealthy").value_or(0));
        std::replace(runs.begin(), runs.end(), member, place);
        impaired.insert(place);
    }
    std::vector<std::pair<std::vector<std::string>, std::string_view>> groups{
        {runs, ""},
        {texts_of(array_at(service, "starts")), " (starting)"},
        {texts_of(array_at(service, "drains")), " (draining)"},
        {unhealthy, " (unhealthy)"},
        {texts_of(array_at(service, "unreachable")), " (unreachable)"}};
    std::size_t count = 0;
    for (const auto& group : groups) {
        count += group.first.size();
    }
    if (count > kPlacesShown) {  // A list that is cut begins with the worst.
        std::stable_partition(groups.front().first.begin(), groups.front().first.end(),
                              [&](const std::string& place) { return impaired.contains(place); });
        std::reverse(groups.begin(), groups.end());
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
    const bool is_served = !runs.empty();
    const std::vector<std::string> waits = texts_of(array_at(service, "waits"));
    return text.empty() ? at(service, "switched_off") == true ? "switched off" : "nobody"
           : !is_served || waits.empty() ? text
                                         : text + ", then " + few_of(waits);
}

std::string service_lines(const Document& services, const Look& look) {
    std::size_t widest = 0;
    for (std::size_t i = 0; i < std::min(services.size(), kServicesShown); ++i) {
        widest = std::max(widest, width(printable(text_at(services[i], "service"))));
    }
    std::string text;
    for (std::size_t i = 0; i < std::min(services.size(), kServicesShown); ++i) {
        const std::string name = printable(text_at(services[i], "service"));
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

}  // namespace

std::string headline_text(const Document& status, const Look& look) {
    const Document& faults = array_at(status, "faults");
    std::string notes = faults.empty() ? text_at(status, "title") : "";
    for (const std::string& note : texts_of(array_at(status, "notes"))) {
        notes += (notes.empty() ? "" : " ") + note;
    }
    return faults_text(faults, look) +
           (notes.empty() ? "" : wrapped(printable(notes), 0, look.columns) + '\n');
}

std::string status_text(const Document& status, const Look& look) {
    const Document& services = array_at(status, "services");
    const bool is_known = count_at(status, "exit").value_or(0) != kCannotTell;
    const Document& own_view = array_at(status, "own_view");
    return headline_text(status, look) +
           (own_view.empty()
                ? ""
                : '\n' + wrapped(kOwnView, 0, look.columns) + '\n' + faults_text(own_view, look)) +
           (is_known && !services.empty() ? '\n' + service_lines(services, look) : "");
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
