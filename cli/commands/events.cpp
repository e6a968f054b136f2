#include "cli/commands/events.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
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
                print(read_event(snapshot_event(to_document(member), view.seq())));
            }
            return;  // The view already includes the events of the batch.
        }
        for (const Event& event : batch.events) {
            if (event.type == EventType::Keys || event.type == EventType::Silence) {
                continue;
            }
            const Document document = to_document(event);
            TypedEvent typed = read_event(document);
            typed.ring.is_learning = starts_.detect_learning(typed) || typed.ring.is_learning;
            print(typed);
        }
    }

  private:
    void print(const TypedEvent& event) {
        if (is_asked_for_event(event, session_.options())) {
            session_.console().print(session_.is_json()
                                         ? json_line(*event.document)
                                         : event_line(event, session_.console().look()) + '\n');
        }
    }

    Session& session_;
    GapFinder gap_finder_;
    StartFinder starts_;
};

void print_past(const TypedEvent& event, Session& session) {
    constexpr std::size_t kDateColumns = 11;  // "2026-01-02 "
    Console& console = session.console();
    if (session.is_json()) {
        console.print(json_line(*event.document));
        return;
    }
    Look look = console.look();
    look.columns -= kDateColumns;
    console.print((event.time ? date_text(*event.time) : std::string()).substr(0, kDateColumns) +
                  event_line(event, look) + '\n');
}

// Says where the query reaches further back than the history. Otherwise an empty answer would
// suggest that nothing has happened.
void warn_of_late_beginning(const HistoryAnswer& history, WallTime now, Session& session) {
    const Options& options = session.options();
    // Scripts may read JSON and stderr from one stream, so a history that is merely young, and
    // still has the agent's first event, is no reason to warn them.
    const bool is_young = !history.events.empty() && read_event(history.events.front()).seq == 1U;
    if (history.begins &&
        (!options.events.since || now - *history.begins < *options.events.since) &&
        !(is_young && session.is_json())) {
        session.console().print_error("memberctl: this agent's history begins at " +
                                      date_text(*history.begins) + '.');
    }
}

// Says where routine churn is missing after the time `from`, or at any time.
void warn_of_pruned_churn(const TypedEvents& events,
                          std::optional<WallTime> from,
                          Session& session) {
    for (const TypedEvent& event : events) {
        if (event.type == TypedEvent::Type::Pruned && event.time &&
            (!from || *event.time >= *from)) {
            session.console().print_error("memberctl: before " + date_text(*event.time) +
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
    const Result<HistoryAnswer> history = ask_for_history(session, arguments);
    if (!history) {
        return session.fail(history.error());
    }
    const WallTime now = os_wall_time();
    const auto is_asked_for_time = [&](std::optional<WallTime> time) {
        return !time || ((!options.events.since || *time >= now - *options.events.since) &&
                         (!options.events.until || *time <= now - *options.events.until));
    };
    TypedEvents events = read_events(history->events);
    std::vector<const TypedEvent*> shown;
    StartFinder starts;
    for (TypedEvent& event : events) {
        event.ring.is_learning = starts.detect_learning(event) || event.ring.is_learning;
        if (is_asked_for_event(event, options) && is_asked_for_time(event.time)) {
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
        warn_of_pruned_churn(events, shown[shown.size() - last]->time, session);
    }
    return kExitDone;
}

}  // namespace

bool StartFinder::detect_learning(const TypedEvent& event) {
    constexpr std::chrono::seconds kLearningMax{10};
    const std::uint64_t seq = event.seq.value_or(seq_ + 1);
    if (event.time && (seq == 1 || seq <= seq_)) {
        started_at_ = event.time;
    }
    seq_ = seq;
    return event.time && started_at_ && *event.time - *started_at_ < kLearningMax;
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

Document snapshot_event(const Document& member, std::uint64_t seq) {
    return {{"seq", seq},
            {"time", text_at(member, "since")},
            {"type", text_at(member, "state")},
            {"snapshot", true},
            {"member", member}};
}

Document gap_event(const Progress& progress, std::uint64_t seq, WallTime now) {
    return {{"seq", seq},
            {"time", rfc3339(now)},
            {"type", "gap"},
            {"after", progress.after},
            {"restarted", progress.restarted}};
}

bool is_asked_for_event(const TypedEvent& event, const Options& options) {
    return options.events.types.empty() || event.type == TypedEvent::Type::Gap ||
           std::find(options.events.types.begin(), options.events.types.end(), event.type_word) !=
               options.events.types.end();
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
