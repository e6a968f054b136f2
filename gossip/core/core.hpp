// What all parts of the engine share: the settings, the time, and one object for each common job.
// State that only some parts need is not here: EngineImpl passes it to those parts.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/random.hpp"
#include "detector/base/time.hpp"
#include "gossip/core/engine_config.hpp"
#include "gossip/core/local_view.hpp"
#include "gossip/core/neighbours.hpp"
#include "gossip/core/open_pings.hpp"
#include "gossip/core/outbox.hpp"
#include "gossip/core/own_standing.hpp"
#include "gossip/core/timer_queue.hpp"
#include "gossip/table/holds.hpp"
#include "gossip/table/member_table.hpp"
#include "gossip/table/update_queue.hpp"

namespace memberd {

inline bool is_among(std::span<const Row> members, Row member) {
    return std::ranges::find(members, member) != members.end();
}

// An engine runs, may begin to leave, and stops after its leave or when it has lost its name.
// Neither step can be undone.
class Lifecycle {
  public:
    void begin_leave() { is_leaving_ = true; }

    void stop() { has_stopped_ = true; }

    [[nodiscard]] bool is_leaving() const { return is_leaving_; }

    [[nodiscard]] bool has_stopped() const { return has_stopped_; }

  private:
    bool is_leaving_ = false;
    bool has_stopped_ = false;
};

struct Core {
    Core(EngineConfig engine_config,
         const Metadata& self_metadata,
         std::uint64_t generation,
         MetadataPool& metadata_pool,
         std::uint64_t seed,
         Instant start);

    const EngineConfig config;
    const Timing& timing;
    // This member's version of memberd. Its record lacks that while its metadata is full.
    const std::string version;
    const Row self = 0;
    Instant now;        // the time of the current input; only the engine's entry points write it
    Timeouts timeouts;  // a copy of the failure detector's timeouts; only Detection writes it
    Lifecycle life;
    OwnStanding standing;
    Random random;
    MetadataPool& pool;
    MemberTable table;
    Holds holds;
    UpdateQueue queue;
    Neighbours neighbours;
    TimerQueue timers;
    OpenPings open_pings;
    FlightRecorder recorder;
    EngineCounters counters;
    Outbox outbox;
    LocalView view;
    // When each member announced its restart. An entry counts only while that member's metadata has
    // `restarting` set.
    std::map<Row, Instant> restart_times;

    [[nodiscard]] std::string_view name_of(Row row) const { return table.metadata(row).name(); }

    [[nodiscard]] const Endpoint& endpoint_of(Row row) const {
        return table.metadata(row).endpoint;
    }

    // Call this when a record has got new metadata. If that announces a restart, this remembers
    // `at` as the time of the announcement.
    void note_restart_time(Row row, Instant at) {
        if (table.metadata(row).restarting) {
            restart_times[row] = at;
        }
    }

    // When the member announced its restart. Requires that its metadata is `restarting`.
    [[nodiscard]] Instant restart_time(Row row) const {
        const auto found = restart_times.find(row);
        return found == restart_times.end() ? now : found->second;
    }

    // The latest claim about a member, ready to send. The update of a live member has its
    // metadata (address, tags and so on). `with_metadata` adds it for a dead or left member too,
    // for a receiver that may not know that member. An unconfirmed record never has it, so that it
    // can neither add nor revive a member at any receiver.
    [[nodiscard]] Update update_of(Row row, bool with_metadata) const;
    // Writes the age of a death, leave or announced restart into the update, and the names of those
    // accusers that are in the member table.
    void add_history(Update& update, Instant since, std::span<const std::uint64_t> accusers) const;

    void note_evidence(
        EvidenceKind kind, Row subject, Row other = kNoRow, Duration age = {}, double phi = 0.0);

    // Picks up to `count` different peers of the observer rings at random, except `excluded`.
    void pick_live(std::size_t count, std::span<const Row> excluded, std::vector<Row>& picked);
};

}  // namespace memberd
