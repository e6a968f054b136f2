#include "cli/commands/why_service.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "cli/commands/checks.hpp"
#include "cli/commands/events.hpp"
#include "cli/commands/history_query.hpp"
#include "cli/commands/info.hpp"
#include "cli/commands/services.hpp"
#include "cli/commands/store_admin/run_store.hpp"
#include "cli/commands/witnessed_leases.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/failover/lease_client/switchover.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/addons/failover/units/wait_notes.hpp"
#include "membership/addons/status/declarations.hpp"
#include "membership/config/words.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {
namespace {

constexpr auto kLongGap = std::chrono::milliseconds(100);  // Shorter ones need no mention.
constexpr auto kLookAtServiceEvery = std::chrono::milliseconds(100);
constexpr auto kFirstView = std::chrono::seconds(10);  // An agent then knows all members.
constexpr Duration kStoreTimeout = std::chrono::seconds(3);

bool offers(const MemberInfo& member, const std::string& service) {
    return std::ranges::any_of(member.services, [&service](const ServiceInstance& instance) {
        return instance.service == service && instance.state != ServiceState::Ended &&
               failed_start_of(instance).empty();
    });
}

// Why a member that was running the service runs nothing any more, or an empty text.
std::string loss_text(const ShownEvent& event) {
    if (event.type != EventType::Dead) {
        return event.type == EventType::Left ? kAgentStopped : "";
    }
    const std::string& cause = event.subject().cause;
    return "the member died" + (cause.empty() ? "" : " (" + cause + ')');
}

Term* open_term(std::vector<Term>& terms, const std::string& member) {
    const auto found = std::find_if(terms.rbegin(), terms.rend(), [&member](const Term& term) {
        return term.member == member && !term.end;
    });
    return found == terms.rend() ? nullptr : &*found;
}

// The member's last period of running the service, if that only seemed to end because its agent was
// away, and no other member has taken over since. Otherwise null.
Term* interrupted_term(std::vector<Term>& terms,
                       const std::string& member,
                       std::optional<WallTime> now) {
    const auto last = std::find_if(terms.rbegin(), terms.rend(),
                                   [&member](const Term& term) { return term.member == member; });
    if (last == terms.rend() || !last->end || !last->may_go_on) {
        return nullptr;
    }
    // A restarting agent reports an end late, so a successor may have begun before it. But if the
    // instance is back at once, the other one only runs beside it.
    const bool may_be_late = !last->is_member_lost && now > *last->end + kFirstView;
    const WallTime ended = may_be_late ? *last->end - kFirstView : *last->end;
    const bool is_replaced = std::any_of(terms.rbegin(), last, [ended](const Term& later) {
        return later.begin && *later.begin >= ended;
    });
    return is_replaced ? nullptr : &*last;
}

// An agent that has just started doesn't know yet what runs on its machine, or on the others.
class RestartFinder {
  public:
    // Call this for each event, oldest first. True if the asked agent, or that of the event's
    // member, had just started.
    bool detect_learning(const ShownEvent& event) {
        const MemberInfo& member = event.subject();
        const auto time = event.at;
        auto& [id, restarted_at] = runs_[event.subject().name];
        if (member.id != id) {
            restarted_at = id.empty() ? std::nullopt : time;
            id = member.id;
        }
        return here_.detect_learning(event) ||
               (time && restarted_at && *time - *restarted_at < kFirstView);
    }

