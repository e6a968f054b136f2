#include <membership/base/abi.hpp>

MEMBERD_ABI static bool has_abi_tag() {
    return true;
}

bool membership_base_abi() {
    return has_abi_tag();
}
