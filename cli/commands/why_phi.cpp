#include "cli/commands/why_phi.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "cli/commands/why_cause.hpp"
#include "cli/terminal/format.hpp"
#include "cli/terminal/text.hpp"
#include "detector/timing.hpp"

namespace memberd::ctl {
namespace {

// The time from the first unanswered ping to the first return; zero if either is unknown.
Duration observed_silence(std::span<const SourcedEvidence> evidence) {
    Instant began = kNever;
    for (const auto& [source, entry] : evidence) {
        if (entry.at == kUnknownTime) {
            continue;
        }
        if (entry.kind == EvidenceKind::PingUnanswered) {
            began =
                std::min(began, entry.at - std::min<Duration>(entry.age, std::chrono::hours(1)));
        } else if (entry.kind == EvidenceKind::Returned && began != kNever) {
            return entry.at - began;
        }
    }
    return Duration::zero();
}

// "observer elm has a lower threshold", for the observers whose threshold is below that of
// `timing`. Empty if there is none. Load only lengthens an observer's required silence, so it can
// hide a low threshold, but never feign one. Less than the base silence shows another profile.
std::string lower_observers_text(const Document& why, const Timing& timing) {
    constexpr double kRoundingMs = 5;
    const double base = 1000 * seconds(timing.silence_min);
    const double wanted = 1000 * seconds(at_threshold(timing, timing.silence_min));
    NameSet names;
    for (const Document& observer : array_at(why, "observers")) {
        const double steady = number_at(observer, "steady_silence_ms").value_or(0);
        if (steady > base - kRoundingMs && steady < wanted - kRoundingMs) {
            names.insert(printable(text_at(observer, "source")));
        }
    }
    return names.empty() ? ""
                         : fmt::format("{} {} {} a lower threshold",
                                       names.size() == 1 ? "observer" : "observers",
                                       names_text(names), names.size() == 1 ? "has" : "have");
}

// The longest silence that causes no death and empties no cache. A stalled process gets the longest
// silence, less a probe period to answer in, but the sole peer of a `pair` doesn't give it that.
Duration tolerated_silence(const Timing& timing, const Findings& found) {
    if (!found.is_machine_up || timing.pair_skips_wait) {
        return longest_tolerated_pause(timing);
    }
    Timing most_patient = timing;
    most_patient.phi_threshold = kPhiThresholdMax;
    return std::min(at_threshold(timing, timing.silence_max) - timing.period,
                    longest_tolerated_pause(most_patient));
}

}  // namespace

std::string lower_threshold_text(const Document& why, const Document& info) {
    const auto profile = parse_timing_profile(text_at(info, "profile"));
    const auto present = number_at(at(info, "phi"), "threshold");
    if (!profile || !present) {
        return "";
    }
    Timing timing = timing_of(*profile);
    timing.phi_threshold = std::clamp<double>(*present, kPhiThresholdDefault, kPhiThresholdMax);
    const std::string lower = lower_observers_text(why, timing);
    return lower.empty() ? ""
                         : fmt::format(
                               "Its {} than this agent's phi_threshold = {:g}, and the least "
                               "patient observer decides.",
                               lower, *present);
}

std::string more_time_text(const Document& why) {
    const Document& observers = array_at(why, "more_time");
    if (observers.empty()) {
        return "";
    }
    const auto seconds_at = [](const Document& observer, const char* key) {
        return number_at(observer, key).value_or(0) / 1000;
    };
    // The least patient observer decides.
    const Document& least =
        *std::ranges::min_element(observers, [&](const Document& a, const Document& b) {
            return seconds_at(a, "silence_ms") < seconds_at(b, "silence_ms");
        });
    const double silence = seconds_at(least, "silence_ms");
    const double pause = seconds_at(least, "pause_ms");
    const std::size_t others = array_at(why, "no_more_time").size();
    const std::string limit =
        others == 0 ? ""
                    : fmt::format(" But it gets none from {}, and the least patient one decides.",
                                  count_text(others, "other observer"));
    return fmt::format(
        "It gets more time from {}: {:.1f} s of silence before a death instead of {:.1f} s, "
        "because {}.{}",
        count_text(observers.size(), "observer"), silence, silence - seconds_at(least, "gained_ms"),
        pause > 0
            ? fmt::format("it came back from a silence of {:.1f} s within the last hour", pause)
            : "some of its recent answers were slow",
        limit);
}

std::string threshold_advice(std::span<const SourcedEvidence> evidence,
                             const Incident& incident,
                             const Document& why,
                             const Document& info) {
    const Findings found = findings_of(evidence, incident);
    const auto profile = parse_timing_profile(text_at(info, "profile"));
    const auto present = number_at(at(info, "phi"), "threshold");
    // Only the run that was silent can report its own pause or partition. No threshold helps
    // against refused connections.
    const bool has_paused = found.stood_still > Duration::zero();
    const bool was_cut_off = found.was_partitioned && cause_of(found) == Cause::NoAnswer;
    if (!profile || !present || !found.has_died || !(has_paused || was_cut_off)) {
        return "";
    }
    const Duration silence =
        has_paused
            ? found.stood_still
            : observed_silence(evidence.subspan(incident.first, incident.end - incident.first));
    // Either measurement can begin up to a probe period after the silence.
    Timing timing = timing_of(*profile);
    const Duration harmless = tolerated_silence(timing, found);
    while (timing.phi_threshold < kPhiThresholdMax &&
           tolerated_silence(timing, found) < silence + timing.period / 2) {
        ++timing.phi_threshold;
    }
    if (silence <= harmless || silence > tolerated_silence(timing, found) + timing.period / 4) {
        return "";
    }
    // If this agent's threshold suffices, lower_threshold_text() names the observers.
    const std::string state = timing.phi_threshold > *present
                                  ? lower_observers_text(why, timing)
                                  : fmt::format("this agent has {:g}", *present);
    return fmt::format("phi_threshold = {:g} on every member would have tolerated this silence{}",
                       timing.phi_threshold, state.empty() ? "" : "; " + state);
}

}  // namespace memberd::ctl