  private:
    StartFinder here_;
    std::map<std::string, std::pair<std::string, std::optional<WallTime>>> runs_;  // by member
};

// Applies an event to the history of who ran the service when. `begin`: the first event's time.
// `is_learning`: an agent has just started, and may not have announced its running instances yet.
void add_event(std::vector<Term>& terms,
               const std::string& service,
               const ShownEvent& event,
               std::optional<WallTime> begin,
               bool is_learning) {
    const MemberInfo& member = event.subject();
    const std::string& name = event.subject().name;
    const auto time = event.at;
    const bool is_service = event.subject_instance().service == service;
    const bool has_ended = is_service && event.service_change == ServiceChange::Ended;
    Term* term = open_term(terms, name);
    if (term == nullptr && !has_ended && offers(member, service)) {
        term = interrupted_term(terms, name, time);
        if (term != nullptr) {
            term->end.reset();
            term->reason.clear();
            term->is_end_unseen = false;
        } else {
            // Shortly after its start, the agent learns of terms that began earlier. Their start
            // time is unknown, unless the event says "started".
            const bool is_start = is_service && event.service_change == ServiceChange::Started;
            const bool is_old = !is_start && (!time || !begin || *time < *begin + kFirstView);
            terms.push_back({name, is_old ? std::nullopt : time, std::nullopt, ""});
            term = &terms.back();
        }
    }
    if (term == nullptr) {
        return;
    }
    if (is_service) {
        term->reason = event.subject_instance().reason;
    }
    const std::string loss = loss_text(event);
    // No event reports an instance's end while its agent is down, so check the member's services
    // too.
    const bool is_gone = !offers(member, service);
    if (has_ended || is_gone || !loss.empty()) {
        term->end = time;
        term->reason = loss.empty() ? term->reason : loss;
        term->is_member_lost = !loss.empty();
        term->is_end_unseen = loss == kAgentStopped;
        term->may_go_on = !loss.empty() || (is_learning && (!has_ended || term->reason.empty()));
    }
}

std::string when_text(std::optional<WallTime> time, WallTime now) {
    return !time                                  ? std::string(12, '-')
           : now - *time < std::chrono::hours(12) ? clock_text(*time)
                                                  : date_text(*time);
}

std::string service_headline(const ServiceCase& about,
                             const std::vector<Term>& terms,
                             WallTime now) {
    const std::string service = printable(about.service);
    std::vector<std::string> names;
    if (about.holders) {
        for (const Document& holder : *about.holders) {
            names.push_back(printable(text_at(holder, "member")));
        }
    } else {
        for (const Term& term : terms) {
            if (!term.end) {
                names.push_back(printable(term.member));
            }
        }
    }
    if (names.empty()) {
        return "No member runs " + service + " now.\n";
    }
    std::string since;
    if (names.size() == 1 && !terms.empty() && !terms.back().end && terms.back().begin &&
        printable(terms.back().member) == names.front()) {
        const std::string when = when_text(terms.back().begin, now);
        since = fmt::format(" since {} ({})", when.substr(0, when.find('.')),
                            duration_text(now - *terms.back().begin));
    }
    return fmt::format("{} {} {}{}.\n", enumeration(names), names.size() == 1 ? "has" : "have",
                       service, since);
}

struct TimedLine {
    std::optional<WallTime> time;
    std::string words;
};

std::string timed_lines_text(const std::vector<TimedLine>& lines, WallTime now, const Look& look) {
    std::string text;
    for (const TimedLine& line : lines) {
        if (!line.words.empty()) {
            const std::string when = when_text(line.time, now);
            text += when + "  " + wrapped(line.words, when.size() + 2, look.columns) + '\n';
        }
    }
    return text;
}

Document obstacles_of(const ServiceCase& about) {
    Document found = Document::array();
    for (const Document& obstacle : array_at(about.status, "obstacles")) {
        if (text_at(obstacle, "service") == about.service) {
            found.push_back(obstacle);
        }
    }
    return found;
}

std::string obstacles_text(const ServiceCase& about, const Look& look) {
    std::string text;
    const auto add = [&](const std::string& sentence) {
        text += wrapped(printable(sentence), 0, look.columns) + '\n';
    };
    for (const Document& fault : faults_with_code(about.status, obstacle_kind::kSurplus)) {
        if (text_at(fault, "service") == about.service) {
            add(text_at(fault, "text"));
        }
    }
    for (const Document& obstacle : obstacles_of(about)) {
        add(fmt::format("Obstacle on {}: {}.", text_at(obstacle, "member"),
                        text_at(obstacle, "text")));
    }
    return text;
}

// Whether the name may belong to a lease: it has or had candidates, or a holder. A name that has
// never had an instance, and has no fault, counts too, because it may be a lock.
bool may_have_lease(const ServiceCase& about,
                    const ShownEvents& history,
                    const std::vector<Term>& terms) {
    const MemberList& members = about.members;
    const auto competes = [&about](const MemberInfo& member) {
        return competes_for(member, about.service);
    };
    if ((about.holders && !about.holders->empty()) || !obstacles_of(about).empty() ||
        std::ranges::any_of(members, competes)) {
        return true;
    }
    const bool has_fault =
        std::ranges::contains(read_status(about.status).faults, about.service, &Fault::service);
    return shown_instances(members, about.service).empty() &&
           ((terms.empty() && !has_fault) ||
            std::ranges::any_of(
                history, [&](const ShownEvent& event) { return competes(event.subject()); }));
}

std::string with_reason(const std::string& words, const std::string& reason) {
    return printable(reason.empty() ? words : words + ": " + reason);
}

// A line for each change of an instance. The line for an end is emptied if the instance was only
// missing during an agent's restart.
class InstanceChanges {
  public:
    void add(const std::string& service, const ShownEvent& event) {
        const bool is_learning = restarts_.detect_learning(event);
        const MemberInfo& member = event.subject();
        const auto time = event.at;
        if (event.is_pruning_mark()) {
            lines_.push_back({time,
                              "up to here, the history lacks deploys and changes of ephemeral "
                              "members, so a line above may be later than its change"});
        }
        const std::string loss = loss_text(event);
        auto& known = members_[event.subject().name];
        std::set<std::string> present;
        for (const ServiceInstance& instance : member.services) {
            if (loss.empty() && member.state != MemberState::Dead && instance.service == service &&
                instance.state != ServiceState::Ended) {
                const std::string name = instance_name(member.name, instance);
                present.insert(name);
                note_present(time,
                             with_reason(fmt::format("{} is {}", name, to_string(instance.state)),
                                         instance.reason),
                             known[name]);
            }
        }
        for (auto& [name, last] : known) {
            if (!last.is_present || present.contains(name)) {
                continue;
            }
            const std::string reason =
                event.instance && instance_name(member.name, *event.instance) == name
                    ? event.instance->reason
                    : "";
            last.is_present = false;
            last.doubtful_end = is_learning && loss.empty() && reason.empty()
                                    ? std::optional(lines_.size())
                                    : std::nullopt;
            lines_.push_back({time, loss.empty()
                                        ? with_reason(name + " has ended", reason)
                                        : with_reason(name + " is no longer listed", loss)});
        }
    }

