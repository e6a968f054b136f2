#include <membership/published.hpp>

bool membership_published() {
    memberd::Published<int> number(std::make_unique<int>(1));
    number.publish(std::make_unique<int>(2));
    return number.read([](int present) { return present; }) == 2;
}
