#include <array>
#include <membership/msgpack_scan.hpp>

bool membership_msgpack_scan() {
    const std::array<std::uint8_t, 1> nil{0xc0};
    return memberd::local::is_acceptable(nil);
}
