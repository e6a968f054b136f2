// Sends the queued updates to this member's neighbours on the observer rings, in rounds. Each
// receiver forwards what is new to it, so an update reaches all members in a few hops (PROTOCOL.md,
// "Dissemination").
#pragma once

#include <array>
#include <cstddef>
#include <vector>

#include "gossip/core/core.hpp"
#include "gossip/detection/detection.hpp"

namespace memberd {

class Dissemination {
  public:
    Dissemination(Core& core, Detection& detection) : core_(core), detection_(detection) {
        rounds_.fill(Instant::min());
    }

    // Call this after every input.
    void schedule_round();
    void on_timer(const Timer& timer);

  private:
    // At most this many gossip rounds may follow each other without a pause. The first limit
    // applies if a death, refutation or leave is queued, and the second otherwise.
    static constexpr std::size_t kUrgentRoundsAtOnce = 5;
    static constexpr std::size_t kRoundsAtOnce = 3;

    void keep_random(std::size_t count, std::vector<Row>& members);
    [[nodiscard]] std::vector<Row> receivers();
    EncodedUpdates pop_updates(std::size_t budget);

    Core& core_;
    Detection& detection_;
    std::vector<std::uint8_t> buffer_;
    // When the next round is due; a timer for another time is stale.
    Instant next_round_at_ = kNever;
    // When the latest rounds began, newest first. They set the pause before the next round.
    std::array<Instant, kUrgentRoundsAtOnce> rounds_;
};

}  // namespace memberd
