#include <gossip/members/ring_digest.hpp>

bool gossip_members_ring_digest() {
    return memberd::RingDigest().value() != 0 && memberd::kRingVersion == 1;
}
