#include "cli/failover/vip/virtual_ips.hpp"

#include <algorithm>
#include <utility>

namespace memberd::failover {

Result<VirtualIps> VirtualIps::open(const std::vector<std::string>& texts) {
    VirtualIps result;
    for (const std::string& text : texts) {
        Result<FloatingAddress> address = FloatingAddress::open(text);
        if (!address) {
            return address.error();
        }
        if (std::any_of(result.addresses_.begin(), result.addresses_.end(),
                        [&address](const auto& other) { return address->is_same(other); })) {
            return Error{ErrorCode::BadInput, "--vip names " + address->address() + " twice"};
        }
        result.addresses_.push_back(*std::move(address));
    }
    return result;
}

// Closing an address's socket is slow, so all are dropped before the first is closed.
void VirtualIps::drop_of_other(const std::vector<std::string>& texts) {
    std::vector<FloatingAddress> opened;
    for (auto text = texts.rbegin(); text != texts.rend(); ++text) {
        if (Result<FloatingAddress> address = FloatingAddress::open(*text)) {
            address->drop_of_other();
            opened.push_back(*std::move(address));
        }
    }
}

Status VirtualIps::check() const {
    for (const FloatingAddress& address : addresses_) {
        if (Status good = address.check(); !good) {
            return good;
        }
    }
    return {};
}

std::string VirtualIps::weakness() const {
    for (const FloatingAddress& address : addresses_) {
        if (std::string weakness = address.weakness(); !weakness.empty()) {
            return weakness;
        }
    }
    return "";
}

std::string VirtualIps::take_message() {
    for (FloatingAddress& address : addresses_) {
        if (std::string message = address.take_message(); !message.empty()) {
            return message;
        }
    }
    return "";
}

Status VirtualIps::hold(Instant now, Instant deadline) {
    Status result;
    for (FloatingAddress& address : addresses_) {
        const Status held = address.hold(now, deadline);
        result = result ? held : result;
    }
    return result;
}

void VirtualIps::end_idle_connections() const {
    for (const FloatingAddress& address : addresses_) {
        address.end_idle_connections();
    }
}

// In reverse: with the first IPv4 address of a network, the kernel removes the later ones, whose
// connections could then no longer be reset.
void VirtualIps::drop() {
    for (auto address = addresses_.rbegin(); address != addresses_.rend(); ++address) {
        address->drop();
    }
}

}  // namespace memberd::failover