    [[nodiscard]] const std::vector<TimedLine>& lines() const { return lines_; }

  private:
    struct Last {
        bool is_present = false;
        std::string words;                        // from when it was present
        std::optional<std::size_t> doubtful_end;  // the index of that line
    };

    void note_present(std::optional<WallTime> time, const std::string& words, Last& last) {
        if (const auto index = std::exchange(last.doubtful_end, std::nullopt)) {
            TimedLine& end = lines_[*index];
            if (time && end.time && *time - *end.time < kFirstView) {
                end.words.clear();
                last.is_present = true;
            }
        }
        if (!last.is_present || last.words != words) {
            lines_.push_back({time, words});
        }
        last.is_present = true;
        last.words = words;
    }

    RestartFinder restarts_;
    std::map<std::string, std::map<std::string, Last>> members_;  // by member, then by instance
    std::vector<TimedLine> lines_;
};

std::string text_without_lease(const ServiceCase& about,
                               const ShownEvents& history,
                               WallTime now,
                               const Look& look) {
    std::set<std::string> ready;
    for (const ShownInstance& shown : shown_instances(about.members, about.service)) {
        if (shown.state() == ServiceState::Ready) {
            ready.insert(shown.member->name);
        }
    }
    std::string words =
        about.service + (ready.empty()
                             ? " has no ready instance."
                             : " is ready on " + few_of({ready.begin(), ready.end()}) + '.');
    for (const Fault& fault : read_status(about.status).faults) {
        if (fault.service == about.service) {
            words += ' ' + fault.text;
        }
    }
    InstanceChanges changes;
    for (const ShownEvent& event : history) {
        changes.add(about.service, event);
    }
    return wrapped(printable(words), 0, look.columns) + (changes.lines().empty() ? "\n" : "\n\n") +
           timed_lines_text(changes.lines(), now, look);
}

// A holder that returns from a partition is at first listed with the instance that it had before.
bool may_be_stale(const ShownEvent& event, const std::vector<Term>& terms) {
    const auto before =
        std::find_if(std::next(terms.rbegin()), terms.rend(),
                     [&terms](const Term& term) { return term.member == terms.back().member; });
    return event.type != EventType::Service && before != terms.rend() && before->is_member_lost;
}

// The news of a term's end may arrive just after that of its successor's begin, or seconds later if
// the former holder's agent was restarting. In that order, the timeline would show two holders.
std::vector<Term> in_causal_order(std::vector<Term> terms) {
    for (std::size_t i = 1; i < terms.size(); ++i) {
        std::optional<WallTime>& end = terms[i - 1].end;
        const std::optional<WallTime>& next = terms[i].begin;
        const bool is_restart = terms[i - 1].may_go_on && !terms[i - 1].is_member_lost;
        if (end && next && *end > *next && *end < *next + (is_restart ? kFirstView : kNewsSkew)) {
            end = next;
        }
    }
    return terms;
}

std::string end_text(const Term& term) {
    const bool is_unknown = term.reason.empty();
    return printable(term.member + " no longer has it: " +
                     (!is_unknown      ? term.reason
                      : term.may_go_on ? "it ended while an agent was restarting"
                                       : "it ended"));
}

std::vector<TimedLine> timeline_of(const std::vector<Term>& terms) {
    std::vector<TimedLine> lines;
    std::optional<WallTime> free_since;
    for (auto term = terms.begin(); term != terms.end(); ++term) {
        std::string words = printable(term->member) +
                            (term->begin ? " takes it" : " has it when the history begins");
        if (free_since && term->begin && *term->begin >= *free_since + kLongGap) {
            words += ", after " + duration_text(*term->begin - *free_since);
        }
        lines.push_back({term->begin, words});
        if (term->is_end_unseen) {
            lines.push_back({term->end, "the agent of " + printable(term->member) +
                                            " was stopped, which doesn't end a lease"});
            free_since.reset();
            if (term->reason != kAgentStopped) {  // The agent has announced the end since.
                const auto next = std::next(term) == terms.end() ? std::nullopt : term[1].begin;
                lines.push_back({std::max(term->end, next), end_text(*term)});
            }
        } else if (term->end) {
            lines.push_back({term->end, end_text(*term)});
            free_since = term->end;
        }
    }
    // Terms of several members may overlap. Lines without a time come first.
    std::ranges::stable_sort(
        lines, [](const TimedLine& a, const TimedLine& b) { return a.time < b.time; });
    return lines;
}

Document terms_document(const ServiceCase& about) {
    Document terms = Document::array();
    for (const Term& term : terms_of(about.service, about.history)) {
        terms.push_back({{"member", term.member},
                         {"begin", term.begin ? Document(rfc3339(*term.begin)) : Document()},
                         {"end", term.end ? Document(rfc3339(*term.end)) : Document()},
                         {"reason", term.reason}});
    }
    return terms;
}

// The work items of `run --each` that are in a crash loop on this machine. No other one knows them.
Result<Document> ask_for_failing_items(Session& session, const std::string& service) {
    const auto reports =
        session.unless_absent(session.ask_quietly("checks", Document::value_t::array));
    if (!reports) {
        return reports.error();
    }
    Document failing = Document::array();
    for (const Document& report : reports->value_or(Document::array())) {
        if (text_at(report, "service") == service) {
            const Document& own = array_at(at(report, "items"), "failing");
            failing.insert(failing.end(), own.begin(), own.end());
        }
    }
    return failing;
}

std::string failing_items_text(const Document& failing, const Look& look) {
    std::string text;
    for (const Document& group : failing) {
        const std::uint32_t more = uint32_at(group, "more");
        const std::string sentence = fmt::format(
            "On this machine, these work items keep failing ({}): {}{}", text_at(group, "end"),
            text_at(group, "names"), more == 0 ? "" : fmt::format(" and {} more", more));
        text += '\n' + wrapped(printable(sentence), 0, look.columns) + '\n';
    }
    return text;
}

}  // namespace

