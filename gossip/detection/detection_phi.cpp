// The part of Detection that tells users what the detector has measured of a member.
#include <optional>

#include "gossip/detection/detection.hpp"

namespace memberd {

double Detection::phi_of(Instant now, Row member) const {
    const ProbedPeer* peer = detector_.peers().find(member);
    if (peer == nullptr) {
        return 0.0;
    }
    // A member doesn't repeat a lost ping to a peer that it neither observes nor suspects. That
    // silence decides nothing, and would give a healthy peer an ever higher phi.
    const ProbedPeers& peers = detector_.peers();
    const bool is_unknown =
        !peer->is_subject() && !peer->suspicion && peers.silence(now, *peer) > peers.timeout(*peer);
    return is_unknown ? kUnknownPhi : peers.phi_of(now, *peer);
}

std::optional<Observation> Detection::observation(Instant now, Row member) const {
    const ProbedPeer* peer = detector_.peers().find(member);
    if (peer == nullptr) {
        return std::nullopt;
    }
    Observation seen;
    seen.phi = phi_of(now, member);
    seen.required = required_of(now, member);
    seen.answers = peer->latency.round_trips.count();
    if (seen.answers > 0) {
        seen.round_trip = peer->latency.round_trips.smoothed();
    }
    return seen;
}

// Records for `memberctl why` how much longer a death takes under load than without it.
void Detection::note_stretch(Row subject, Duration silence) {
    if (is_notably_stretched(core_.timing, core_.timeouts) &&
        !detector_.is_refusing(core_.now, subject)) {
        core_.note_evidence(EvidenceKind::TimeoutsStretched, subject, kNoRow,
                            silence - core_.timing.silence_min);
    }
}

}  // namespace memberd
