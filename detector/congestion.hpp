// Tells a congested cluster from a failed peer: under congestion, several peers answer, but late.
//
// The cause may be packet loss or a lack of CPU time. More probes would make either worse, so the
// observer then sends fewer and waits longer (README.md, "Congestion").
#pragma once

#include <algorithm>
#include <cstddef>
#include <functional>
#include <utility>
#include <vector>

#include "detector/accusations.hpp"
#include "detector/time.hpp"

namespace memberd {

// The fastest recent round trip to one peer. It expires, because a route that has become longer
// would otherwise count as congestion for ever.
class BaseRoundTrip {
  public:
    // Returns how much longer than the base this round trip was.
    Duration add(Instant now, Duration round_trip) {
        if (round_trip <= base_ || now >= expires_at_) {
            base_ = round_trip;
            expires_at_ = now + kKept;
        }
        return round_trip - base_;
    }

  private:
    static constexpr Duration kKept = std::chrono::minutes(3);

    Duration base_{};
    Instant expires_at_ = Instant::min();
};

class Congestion {
  public:
    // An ack of the peer was `delay` late. Only the latest ack of each peer counts, because a
    // single peer that resumes after a pause sends many late acks.
    void add(Instant now, MemberId peer, Duration delay) {
        std::erase_if(samples_, [&](const Sample& one) {
            return one.peer == peer || now >= one.at + kSampleKept;
        });
        samples_.insert(samples_.begin(), {peer, now, std::min(delay, kDelayMax)});
        samples_.resize(std::min(samples_.size(), kSamplesKept));
        std::vector<Duration> delays;
        for (const Sample& one : samples_) {
            delays.push_back(one.delay);
        }
        of_acks_ = typical_delay(std::move(delays), of_acks_);
    }

    // A timer of this member has fired `delay` late. That shows a lack of CPU time even after a
    // mass failure, when too few peers answer to measure it.
    void add_timer(Duration delay) {
        timers_.insert(timers_.begin(), std::min(delay, kDelayMax));
        timers_.resize(kSamplesKept);
        of_timers_ = typical_delay(timers_, of_timers_);
    }

    // A backoff counts as the worst congestion.
    void set_backing_off(bool is_backing_off) { is_backing_off_ = is_backing_off; }

    [[nodiscard]] bool is_backing_off() const { return is_backing_off_; }

    [[nodiscard]] bool has_late_timers() const { return of_timers_ > Duration::zero(); }

    // The queueing delay Q. Zero without congestion.
    [[nodiscard]] Duration delay() const {
        return is_backing_off_ ? kDelayMax : std::max(of_acks_, of_timers_);
    }

  private:
    static constexpr std::size_t kSamplesKept = 8;
    static constexpr Duration kDelayMin = std::chrono::milliseconds(100);
    // Limits how much longer a death can take.
    static constexpr Duration kDelayMax = std::chrono::milliseconds(500);
    // The time for two pings to each of eight subjects.
    static constexpr Duration kSampleKept = std::chrono::seconds(16);

    struct Sample {
        MemberId peer = kNoMember;
        Instant at;
        Duration delay{};
    };

    // Congestion begins with three late samples, but two keep it up. At a steady rate of loss, it
    // would otherwise end by chance again and again.
    static Duration typical_delay(std::vector<Duration> delays, Duration before) {
        delays.resize(kSamplesKept);
        std::sort(delays.begin(), delays.end(), std::greater<>());
        const bool is_congested = delays[before > Duration::zero() ? 1 : 2] >= kDelayMin;
        return is_congested ? std::max(delays[2], kDelayMin) : Duration::zero();
    }

    std::vector<Sample> samples_;  // the newest first
    std::vector<Duration> timers_;
    Duration of_acks_{};
    Duration of_timers_{};
    bool is_backing_off_ = false;
};

}  // namespace memberd
