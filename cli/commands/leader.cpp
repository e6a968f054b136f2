#include "cli/commands/leader.hpp"

#include <algorithm>
#include <optional>
#include <thread>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cli/commands/find_lease.hpp"
#include "cli/commands/services.hpp"
#include "cli/commands/store_admin/run_store.hpp"
#include "cli/commands/witnessed_leases.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/failover/lease_client/switchover.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/addons/failover/units/wait_notes.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {
namespace {

using std::chrono::milliseconds;

constexpr auto kAskEvery = milliseconds(100);
constexpr auto kAskForNewsEvery = milliseconds(500);

std::string leader_text(const Document& holders) {
    std::string result;
    for (const Document& holder : holders) {
        result += text_at(holder, "member") + '\n';
    }
    return result;
}

// For a lease store that can't push changes: waits until a witness reports a write after `entries`.
void wait_for_write(Session& session,
                    const std::string& lease_name,
                    const failover::Entries& entries,
                    const Document& holders,
                    Duration timeout) {
    std::uint64_t newest = 0;
    for (const auto& [key, entry] : entries) {
        newest = std::max(newest, entry.revision);
    }
    Document question{{"question", "tell"},
                      {"service", lease_name},
                      {"slot", failover::lease_key(0)},
                      {"newest_write", newest}};
    if (!holders.empty()) {
        question["member"] = text_at(holders.front(), "member");
    }
    const Instant end = os_now() + timeout;
    while (os_now() < end && !session.console().is_closed()) {
        std::this_thread::sleep_for(kAskForNewsEvery);
        const auto answer =
            session.ask_quietly("failover_question", Document::value_t::object, question);
        if (answer && count_at(*answer, "newest_write").value_or(0) > newest) {
            return;
        }
    }
}

// Prints a line for each change, until the reader goes away.
int follow_leader(Session& session,
                  const std::string& lease_name,
                  failover::StoreClient& store,
                  const failover::StoreProperties& properties) {
    failover::Holders holders(witnessed_leases_of(session, lease_name), properties);
    std::optional<Document> shown;
    while (!session.console().is_closed()) {
        const auto entries = failover::ask_store(store, {}, session.options().timeout);
        if (!entries) {
            return session.fail(entries.error());
        }
        // While the agent is silent, the last line stands.
        const Status polled = holders.poll(os_now(), *entries);
        if (!polled && !shown) {
            return session.fail(polled.error());
        }
        if (!holders.is_sure()) {
            std::this_thread::sleep_for(kAskEvery);
            continue;
        }
        if (!shown || *shown != holders.list()) {
            shown = holders.list();
            const std::string text = leader_text(*shown);
            session.console().print(session.is_json() ? json_line(*shown)
                                    : text.empty()    ? "nobody\n"
                                                      : text);
        }
        if (!properties.has_watch) {
            wait_for_write(session, lease_name, *entries, holders.list(), properties.read_interval);
        } else {
            std::this_thread::sleep_for(kAskEvery);
        }
    }
    return kExitDone;
}

// Names the members that can't run the service, or run it without a lease.
void name_others(Session& session, const std::string& service, const Document& holders) {
    const Result<MemberList> members = session.members_with(service);
    if (!members) {
        return;  // These warnings are only a detail.
    }
    for (const std::string& failed : failed_starts(*members, service)) {
        session.console().print_error("memberctl leader: " + printable(failed) + '.');
    }
    for (const ShownInstance& shown : shown_instances(*members, service)) {
        const std::string& member = shown.member->name;
        const bool is_holder = std::ranges::any_of(holders, [&member](const Document& holder) {
            return text_at(holder, "member") == member;
        });
        if (!is_holder && shown.state() == ServiceState::Ready) {
            session.console().print_error(fmt::format(
                "memberctl leader: {} also runs on {}, without the lease. Stop it there.",
                printable(service), printable(member)));
        }
    }
}

// While the lease store is unreachable, the witnesses still know the holders. If they know of none,
// the error is `cause`.
Result<Document> witnessed_holders(Session& session,
                                   const std::string& lease_name,
                                   const Error& cause) {
    const auto witnessed = witnessed_leases_of(session, lease_name)();
    if (!witnessed || witnessed->holders.empty()) {
        return cause;
    }
    return to_document(*witnessed);
}

}  // namespace

int run_leader(Session& session) {
    const StoreChoice choice = find_store(session);
    const auto& address = choice.address;
    if (!address) {
        const Result<Document> kept =
            session.options().leader.watch
                ? address.error()
                : witnessed_holders(session, session.options().run.lease_name, address.error());
        return kept ? session.print(*kept, leader_text(*kept)) : session.fail(kept.error());
    }
    const std::string& name = session.options().run.offer.service;
    const std::string lease_name = find_lease(session, *address);
    const auto store = open_store(session, *address, lease_name);
    if (session.options().leader.watch) {
        return follow_leader(session, lease_name, *store, failover::properties_of(*address));
    }
    failover::Holders holders(witnessed_leases_of(session, lease_name),
                              failover::properties_of(*address));
    const auto entries = failover::find_holders(*store, holders, session.options().timeout);
    if (const Status own = entries ? choice.check_owner(*entries) : Status(); !own) {
        return session.fail(own.error());
    }
    const Result<Document> found =
        entries ? holders.list() : witnessed_holders(session, lease_name, entries.error());
    if (!found) {
        return session.fail(found.error());
    }
    const Document& list = *found;
    if (list.empty() && !session.is_json()) {
        std::vector<std::string> why = ask_for_failed_starts(session, name);
        if (const std::string stuck = entries ? failover::stuck_text(name, *entries) : "";
            !stuck.empty()) {
            why = {stuck};
        } else if (entries && entries->contains(failover::keys::kOff)) {
            why = {"It is switched off. To switch it on: memberctl start " + name};
        } else if (const std::string here = units::reason_here(name);
                   why.empty() && !here.empty()) {
            why = {"On this machine: " + here};
        }
        why.insert(why.begin(), "no member holds " + name);
        return session.refuse(fmt::format("{}", fmt::join(why, ". ")));
    }
    session.print(list, leader_text(list));
    name_others(session, name, list);
    return list.empty() ? kExitNo : kExitDone;
}

}  // namespace memberd::ctl
