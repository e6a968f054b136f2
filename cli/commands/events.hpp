// The command `events`, and what it shares with `members --watch`.
#pragma once

#include <cstdint>
#include <optional>

#include "cli/commands/event_text.hpp"
#include "cli/commands/shown_event.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/options.hpp"
#include "membership/client.hpp"

namespace memberd::ctl {

class Session;

// A starting agent knows no members. So its first events report what it learns, not changes of the
// cluster.
class StartFinder {
  public:
    // Takes each event, oldest first. True if the event only shows a new agent learning its view.
    bool detect_learning(const ShownEvent& event);

    void note_start(WallTime at) { started_at_ = at; }

  private:
    std::uint64_t seq_ = 0;  // of the last event; each run of the agent begins with 1
    std::optional<WallTime> started_at_;
};

// How a new batch of events continues what was printed before.
struct Progress {
    bool first = false;       // the first batch with a view
    bool gap = false;         // events were missed; only the view is up to date
    bool restarted = false;   // they were missed because the agent has restarted
    std::uint64_t after = 0;  // the number of the last event before the gap
};

// Finds out whether events were missed between two batches. Use from one thread.
class GapFinder {
  public:
    // `view` is the client's view after the batch. A new snapshot is not a gap if it continues
    // where the last batch ended.
    Progress on_batch(const Batch& batch, const View& view);

  private:
    bool started_ = false;
    std::uint64_t epoch_ = 0;
    std::uint64_t seq_ = 0;
};

// An event that describes a present member. `seq` is the number of the view. The event's time is
// when the member entered its state.
ShownEvent snapshot_event(const MemberInfo& member, std::uint64_t seq);
Document gap_event(const Progress& progress, std::uint64_t seq, WallTime now);

// True if the event passes the filter --type. A gap always does.
bool is_asked_for_event(const ShownEvent& event, const Options& options);

int run_events(Session& session);

}  // namespace memberd::ctl
