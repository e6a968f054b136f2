#include "cli/commands/why_service.hpp"

#include <algorithm>
#include <map>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "cli/commands/events.hpp"
#include "cli/commands/services.hpp"
#include "cli/failover/lease_client/holders.hpp"
#include "cli/failover/lease_client/switchover.hpp"
#include "cli/failover/store/store_client.hpp"
#include "cli/failover/store_admin/run_store.hpp"
#include "cli/failover/units/wait_notes.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {
namespace {

constexpr auto kLongGap = std::chrono::milliseconds(100);  // Shorter ones need no mention.
constexpr auto kLookAtServiceEvery = std::chrono::milliseconds(100);
constexpr auto kFirstView = std::chrono::seconds(10);  // An agent then knows all members.
constexpr Duration kStoreTimeout = std::chrono::seconds(3);

bool offers(const Document& member, const std::string& service) {
    const Document& services = array_at(member, "services");
    return std::any_of(services.begin(), services.end(), [&service](const Document& instance) {
        return text_at(instance, "service") == service && text_at(instance, "state") != "ended" &&
               failed_start_of(instance).empty();
    });
}

// Why a member that was running the service runs nothing any more, or an empty text.
std::string loss_text(const Document& event) {
    const std::string type = text_at(event, "type");
    const std::string cause = text_at(at(event, "member"), "cause");
    return type == "left"   ? "its agent was stopped"
           : type != "dead" ? ""
                            : "the member died" + (cause.empty() ? "" : " (" + cause + ')');
}

Turn* open_turn(std::vector<Turn>& turns, const std::string& member) {
    const auto found = std::find_if(turns.rbegin(), turns.rend(), [&member](const Turn& turn) {
        return turn.member == member && !turn.end;
    });
    return found == turns.rend() ? nullptr : &*found;
}

// An agent was away, but nobody else has run the service meanwhile.
bool goes_on(const std::vector<Turn>& turns, const std::string& member) {
    return !turns.empty() && turns.back().member == member && turns.back().end &&
           (turns.back().may_go_on || turns.back().reason.starts_with("the member died") ||
            turns.back().reason == "its agent was stopped");
}

// `begin` is the time of the first event. `is_learning`: an agent has just started, so the service
// may only be missing until it says again what runs there.
void add_event(std::vector<Turn>& turns,
               const std::string& service,
               const Document& event,
               std::optional<WallTime> begin,
               bool is_learning) {
    const Document& member = at(event, "member");
    const std::string name = text_at(member, "name");
    const auto time = time_at(event, "time");
    const Document& instance = at(event, "instance");
    const bool is_service = text_at(instance, "service") == service;
    const bool has_ended = is_service && text_at(event, "change") == "ended";
    Turn* turn = open_turn(turns, name);
    if (turn == nullptr && !has_ended && offers(member, service)) {
        if (goes_on(turns, name)) {
            turns.back().end.reset();
            turns.back().reason.clear();
        } else {
            // An agent that starts sees what has begun before. But its history may be older.
            const bool is_start = is_service && text_at(event, "change") == "started";
            const bool is_old = !is_start && (!time || !begin || *time < *begin + kFirstView);
            turns.push_back({name, is_old ? std::nullopt : time, std::nullopt, ""});
        }
        turn = &turns.back();
    }
    if (turn == nullptr) {
        return;
    }
    if (is_service) {
        turn->reason = text_at(instance, "reason");
    }
    const std::string loss = loss_text(event);
    // The agent may have been away when it ended.
    const bool is_gone = member.contains("services") && !offers(member, service);
    if (has_ended || is_gone || !loss.empty()) {
        turn->end = time;
        turn->reason = loss.empty() ? turn->reason : loss;
        turn->may_go_on = is_learning && turn->reason.empty();
    }
}

std::string when_text(std::optional<WallTime> time, WallTime now) {
    return !time                                  ? std::string(12, '-')
           : now - *time < std::chrono::hours(12) ? clock_text(*time)
                                                  : date_text(*time);
}

std::string service_headline(const ServiceCase& about,
                             const std::vector<Turn>& turns,
                             WallTime now) {
    const std::string service = printable(about.service);
    std::vector<std::string> names;
    if (about.holders) {
        for (const Document& holder : *about.holders) {
            names.push_back(printable(text_at(holder, "member")));
        }
    } else {
        for (const Turn& turn : turns) {
            if (!turn.end) {
                names.push_back(printable(turn.member));
            }
        }
    }
    if (names.empty()) {
        return "No member runs " + service + " now.\n";
    }
    std::string since;
    if (names.size() == 1 && !turns.empty() && !turns.back().end && turns.back().begin &&
        printable(turns.back().member) == names.front()) {
        const std::string when = when_text(turns.back().begin, now);
        since = fmt::format(" since {} ({})", when.substr(0, when.find('.')),
                            duration_text(now - *turns.back().begin));
    }
    return fmt::format("{} has {}{}.\n", enumeration(names), service, since);
}

}  // namespace

