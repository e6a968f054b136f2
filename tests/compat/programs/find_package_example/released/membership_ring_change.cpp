#include <membership/ring/change.hpp>

bool membership_ring_change() {
    const memberd::MovedRange range{0, 9, "ash", "birch"};
    return range.contains(9) && !range.contains(10) && range.share() > 0;
}
