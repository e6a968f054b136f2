// Estimates the error of this machine's wall clock from the clocks that peers report in their acks.
// The agent warns the operator of it, and corrects times that several machines must agree on.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "detector/base/time.hpp"
#include "gossip/table/member_table.hpp"

namespace memberd {

class Clocks {
  public:
    // Sets the offset from the engine's time to Unix time. Zero: it is unknown.
    void set_offset(Duration offset) { offset_ = offset; }

    // What this machine's wall clock shows, in milliseconds since 1970. 0: unknown.
    [[nodiscard]] std::uint64_t wall_ms(Instant now) const {
        const auto ms =
            std::chrono::floor<std::chrono::milliseconds>(now.time_since_epoch() + offset_);
        return offset_ == Duration::zero() || ms.count() < 0
                   ? 0
                   : static_cast<std::uint64_t>(ms.count());
    }

    void on_ack(Instant now, Row member, std::uint64_t clock_ms, Duration round_trip) {
        if (clock_ms != 0 && clock_ms < kClockMax && wall_ms(now) != 0 &&
            round_trip < kRoundTripMax) {
            const auto ahead = static_cast<std::int64_t>(clock_ms - wall_ms(now));
            note(now, member, std::chrono::milliseconds(ahead) + round_trip / 2);
        }
    }

    // `ahead` is how far the member's clock is ahead of this machine's; negative if it is behind.
    void note(Instant now, Row member, Duration ahead) {
        std::erase_if(heard_, [&](const Heard& heard) {
            return heard.member == member || now - heard.at > kHeardFor;
        });
        heard_.push_back({member, ahead, now});
    }

    // How far this machine's clock is behind the median of all recent clocks, its own included.
    // Zero if fewer than two peers have reported: with two clocks, either may be the wrong one.
    [[nodiscard]] Duration behind(Instant now) const {
        std::vector<Duration> all{Duration::zero()};  // this machine's own clock
        for (const Heard& heard : heard_) {
            if (now - heard.at <= kHeardFor) {
                all.push_back(heard.ahead);
            }
        }
        if (all.size() < 3) {
            return Duration::zero();
        }
        std::ranges::sort(all);
        // An even number of clocks has two medians. The one nearer to this machine's clock counts.
        const Duration low = all[(all.size() - 1) / 2];
        const Duration high = all[all.size() / 2];
        return std::chrono::abs(low) < std::chrono::abs(high) ? low : high;
    }

  private:
    static constexpr Duration kHeardFor = std::chrono::minutes(1);
    // An ack with a longer round trip gives too imprecise a reading of the peer's clock.
    static constexpr Duration kRoundTripMax = std::chrono::seconds(1);
    static constexpr std::uint64_t kClockMax = std::uint64_t{1} << 43U;  // in the year 2248

    struct Heard {
        Row member = kNoRow;
        Duration ahead{};
        Instant at;
    };

    Duration offset_{};
    std::vector<Heard> heard_;  // the latest reading of each peer's clock
};

}  // namespace memberd
