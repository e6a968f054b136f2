#include <gossip/ring_digest.hpp>

bool old_ring_digest() {
    memberd::RingDigest digest;
    digest.add(memberd::ring_digest_term("ash", "10.0.0.1:7747", memberd::kRingWeightMilliOne, ""));
    return digest.value() != memberd::RingDigest().value();
}
