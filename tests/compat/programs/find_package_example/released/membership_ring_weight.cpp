#include <membership/ring/weight.hpp>

bool membership_ring_weight() {
    return memberd::ring_vnode_count(1000) == 160;
}
