#include <membership/moves.hpp>

bool membership_moves() {
    const memberd::Move whole_circle;
    return whole_circle.contains("user:4711") && !whole_circle.is_mine && !whole_circle.from;
}