std::vector<Term> terms_of(const std::string& service, const ShownEvents& history) {
    std::vector<Term> terms;
    RestartFinder restarts;
    std::set<std::pair<std::string, std::optional<WallTime>>> doubtful;  // member and begin
    for (const ShownEvent& event : history) {
        const std::size_t count = terms.size();
        add_event(terms, service, event, history.front().at, restarts.detect_learning(event));
        if (terms.size() > count && may_be_stale(event, terms)) {
            doubtful.emplace(terms.back().member, terms.back().begin);
        }
    }
    std::erase_if(terms, [&doubtful](const Term& term) {
        return term.begin && term.end && *term.end < *term.begin + kFirstView &&
               doubtful.contains({term.member, term.begin});
    });
    return terms_as_announced(std::move(terms), service, history);
}

std::string why_service_text(const ServiceCase& about, WallTime now, const Look& look) {
    const ShownEvents& history = about.history;
    const std::vector<Term> terms = terms_of(about.service, history);
    if (!may_have_lease(about, history, terms)) {
        return text_without_lease(about, history, now, look);
    }
    std::string text = service_headline(about, terms, now);
    if (!about.holders) {
        text += about.has_store
                    ? "The lease store did not answer, so this is what the agent has seen.\n"
                    : "This is what the agent has seen.\n";
    }
    text += obstacles_text(about, look);
    if (terms.empty()) {
        return text + "The agent has seen no move. It doesn't see locks.\n";
    }
    const bool has_one_lease = !about.holders || about.holders->size() <= 1;
    return text + '\n' +
           timed_lines_text(timeline_of(has_one_lease ? in_causal_order(terms) : terms), now, look);
}

