// Measures the load that slows this member and its peers down: how late acks arrive, and how late
// this member's own timers fire. Packet loss, jitter and a lack of CPU time all look like that.
// timeouts_under() turns the result into timeouts (PROTOCOL.md, "Load").
//
// With fixed timeouts, late acks cause suspicions, whose handshakes delay more acks, until healthy
// members declare each other dead. A silent peer sends no ack to measure, so it is no load.
//
// Not thread-safe. `now` must never fall. Every call is O(1).
#pragma once

#include <array>
#include <cstddef>
#include <vector>

#include "detector/accusations.hpp"
#include "detector/base/time.hpp"
#include "detector/timing.hpp"

namespace memberd {

class LoadMeter {
  public:
    static constexpr std::size_t kResponseTimesKept = 9;

    // `timing` must outlive this.
    LoadMeter(const LoadTiming& timing, Instant now);

    // A peer has taken `time` to answer a ping or ping-req.
    void add_response_time(Duration time);
    // An ack took `delay` longer than the peer's fastest. Only each peer's latest ack counts,
    // because a single peer that resumes after a pause sends many late ones.
    void add_ack(Instant now, MemberId peer, Duration delay);
    // Call this for each timer, also if it is on time. A later call for the same timer replaces it.
    void add_timer(Instant now, Duration lateness);

    [[nodiscard]] const Load& load() const { return load_; }

  private:
    struct Sample {
        MemberId peer = kNoMember;
        Instant at;
        Duration delay{};
    };

    // The third longest of the last eight delays, so that one or two slow peers don't count as
    // load. With only two samples, as in a cluster of three, it is the shorter one; with fewer,
    // zero.
    class TypicalDelay {
      public:
        // Returns that delay, or its recent average if that is longer: at a steady rate of loss,
        // the last eight are often short by chance.
        Duration update(Instant now, Duration elapsed, const LoadTiming& timing);

        std::vector<Sample> samples;  // the newest first

      private:
        Duration latest_{};   // the third longest delay at the last update
        Duration average_{};  // the moving average of `latest_` over time
    };

    void update(Instant now);

    const LoadTiming& timing_;
    std::array<Duration, kResponseTimesKept> response_times_{};  // the oldest first
    TypicalDelay acks_;
    TypicalDelay timers_;
    Instant updated_at_;
    Load load_;
};

}  // namespace memberd
