// The hash ranges whose replica set has changed, and what this process still has to do for each.
// No request may use a key in them.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "membership/client/handoff/ring_epoch.hpp"
#include "membership/keys.hpp"

namespace memberd::handoff {

struct MovingRange : Keys::Range {
    bool is_outgoing = false;   // This process is no longer in the replica set.
    bool has = false;           // It has the latest values.
    bool is_flushed = false;    // `give` has returned, and `take` hasn't been called since.
    bool is_fetched = false;    // The values come from a `take` of this handoff.
    bool must_refetch = false;  // That `take` may have missed keys.
    std::uint32_t source = 0;   // the session id of its only source; 0 if it asked all peers
    bool is_pinned = false;     // It stays out of this round.
};

class MovingKeys {
  public:
    // Marks every key as stale: the process may still have any key's value, and must use none.
    void mark_all_stale();

    // Adds the ranges that the ring change moves for this instance, and drops those that no longer
    // concern it.
    void on_ring_changed(const RingEpoch& before,
                         const RingEpoch& after,
                         const std::string& name,
                         std::uint32_t session);

    // Splits ranges, so that each lies wholly inside `range` or wholly outside.
    void split_at(Keys::Range range);

    // Nullptr if the key isn't moving.
    [[nodiscard]] const MovingRange* find(std::uint64_t key_hash) const;

    std::vector<MovingRange> ranges;  // sorted, and disjoint
};

}  // namespace memberd::handoff
