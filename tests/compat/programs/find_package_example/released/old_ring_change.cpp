#include <membership/ring_change.hpp>

bool old_ring_change() {
    const memberd::RingMember members[] = {{"ash", "10.0.0.1:7747"},
                                           {"birch", "10.0.0.2:7747", 2000, "eu-1"}};
    const auto ring = memberd::Ring::build(members);
    return plan_change(ring, ring.without("ash")).moved_share > 0 &&
           !moved_ranges(ring, ring.without("ash")).empty();
}
