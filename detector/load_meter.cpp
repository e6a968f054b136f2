#include "detector/load_meter.hpp"

#include <algorithm>
#include <functional>
#include <utility>

namespace memberd {

// A member that has just started can't tell a slow network from a silent peer. So it counts each
// missing response time as a slow one.
LoadMeter::LoadMeter(const LoadTiming& timing, Instant now) : timing_(timing), updated_at_(now) {
    response_times_.fill(timing.unknown_response_time);
    load_.response_time = timing.unknown_response_time;
}

void LoadMeter::add_response_time(Duration time) {
    std::rotate(response_times_.begin(), response_times_.begin() + 1, response_times_.end());
    response_times_.back() = time;
    auto sorted = response_times_;
    std::nth_element(sorted.begin(), sorted.begin() + kResponseTimesKept / 2, sorted.end());
    load_.response_time = sorted[kResponseTimesKept / 2];
}

void LoadMeter::add_ack(Instant now, MemberId peer, Duration delay) {
    std::erase_if(acks_.samples, [peer](const Sample& one) { return one.peer == peer; });
    acks_.samples.insert(acks_.samples.begin(), {peer, now, delay});
    update(now);
}

void LoadMeter::add_timer(Instant now, Duration lateness) {
    const auto is_same = [&](const Sample& one) { return one.at - one.delay == now - lateness; };
    std::erase_if(timers_.samples, is_same);
    timers_.samples.insert(timers_.samples.begin(), {kNoMember, now, lateness});
    update(now);
}

void LoadMeter::update(Instant now) {
    const Duration elapsed = now - std::exchange(updated_at_, now);
    load_.ack_delay = acks_.update(now, elapsed, timing_);
    load_.timer_delay = timers_.update(now, elapsed, timing_);
}

Duration LoadMeter::TypicalDelay::update(Instant now, Duration elapsed, const LoadTiming& timing) {
    std::array<Duration, 8> delays{};
    while (samples.size() > delays.size() ||
           (!samples.empty() && samples.back().at <= now - timing.sample_kept)) {
        samples.pop_back();
    }
    std::ranges::transform(samples, delays.begin(), [](const Sample& one) { return one.delay; });
    std::ranges::sort(delays, std::greater<>());
    // The average weighs each value by how long it lasted. So the late acks that arrive together
    // when a short partition heals are soon forgotten.
    const double weight = seconds(elapsed) / seconds(elapsed + timing.averaged_over);
    average_ += from_seconds(weight * seconds(std::min(latest_, timing.delay_max) - average_));
    latest_ = delays[samples.size() == 2 ? 1 : 2];
    return std::max(latest_, average_);
}

}  // namespace memberd
