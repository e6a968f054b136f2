// The part of Detection that tells users what the detector has measured of a member.
#include <optional>

#include "detector/phi.hpp"
#include "gossip/detection/detection.hpp"

namespace memberd {

double Detection::phi_of(Instant now, Row member) const {
    const ProbedPeer* peer = detector_.peers().find(member);
    const Duration silence = detector_.silence(now, member);
    return silence == Duration::zero() ? 0.0 : phi(silence, peer->round_trips);
}

std::optional<Observation> Detection::observation(Instant now, Row member) const {
    const ProbedPeer* peer = detector_.peers().find(member);
    if (peer == nullptr) {
        return std::nullopt;
    }
    Observation seen;
    seen.phi = phi_of(now, member);
    seen.answers = peer->round_trips.count();
    if (seen.answers > 0) {
        seen.round_trip = peer->round_trips.smoothed();
    }
    return seen;
}

}  // namespace memberd
