#include "chaos/sim/detection_checker.hpp"

#include <algorithm>
#include <cmath>

namespace memberd::sim {

Duration time_for_extra_hops(const Timing& timing, std::size_t n) {
    const auto hops = [n](const Timing& of) { return std::log(n + 1) / std::log(of.ring_count); };
    const double extra = std::max(hops(timing) - hops(timing_of(TimingProfile::Lan)), 0.0);
    return from_seconds(extra * 3 * seconds(timing.silence_min));
}

DetectionChecker::DetectionChecker(const Timing& timing) : timing_(timing) {}

void DetectionChecker::poll(Instant now,
                            const std::vector<Situation>& all,
                            const ShowsLive& shows_live,
                            Violations& violations) {
    const Duration bound = std::max<Duration>(std::chrono::seconds(30), 10 * timing_.silence_min) +
                           time_for_extra_hops(timing_, all.size());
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
        silent.next_look = now + bound / 6;  // if no process shows it as live any more
        silent.shown_since.resize(all.size(), kNever);
        for (ProcessId observer = 0; observer < all.size(); ++observer) {
            Instant& shown = silent.shown_since[observer];
            shown =
                observer != member && shows_live(observer, member) ? std::min(shown, now) : kNever;
            silent.next_look = shown == kNever ? silent.next_look : now;
            if (std::max(shown, processes_[observer].detects_since) <= now - bound) {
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
