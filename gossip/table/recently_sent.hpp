// Remembers the corrections (newer records, in answer to stale ones) that this member has sent, so
// that it doesn't repeat them at once. A peer that resumes after a pause sends many stale messages,
// and needs only one correction.
//
// The table has a fixed size. A new entry may replace another one, whose message may then be
// repeated. `now` must never decrease.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "detector/base/time.hpp"

namespace memberd {

class RecentlySent {
  public:
    static constexpr std::size_t kSize = 64;

    // True if the message was sent less than `pause` ago. Otherwise this records it as sent now.
    // `key` must be a good hash of the message and its receiver.
    bool detect_repeat(std::uint64_t key, Instant now, Duration pause) {
        Entry& entry = entries_[key % kSize];
        if (entry.key == key && entry.at != kNever && now - entry.at < pause) {
            return true;
        }
        entry = {key, now};
        return false;
    }

  private:
    struct Entry {
        std::uint64_t key = 0;
        Instant at = kNever;  // kNever: the entry is free
    };

    std::array<Entry, kSize> entries_{};
};

}  // namespace memberd
