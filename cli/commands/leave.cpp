#include "cli/commands/leave.hpp"

#include <algorithm>
#include <unistd.h>

#include <fmt/format.h>

#include "cli/commands/slow_requests.hpp"
#include "cli/terminal/session.hpp"
#include "membership/config/words.hpp"
#include "membership/os/child.hpp"

namespace memberd::ctl {
namespace {

constexpr std::chrono::seconds kServiceStops{20};
constexpr std::chrono::seconds kItemsWaitMax = std::chrono::days(1);

// Returns without an error only if systemd says that the agent is off.
Status switch_service_off() {
    run_to_end({"systemctl", "disable", "--now", "memberd"}, kServiceStops);
    const Ran seen = run_to_end(
        {"systemctl", "show", "--property=ActiveState,UnitFileState", "memberd"}, kServiceStops);
    const bool is_off = seen.output.contains("UnitFileState=disabled") &&
                        !seen.output.contains("ActiveState=active");
    return is_off ? Status() : Error{ErrorCode::System, "systemd says: " + seen.output};
}

// Before it leaves, the agent waits up to this long for the work items of `memberctl run --each`.
Duration work_items_take(Session& session) {
    std::uint64_t limit_s = 0;
    if (const Result<Document> reports = session.ask_quietly("checks", Document::value_t::array)) {
        for (const Document& report : *reports) {
            limit_s = std::max(limit_s, count_at(at(report, "items"), "limit_s").value_or(0));
        }
    }
    return std::chrono::seconds(std::min<std::uint64_t>(limit_s, kItemsWaitMax.count()));
}

}  // namespace

std::string leave_text(std::uint64_t acknowledged, std::uint64_t others) {
    if (others == 0) {
        return "Left; there was no other member to acknowledge it.\n";
    }
    return fmt::format("Left; {} of {} acknowledged it.\n", acknowledged,
                       count_text(std::max(others, acknowledged), "other member"));
}

int run_leave(Session& session) {
    const Result<Document> info = session.ask("info", Document::value_t::object);
    if (!info) {
        return session.fail(info.error());
    }
    const bool for_good = session.options().leave.for_good;
    if (for_good && text_at(*info, "runtime_dir") != "/run/memberd") {
        return session.refuse("--for-good is for the machine's agent, which systemd starts");
    }
    if (for_good && ::geteuid() != 0) {
        return session.refuse("--for-good changes what systemd starts: run this as root");
    }
    // The agent counts itself among the live members.
    const std::uint64_t alive = count_at(at(*info, "members"), "alive").value_or(1);
    const std::uint64_t others = alive > 0 ? alive - 1 : 0;
    const Result<Document> answer =
        session.change("leave", for_good ? Document{{"for_good", 1}} : Document::object(),
                       Session::agent_itself, kLeaveTakes + work_items_take(session));
    if (!answer) {
        return session.fail(answer.error());
    }
    const std::uint64_t acknowledged = count_at(*answer, "acknowledged").value_or(0);
    if (for_good) {
        if (const Status off = switch_service_off(); !off) {
            return session.refuse("left, but the machine will be a member again after a reboot: " +
                                  off.error().text);
        }
    }
    if (session.is_json() || acknowledged > 0 || others == 0) {
        session.print(*answer, leave_text(acknowledged, others));
    }
    if (acknowledged == 0 && others > 0) {
        return session.refuse(
            fmt::format("left, but none of {} acknowledged it; they will notice by themselves",
                        count_text(others, "other member")));
    }
    if (for_good) {
        session.console().print_advice(
            "memberd stays off, also after a reboot. `memberctl setup` brings it back.\n"
            "Any user who reads /etc/memberd/keys can still join the cluster: remove that folder "
            "here.\n");
    }
    return kExitDone;
}

}  // namespace memberd::ctl
