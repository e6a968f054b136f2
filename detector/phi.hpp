// phi: how surprising a silence is, given how the peer has answered so far.
//
//     phi(elapsed) = -log10 P(a response time > elapsed)
//
// The scale is that of Hayashibara, Defago, Yared and Katayama 2004, "The phi accrual failure
// detector", section IV: suspecting at phi = x is wrong with probability 10^-x if the model is
// right. Two deviations from that paper:
// * The samples are response times of our own pings, not gaps between heartbeats: only a round trip
//   proves that the peer can both receive and send.
// * The model is not the normal distribution but the shifted exponential with the same mean m and
//   standard deviation s: P(X > x) = exp(-(x - (m - s)) / s) above m - s, and 1 below. Answers are
//   quick but for a pause now and then, which makes their tail much heavier than the normal's; at
//   3 s with m = 9 ms and s = 0.18 s (one answer in 500 takes 4 s) the normal says phi = 62, this
//   says 7.7. An exponential tail is the slowest decay that a density without a second hump
//   (log-concave) can have, so this model waits too long rather than too briefly.
// The logarithm of the tail is linear in x, so nothing underflows at any distance, and the time at
// which phi reaches a threshold is known in closed form: the engine needs it as a deadline.
//
// Pure functions, O(1), thread-safe.
#pragma once

#include "detector/base/time.hpp"
#include "detector/round_trip.hpp"

namespace memberd {

// Returns 0 until `elapsed_seconds` reaches the mean minus the standard deviation, and grows
// linearly from there. Requires sd_seconds > 0.
double phi(double elapsed_seconds, double mean_seconds, double sd_seconds);

double phi(Duration elapsed, const RoundTrips& history);

// The shortest silence at which phi is at least `threshold` (to a nanosecond):
// m + s (threshold ln 10 - 1). For threshold = 8 it is m + 17.42 s. Requires threshold >= 0.
Duration silence_for_phi(double threshold, Duration mean, Duration sd);

Duration silence_for_phi(double threshold, const RoundTrips& history);

// The phi that decides, and that users see. A bound of the required silence is a bound of the
// model's deviation, like Akka's min-std-deviation: this uses the deviation at which phi reaches
// `threshold` after just `required`. Requires required > 0 and threshold >= 1.
double bounded_phi(Duration elapsed, Duration mean, Duration required, double threshold);

// The silence that a death needs: long enough for phi to reach the threshold, within [p, cap]. The
// cap ensures that even a peer with very erratic response times is declared dead in the end.
Duration required_silence(Duration p,
                          Duration cap,
                          double phi_threshold,
                          const RoundTrips& history);

}  // namespace memberd
