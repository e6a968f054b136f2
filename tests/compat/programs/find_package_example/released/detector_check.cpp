#include <detector/check.hpp>

bool detector_check() {
    MEMBERD_CHECK(1 + 1 == 2, "no sum");
    return true;
}
