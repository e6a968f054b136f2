#include "cli/commands/maintenance.hpp"

#include <cmath>
#include <string>
#include <thread>

#include <fmt/format.h>

#include "cli/commands/evacuation.hpp"
#include "cli/commands/store_admin/run_store.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "cli/terminal/user_name.hpp"
#include "membership/addons/services/systemd/lease_wait.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {

namespace {

// The agent replies only after it has saved the change to disk.
constexpr Duration kMaintenanceTakes = std::chrono::seconds(3);
constexpr std::chrono::milliseconds kLookAtMemberEvery{250};

Result<std::string> ask_for_name(Session& session) {
    const Result<Document> info = session.ask_quietly("info", Document::value_t::object);
    return info ? Result<std::string>(text_at(*info, "name")) : info.error();
}

// Why a member isn't in service. Empty: it is.
std::string obstacle_of(const MemberList& members, const std::string& name) {
    const MemberInfo* const member = members.find(name);
    return member == nullptr                     ? "is no member now"
           : member->state != MemberState::Alive ? "is " + std::string(to_string(member->state))
           : member->health != Health::Ready     ? "is " + std::string(to_string(member->health)) +
                                                       ", as `memberctl members --wide` shows"
                                                 : "";
}

// Describes a member after its cordon has ended. Without a name, it is this machine.
std::string back_text(Session& session, const std::string& member) {
    const Result<std::string> known = member.empty() ? ask_for_name(session) : member;
    if (!known) {
        return "The maintenance has ended, but " + printable(known.error().text) + ".\n";
    }
    const std::string& name = *known;
    const Instant end = os_now() + kNewsTake;
    std::string obstacle;
    do {
        const auto members = session.members_quietly();
        obstacle = members ? obstacle_of(*members, name) : "can't be seen: " + members.error().text;
        if (obstacle.empty()) {
            return (member.empty() ? "This machine" : printable(name)) + " is back in service.\n";
        }
        std::this_thread::sleep_for(kLookAtMemberEvery);
    } while (os_now() < end);
    return fmt::format("{0} is no longer cordoned, but it {1}.\n", printable(name),
                       printable(obstacle));
}

Document common_arguments(const Options& options) {
    Document arguments = Document::object();
    if (options.drain.drain_for) {
        arguments["for_s"] =
            static_cast<std::uint64_t>(std::ceil(seconds(*options.drain.drain_for)));
    }
    if (!options.drain.reason.empty()) {
        arguments["reason"] = options.drain.reason;
    }
    return arguments;
}

}  // namespace

Result<Document> request_cordon(Session& session, const std::string& service) {
    Document arguments = common_arguments(session.options());
    arguments["member"] = session.options().drain.member;
    arguments["service"] = service;
    arguments["user"] = user_name();
    arguments["force"] = session.options().drain.force ? 1U : 0U;
    // The agent answers only after all live members have had time to object to the cordon.
    return session.change("order", arguments, Session::agent_itself, kMaintenanceTakes);
}

Result<Document> request_uncordon(Session& session, const std::string& service) {
    return session.change("order_end",
                          {{"member", session.options().drain.member}, {"service", service}},
                          Session::agent_itself, kMaintenanceTakes);
}

int run_maintenance_on(Session& session) {
    const Options& options = session.options();
    const bool is_here = options.drain.member.empty();
    const Result<Document> begun = is_here
                                       ? session.change("maintenance_on", common_arguments(options),
                                                        Session::agent_itself, kMaintenanceTakes)
                                       : request_cordon(session, "");
    if (!begun) {
        return session.fail(begun.error());
    }
    const std::string way_back =
        fmt::format("`memberctl maintenance off{}` brings it back",
                    is_here ? "" : " --member " + shell_word(printable(options.drain.member)));
    const auto must_stay = [&](const std::string& name, const std::string& obstacle) {
        return session.refuse(fmt::format("{} is in maintenance, but can't go yet: {}. {}", name,
                                          obstacle, way_back));
    };
    const Result<std::string> name = is_here ? ask_for_name(session) : options.drain.member;
    if (!name) {
        return must_stay("this machine", name.error().text);
    }
    const StoreChoice store = find_store(session);
    if (!store.address && store.address.error().code == ErrorCode::Unavailable) {
        // While the lease store is unreachable, a job may run on the machine unnoticed.
        return must_stay(*name, store.address.error().text);
    }
    const Result<std::string> own_name = is_here ? name : ask_for_name(session);
    const OwnedFd mark = own_name && *own_name == *name ? units::mark_lease_wait("") : OwnedFd();
    const Evacuated result = evacuate(session, *name, store);
    const std::string ended = fmt::format(
        "maintenance of {} has ended meanwhile, by --for or `memberctl maintenance off`", *name);
    if (!result.obstacle.empty()) {
        return result.has_ended ? session.refuse("the " + ended + ", and " + result.obstacle)
                                : must_stay(*name, result.obstacle);
    }
    const std::string verdict =
        result.has_ended ? "The " + ended
                         : *name + (is_here ? " can go. " : " is out of service. ") + way_back;
    return session.print({{"name", *name},
                          {"maintenance", at(*begun, is_here ? "maintenance" : "order")},
                          {"moved", result.moved},
                          {"ended", result.has_ended}},
                         result.moved_text + printable(verdict) + ".\n");
}

int run_maintenance_off(Session& session) {
    if (const std::string& member = session.options().drain.member; !member.empty()) {
        const Result<Document> answer = request_uncordon(session, "");
        if (!answer) {
            return session.fail(answer.error());
        }
        return session.print(*answer, at(*answer, "ended").is_null()
                                          ? "No operator has cordoned " + printable(member) + ".\n"
                                          : back_text(session, member));
    }
    const Result<Document> answer = session.change("maintenance_off", Document::object(),
                                                   Session::agent_itself, kMaintenanceTakes);
    if (!answer) {
        return session.fail(answer.error());
    }
    return session.print(*answer, at(*answer, "ended").is_null()
                                      ? "This machine was not in maintenance.\n"
                                      : back_text(session, ""));
}

}  // namespace memberd::ctl
