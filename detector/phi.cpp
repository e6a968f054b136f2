#include "detector/phi.hpp"

#include <algorithm>
#include <numbers>

#include "detector/base/check.hpp"

namespace memberd {

double phi(double elapsed_seconds, double mean_seconds, double sd_seconds) {
    MEMBERD_CHECK(sd_seconds > 0, "a history without deviation says nothing about surprise");
    const double beyond = elapsed_seconds - mean_seconds + sd_seconds;
    return std::max(0.0, beyond / (sd_seconds * std::numbers::ln10));
}

double phi(Duration elapsed, const RoundTrips& history) {
    return phi(seconds(elapsed), seconds(history.mean()), seconds(history.sd()));
}

Duration silence_for_phi(double threshold, Duration mean, Duration sd) {
    MEMBERD_CHECK(threshold >= 0, "phi is never negative");
    const double silence = seconds(mean) + seconds(sd) * (threshold * std::numbers::ln10 - 1);
    // The conversion rounds down. Add 1 ns, so that phi has reached the threshold at the result.
    return std::max(Duration::zero(), from_seconds(silence) + Duration(1));
}

Duration silence_for_phi(double threshold, const RoundTrips& history) {
    return silence_for_phi(threshold, history.mean(), history.sd());
}

double bounded_phi(Duration elapsed, Duration mean, Duration required, double threshold) {
    // The required silence has a cap, so the mean needs one too, or no deviation would be left.
    const double bounded_mean = seconds(std::min(mean, required / 2));
    const double sd = (seconds(required) - bounded_mean) / (threshold * std::numbers::ln10 - 1);
    return phi(seconds(elapsed), bounded_mean, sd);
}

Duration required_silence(Duration p,
                          Duration cap,
                          double phi_threshold,
                          const RoundTrips& history) {
    return std::clamp(silence_for_phi(phi_threshold, history), p, cap);
}

}  // namespace memberd
