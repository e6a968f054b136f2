#include <detector/base/check.hpp>

bool detector_base_check() {
    MEMBERD_CHECK(1 + 1 == 2, "no sum");
    return true;
}