namespace {

// Adds the holders that the lease store names. Returns what keeps the service from moving, if any.
Result<std::string> read_holders(Session& session, ServiceCase& about) {
    std::string stuck;
    const StoreChoice choice = find_store(session);
    const auto& store = choice.address;
    about.has_store = static_cast<bool>(store);
    if (store) {
        const auto client = open_store(session, *store, about.service);
        failover::Holders holders(witnessed_leases_of(session, about.service),
                                  failover::properties_of(*store));
        Instant answered_at = os_now();
        while (!holders.is_sure() && os_now() < answered_at + kStoreTimeout) {
            const failover::StoreReply reply = client->run({});
            if (const Status own = choice.check_owner(reply.entries); !own) {
                stuck = own.error().text;
                about.has_store = false;
                break;
            }
            if (reply.is_answered) {
                answered_at = os_now();
                if (const Status polled = holders.poll(answered_at, reply.entries); !polled) {
                    return polled.error();
                }
                stuck = failover::stuck_text(about.service, reply.entries);
            }
            std::this_thread::sleep_for(kLookAtServiceEvery);
        }
        if (holders.is_sure()) {
            about.holders = holders.list();
        }
    }
    return stuck;
}

}  // namespace

int run_why_service(Session& session, const std::string& service) {
    ServiceCase about{service, std::nullopt, {}};
    auto history = ask_for_history(session);
    if (!history) {
        return session.fail(history.error());
    }
    about.history = std::move(history->events);
    auto members = session.unless_absent(session.listed_overview({{"detail", 0}}));
    if (!members) {
        return session.fail(members.error());
    }
    about.members = std::move(*members).value_or(MemberList());
    const Document overview = about.members.rest();
    about.status = at(overview, "status");
    warn_of_problem(session, at(overview, "info"));
    const Result<std::string> stuck = read_holders(session, about);
    if (!stuck) {
        return session.fail(stuck.error());
    }
    const Result<Document> failing = ask_for_failing_items(session, about.service);
    if (!failing) {
        return session.fail(failing.error());
    }
    const std::string reason = units::reason_here(about.service);
    return session.print(
        {{"service", about.service},
         {"holders", about.holders ? *about.holders : Document()},
         {"turns", terms_document(about)},
         {"obstacles", obstacles_of(about)},
         {"failing_items", *failing}},
        why_service_text(about, os_wall_time(), session.console().look()) +
            failing_items_text(*failing, session.console().look()) +
            check_output_text(session, about.service, text_at(at(overview, "info"), "name"),
                              shown_instances(about.members, about.service)) +
            (stuck->empty() ? "" : '\n' + printable(*stuck) + ".\n") +
            (reason.empty() ? "" : "\nOn this machine: " + reason + ".\n"));
}

}  // namespace memberd::ctl
