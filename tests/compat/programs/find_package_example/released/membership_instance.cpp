#include <membership/instance.hpp>

bool membership_instance() {
    const memberd::Instance nobody;
    return !nobody && nobody.address().empty() && nobody.port() == 0 && !memberd::Picked();
}
