#include "membership/addons/leases/rules/lease_name.hpp"

#include <algorithm>
#include <cstdint>

#include "detector/base/number.hpp"
#include "gossip/wire/messages.hpp"
#include "gossip/wire/msgpack.hpp"
#include "membership/member_info.hpp"
#include "membership/ring/ring.hpp"

namespace memberd::failover {
namespace {

constexpr std::size_t kNumberBytes = 17;  // with the space before it

}  // namespace

Result<std::string> lock_in_store(const std::string& name) {
    if (name.empty() || !wire::is_plain_text(name)) {
        return Error{ErrorCode::BadInput, name.empty()
                                              ? "the lock needs a name"
                                              : "the name of a lock is one line of UTF-8, without "
                                                "tabs and other control characters"};
    }
    const auto is_separator = [](char c) { return c == ' ' || c == '/'; };
    if (name.size() <= kServiceBytesMax && std::ranges::none_of(name, is_separator)) {
        return name;
    }
    std::string start = wire::plain_text(name, kServiceBytesMax - kNumberBytes);
    std::ranges::replace_if(start, is_separator, '_');
    return start + ' ' + hex16(ring_key_hash(name));
}

std::string service_before_port(const std::string& name) {
    const std::size_t colon = name.rfind(':');
    const auto in_store = lock_in_store(name);
    if (colon == std::string::npos || colon == 0 || !in_store || *in_store != name) {
        return "";
    }
    const auto port = parse_number<std::uint16_t>(name.substr(colon + 1));
    return port.value_or(0) != 0 ? name.substr(0, colon) : "";
}

}  // namespace memberd::failover
