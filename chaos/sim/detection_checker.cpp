#include "chaos/sim/detection_checker.hpp"

#include <algorithm>
#include <cmath>

namespace memberd::sim {

Duration for_fan_out(Duration bound, const Timing& timing) {
    const double hops =
        std::log(timing_of(TimingProfile::Lan).ring_count) / std::log(timing.ring_count);
    return hops > 1.0 ? from_seconds(seconds(bound) * hops) : bound;
}

DetectionChecker::DetectionChecker(const Timing& timing)
    : bound_(for_fan_out(std::max<Duration>(std::chrono::seconds(30), 10 * timing.silence_min),
                         timing)) {}

void DetectionChecker::poll(Instant now,
                            const std::vector<Situation>& all,
                            const ShowsLive& shows_live,
                            Violations& violations) {
    processes_.resize(all.size());
    for (ProcessId id = 0; id < all.size(); ++id) {
        History& history = processes_[id];
        history.silent_since = all[id].is_silent ? std::min(history.silent_since, now) : kNever;
        history.detects_since = all[id].can_detect ? std::min(history.detects_since, now) : kNever;
        if (!all[id].is_silent) {
            history.shown_since.clear();
            history.next_look = Instant::min();
        }
    }
    for (ProcessId member = 0; member < all.size(); ++member) {
        History& silent = processes_[member];
        if (!all[member].is_silent || now < silent.next_look) {
            continue;
        }
        silent.next_look = now + bound_ / 6;  // if no process shows it as live any more
        silent.shown_since.resize(all.size(), kNever);
        for (ProcessId observer = 0; observer < all.size(); ++observer) {
            Instant& shown = silent.shown_since[observer];
            shown =
                observer != member && shows_live(observer, member) ? std::min(shown, now) : kNever;
            silent.next_look = shown == kNever ? silent.next_look : now;
            if (std::max(shown, processes_[observer].detects_since) <= now - bound_) {
                violations.add(
                    now, "I17",
                    fmt::format("{} still shows {} as live, which is silent since {:.1f} s",
                                name_of(observer), name_of(member),
                                seconds(now - silent.silent_since)));
            }
        }
    }
}

}  // namespace memberd::sim
