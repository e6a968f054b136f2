#include "cli/commands/events.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <utility>
#include <vector>

#include "cli/commands/follower.hpp"
#include "cli/commands/history_query.hpp"
#include "cli/terminal/format.hpp"
#include "cli/terminal/session.hpp"
#include "membership/member_info.hpp"

namespace memberd::ctl {
namespace {

class EventPrinter {
  public:
    explicit EventPrinter(Session& session) : session_(session) {}

    void print(const Batch& batch, const View& view) {
        const Progress progress = gap_finder_.on_batch(batch, view);
        const bool wants_present = progress.first && session_.options().events.snapshot;
        if (progress.gap) {
            print(read_event(gap_event(progress, view.seq(), os_wall_time())));
        }
        if (progress.restarted) {
            starts_.note_start(os_wall_time());
        }
        if (progress.gap || wants_present) {
            for (const auto& [name, member] : view.members()) {
                print(snapshot_event(member, view.seq()));
            }
            return;  // The view already includes the events of the batch.
        }
        for (const Event& event : batch.events) {
            // These two types tell an operator nothing, but a script would take a missing number
            // for a lost event.
            if (!session_.is_json() &&
                (event.type == EventType::Keys || event.type == EventType::Silence)) {
                continue;
            }
            ShownEvent shown(event);
            shown.is_learning = starts_.detect_learning(shown);
            print(shown);
        }
    }

  private:
    void print(const ShownEvent& event) {
        if (is_asked_for_event(event, session_.options())) {
            session_.console().print(session_.is_json()
                                         ? json_line(event.document())
                                         : event_line(event, session_.console().look()) + '\n');
        }
    }

    Session& session_;
    GapFinder gap_finder_;
    StartFinder starts_;
};

void print_past(const ShownEvent& event, Session& session) {
    constexpr std::size_t kDateColumns = 11;  // "2026-01-02 "
    Console& console = session.console();
    if (session.is_json()) {
        console.print(json_line(event.document()));
        return;
    }
    Look look = console.look();
    look.columns -= kDateColumns;
    console.print((event.at ? date_text(*event.at) : std::string()).substr(0, kDateColumns) +
                  event_line(event, look) + '\n');
}

// Says where the query reaches further back than the history. Otherwise an empty answer would
// suggest that nothing has happened.
void warn_of_late_beginning(const HistoryAnswer& history, WallTime now, Session& session) {
    const Options& options = session.options();
    // Scripts may read JSON and stderr from one stream, so a history that is merely young, and
    // still has the agent's first event, is no reason to warn them.
    const bool is_young = !history.events.empty() && history.events.front().seq == 1U;
    if (history.begins &&
        (!options.events.since || now - *history.begins < *options.events.since) &&
        !(is_young && session.is_json())) {
        session.console().print_error("memberctl: this agent's history begins at " +
                                      date_text(*history.begins) + '.');
    }
}

// Says where routine churn is missing after the time `from`, or at any time.
void warn_of_pruned_churn(const ShownEvents& events,
                          std::optional<WallTime> from,
                          Session& session) {
    for (const ShownEvent& event : events) {
        if (event.is_pruning_mark() && event.at && (!from || *event.at >= *from)) {
            session.console().print_error("memberctl: before " + date_text(*event.at) +
                                          ", the history lacks deploys and ephemeral members.");
        }
    }
}

// `events` with --since, --until or --last.
int run_past_events(Session& session) {
    const Options& options = session.options();
    Document arguments = Document::object();
    constexpr double kSinceSecondsMax = 1e9;  // The agent refuses more, and this is its default.
    if (options.events.since && seconds(*options.events.since) < kSinceSecondsMax) {
        arguments["since_s"] =
            static_cast<std::uint64_t>(std::ceil(seconds(*options.events.since)));
    }
    // A filter applies before the last events are chosen.
    if (options.events.last && options.events.types.empty() && !options.events.until) {
        arguments["last"] = *options.events.last;
    }
    Result<HistoryAnswer> history = ask_for_history(session, arguments);
    if (!history) {
        return session.fail(history.error());
    }
    const WallTime now = os_wall_time();
    const auto is_asked_for_time = [&](std::optional<WallTime> time) {
        return !time || ((!options.events.since || *time >= now - *options.events.since) &&
                         (!options.events.until || *time <= now - *options.events.until));
    };
    ShownEvents& events = history->events;
    std::vector<const ShownEvent*> shown;
    StartFinder starts;
    for (ShownEvent& event : events) {
        event.is_learning = starts.detect_learning(event);
        if (is_asked_for_event(event, options) && is_asked_for_time(event.at)) {
            shown.push_back(&event);
        }
    }
    const std::size_t last = options.events.last.value_or(shown.size());
    for (std::size_t i = shown.size() - std::min(last, shown.size()); i < shown.size(); ++i) {
        print_past(*shown[i], session);
    }
    if (!options.events.last || shown.size() < last) {
        warn_of_late_beginning(*history, now, session);
        warn_of_pruned_churn(events, std::nullopt, session);
    } else if (last > 0) {
        warn_of_pruned_churn(events, shown[shown.size() - last]->at, session);
    }
    return kExitDone;
}

}  // namespace

bool StartFinder::detect_learning(const ShownEvent& event) {
    constexpr std::chrono::seconds kLearningMax{10};
    const std::uint64_t seq = event.seq == 0 ? seq_ + 1 : event.seq;
    if (event.at && (seq == 1 || seq <= seq_)) {
        started_at_ = event.at;
    }
    seq_ = seq;
    return event.at && started_at_ && *event.at - *started_at_ < kLearningMax;
}

Progress GapFinder::on_batch(const Batch& batch, const View& view) {
    Progress progress;
    // The sequence number just before the batch's events: that of its snapshot, if it has one.
    const std::uint64_t base =
        view.seq() - std::min<std::uint64_t>(view.seq(), batch.events.size());
    progress.first = !started_ && batch.resynced;
    progress.restarted = started_ && batch.resynced && view.epoch() != epoch_;
    progress.gap = started_ && batch.resynced && (progress.restarted || base != seq_);
    progress.after = seq_;
    started_ = started_ || batch.resynced;
    epoch_ = view.epoch();
    seq_ = view.seq();
    return progress;
}

ShownEvent snapshot_event(const MemberInfo& member, std::uint64_t seq) {
    Event event;
    event.seq = seq;
    event.time = member.since;
    event.type = event_type(member.state);
    event.member = member;
    ShownEvent shown(std::move(event));
    shown.is_snapshot = true;
    return shown;
}

Document gap_event(const Progress& progress, std::uint64_t seq, WallTime now) {
    return {{"seq", seq},
            {"time", rfc3339(now)},
            {"type", "gap"},
            {"after", progress.after},
            {"restarted", progress.restarted}};
}

bool is_asked_for_event(const ShownEvent& event, const Options& options) {
    return options.events.types.empty() || event.is_gap() ||
           std::ranges::contains(options.events.types, event.type_word);
}

int run_events(Session& session) {
    const Options& options = session.options();
    if (options.events.since || options.events.until || options.events.last) {
        return run_past_events(session);
    }
    Follower follower(session);
    if (const Status begun = follower.begin(); !begun) {
        return session.fail(begun.error());
    }
    EventPrinter printer(session);
    while (true) {
        Batch batch;
        const Outcome outcome = follower.next(std::chrono::seconds(1), batch);
        if (outcome == Outcome::Changed) {
            printer.print(batch, follower.view());
        } else if (outcome != Outcome::Quiet) {
            return follower.exit_code(outcome);
        }
    }
}

}  // namespace memberd::ctl
