#include <membership/base/borrowed.hpp>

static const int& borrowed_from(const int& owner MEMBERD_BORROWED) {
    return owner;
}

bool membership_base_borrowed() {
    const int owner = 7;
    return &borrowed_from(owner) == &owner;
}
