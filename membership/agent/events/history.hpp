// Remembers the latest events, for the question "what happened at 02:40?".
//
// A thread of its own converts the events and writes them to the disk, so add() never waits. With a
// data directory, the history survives a restart. Routine churn (churn_filter.hpp) goes into the
// file churn.jsonl there, in a short form (churn_lines.hpp). All other events go whole into
// events.jsonl. There, the event that ends a deploy's gap (deploy_gaps.hpp) has the further field
// `drain_seq`.
//
// Ring events are shortened: instead of `moved`, they have `moved_share` and the largest
// `transfers`.
//
// A time in which the agent didn't run is no event, so it has no sequence number. The next lasting
// event carries it in the field `pauses`, and until then info() does.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include <spdlog/logger.h>

#include "membership/agent/events/deploy_gaps.hpp"
#include "membership/agent/events/packed_event.hpp"
#include "membership/base/wall_time.hpp"
#include "membership/config/saved_files.hpp"
#include "membership/document.hpp"
#include "membership/os/worker.hpp"
#include "membership/view.hpp"

namespace memberd {

class History {
  public:
    static constexpr std::size_t kEventsMax = 10'000;
    // The history keeps fewer than kEventsMax events if they would exceed this size unpacked.
    static constexpr std::size_t kBytesMax = std::size_t{16} << 20U;

    // Keeps the latest `events_max` events. `directory` must exist and belong to this process
    // alone. With an empty path, the history stays in memory. Without `files`, only the log
    // names an unreadable file.
    History(const std::string& directory,
            std::size_t events_max,
            const std::shared_ptr<spdlog::logger>& log,
            const std::shared_ptr<SavedFiles>& files = nullptr);

    // Writes the queued events, but gives up after a moment if the disk hangs.
    ~History();
    History(const History&) = delete;
    History& operator=(const History&) = delete;

    // `churn` has the `seq` of the events that are routine churn. Drops the events if the disk is
    // too slow, so that the agent's loop never waits.
    void add(std::vector<Event> events, std::set<std::uint64_t> churn = {}, ClosedGaps gaps = {});
    // The same for earlier events of this run. They take their place, but only in memory.
    void insert(std::vector<Event> events, std::set<std::uint64_t> churn);

    enum class PauseCause : std::uint8_t {
        Stall,
        ClockStep
    };

    // The agent didn't run between these times, so a lack of events says nothing about them.
    void add_pause(WallTime from, WallTime to, PauseCause cause = PauseCause::Stall);

    // The events since this time (RFC 3339, UTC, microseconds), at most the latest `last` of them,
    // oldest first. While the files are loading, the latest events are missing. O(history).
    [[nodiscard]] std::vector<PackedEvent> find(std::string_view since, std::size_t last) const;

    // The map `history` of `info` (LOCAL_API.md): whether it is loading, and where it begins.
    [[nodiscard]] Document info() const;

    // Why events don't reach the disk. Empty if they do.
    [[nodiscard]] std::string error() const;
    // Tries the disk again after an error. Call this once a second.
    void retry();

    // Waits until find() knows all events so far. For tests.
    void wait();

  private:
    class Store;

    std::shared_ptr<Store> store_;  // shared with the thread, which may outlive this object
    Worker worker_;
};

}  // namespace memberd