std::vector<Turn> turns_of(const std::string& service, const Document& history) {
    std::vector<Turn> turns;
    StartFinder here;
    std::map<std::string, std::pair<std::string, std::optional<WallTime>>> runs;  // by member
    for (const Document& event : history) {
        const Document& member = at(event, "member");
        const auto time = time_at(event, "time");
        auto& [id, restarted_at] = runs[text_at(member, "name")];
        if (const std::string now = text_at(member, "id"); now != id) {
            restarted_at = id.empty() ? std::nullopt : time;
            id = now;
        }
        const bool is_learning =
            here.is_learning(event) || (time && restarted_at && *time - *restarted_at < kFirstView);
        add_event(turns, service, event, time_at(history.front(), "time"), is_learning);
    }
    return turns;
}

std::string why_service_text(const ServiceCase& about, WallTime now, const Look& look) {
    const std::vector<Turn> turns = turns_of(about.service, about.history);
    std::string text = service_headline(about, turns, now);
    if (!about.holders) {
        text += about.has_store
                    ? "The lease store did not answer, so this is what the agent has seen.\n"
                    : "This is what the agent has seen.\n";
    }
    if (turns.empty()) {
        return text + "The agent has seen no move. It doesn't see locks.\n";
    }
    text += '\n';

    struct Line {
        std::optional<WallTime> time;
        std::string words;
    };

    std::vector<Line> lines;
    std::optional<WallTime> free_since;
    for (const Turn& turn : turns) {
        std::string words =
            printable(turn.member) + (turn.begin ? " takes it" : " has it when the history begins");
        if (free_since && turn.begin && *turn.begin >= *free_since + kLongGap) {
            words += ", after " + duration_text(*turn.begin - *free_since);
        }
        lines.push_back({turn.begin, words});
        if (turn.end) {
            const std::string reason = turn.reason.empty() ? "it ended" : printable(turn.reason);
            lines.push_back({turn.end, printable(turn.member) + " no longer has it: " + reason});
            free_since = turn.end;
        }
    }
    // Several members may have it at once. Those without a time come first.
    std::stable_sort(lines.begin(), lines.end(),
                     [](const Line& a, const Line& b) { return a.time < b.time; });
    for (const Line& line : lines) {
        const std::string when = when_text(line.time, now);
        text += when + "  " + wrapped(line.words, when.size() + 2, look.columns) + '\n';
    }
    return text;
}

int run_why_service(Session& session) {
    ServiceCase about{session.options().service, std::nullopt, Document::array()};
    const auto history = session.ask("history", Document::value_t::array);
    if (!history) {
        return session.fail(history.error());
    }
    about.history = *history;
    std::string stuck;
    const auto store = find_store(session).address;
    about.has_store = static_cast<bool>(store);
    if (store) {
        const auto client = open_store(session, *store, about.service);
        Holders holders(witnessed_leases_of(session, about.service),
                        failover::properties_of(*store));
        Instant answered_at = os_now();
        while (!holders.is_sure() && os_now() < answered_at + kStoreTimeout) {
            const failover::StoreReply reply = client->run({});
            if (reply.is_answered) {
                answered_at = os_now();
                holders.poll(answered_at, reply.entries);
                stuck = stuck_text(about.service, reply.entries);
            }
            std::this_thread::sleep_for(kLookAtServiceEvery);
        }
        if (holders.is_sure()) {
            about.holders = holders.list();
        }
    }
    Document turns = Document::array();
    for (const Turn& turn : turns_of(about.service, about.history)) {
        turns.push_back({{"member", turn.member},
                         {"begin", turn.begin ? Document(rfc3339(*turn.begin)) : Document()},
                         {"end", turn.end ? Document(rfc3339(*turn.end)) : Document()},
                         {"reason", turn.reason}});
    }
    const std::string reason = units::reason_here(about.service);
    return session.print({{"service", about.service},
                          {"holders", about.holders ? *about.holders : Document()},
                          {"turns", turns}},
                         why_service_text(about, wall_now(), session.console().look()) +
                             (stuck.empty() ? "" : '\n' + printable(stuck) + ".\n") +
                             (reason.empty() ? "" : "\nOn this machine: " + reason + ".\n"));
}

}  // namespace memberd::ctl
