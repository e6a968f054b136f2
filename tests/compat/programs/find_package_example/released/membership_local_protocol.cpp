#include <membership/local_protocol.hpp>

bool membership_local_protocol() {
    const auto bytes =
        memberd::local::encode(memberd::local::Request{7, "info", memberd::Document::object()});
    std::uint64_t id = 0;
    return memberd::local::decode_request(bytes, id) && id == 7 &&
           memberd::local::control_path("/run") == "/run/control.sock";
}
