#include <membership/ring_weight.hpp>

bool old_ring_weight() {
    return memberd::parse_weight("0.5") == 500U && memberd::weight_text(2000) == "2";
}
