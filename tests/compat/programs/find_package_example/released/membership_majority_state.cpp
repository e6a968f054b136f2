#include <membership/majority_state.hpp>

bool membership_majority_state() {
    return memberd::parse_majority("minority") == memberd::Majority::Minority;
}
