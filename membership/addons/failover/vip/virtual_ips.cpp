#include "membership/addons/failover/vip/virtual_ips.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "membership/addons/status/declarations.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::failover {

Result<VirtualIps> VirtualIps::open(const std::vector<std::string>& texts,
                                    std::string service,
                                    FindFile find_file) {
    VirtualIps result;
    result.service_ = std::move(service);
    result.find_file_ = std::move(find_file);
    for (const std::string& text : texts) {
        Result<FloatingAddress> address = FloatingAddress::open(text);
        if (!address) {
            return address.error();
        }
        if (std::ranges::any_of(result.addresses_, [&address](const auto& other) {
                return address->is_same(other);
            })) {
            return Error{ErrorCode::BadInput, "--vip names " + address->address() + " twice"};
        }
        result.addresses_.push_back(*std::move(address));
    }
    return result;
}

// Closing an address's socket is slow, so all are dropped before the first is closed.
bool VirtualIps::drop_of_other(const std::vector<std::string>& texts) {
    bool are_gone = true;
    std::vector<FloatingAddress> opened;
    for (auto text = texts.rbegin(); text != texts.rend(); ++text) {
        if (Result<FloatingAddress> address = FloatingAddress::open(*text)) {
            address->drop_of_other();
            are_gone = are_gone && !address->is_present();
            opened.push_back(*std::move(address));
        } else {
            are_gone = false;
        }
    }
    return are_gone;
}

Error VirtualIps::Rival::error() const {
    return {ErrorCode::BadInput,
            fmt::format("the service {} holds {} on {}", service, address, member)};
}

std::vector<VirtualIps::Rival> VirtualIps::rivals() const {
    if (addresses_.empty()) {
        return {};
    }
    const Result<std::string> path = find_file_();
    const Document list = parse_json(path ? text_of_file(*path) : "");
    const auto is_text = [](const Document& each) { return each.is_string(); };
    std::vector<Rival> result;
    for (std::size_t i = 0; list.is_array() && i < list.size(); ++i) {
        const Document& held = list[i];
        if (!held.is_array() || held.size() < 3 || !std::ranges::all_of(held, is_text)) {
            continue;
        }
        const Rival rival{held[0].get<std::string>(), held[1].get<std::string>(),
                          held[2].get<std::string>()};
        if (rival.service != service_ && std::ranges::any_of(addresses_, [&rival](const auto& own) {
                return own.id() == rival.address;
            })) {
            result.push_back(rival);
        }
    }
    return result;
}

nlohmann::json VirtualIps::report() const {
    nlohmann::json result;
    for (const FloatingAddress& address : addresses_) {
        result["candidate"] = true;
        if (is_held_) {
            result["held"].push_back(nlohmann::json::array({address.id(), service_}));
        }
        if (!address.other_machine().empty()) {
            result["findings"].push_back(nlohmann::json::array(
                {finding::kDuplicateVip, address.id(), address.other_machine()}));
        }
    }
    for (const Rival& rival : rivals()) {
        const std::string detail = fmt::format("{} can't have it while {} holds it on {}", service_,
                                               rival.service, rival.member);
        result["findings"].push_back(
            nlohmann::json::array({finding::kSharedVip, rival.address, detail}));
    }
    return result;
}

Status VirtualIps::check() const {
    for (const FloatingAddress& address : addresses_) {
        if (Status good = address.check(); !good) {
            return good;
        }
    }
    const std::vector<Rival> all = rivals();
    return all.empty() ? Status() : Status(all.front().error());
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
    // Two services may claim one virtual IP before either hears of the other. The one whose name
    // sorts first keeps it.
    for (const Rival& rival : rivals()) {
        if (!is_held_ || rival.service < service_) {
            drop();
            return rival.error();
        }
    }
    is_held_ = true;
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
bool VirtualIps::drop() {
    const bool was_held = std::exchange(is_held_, false);
    for (auto address = addresses_.rbegin(); address != addresses_.rend(); ++address) {
        address->drop();
    }
    return !was_held || std::ranges::none_of(
                            addresses_, [](const auto& address) { return address.is_present(); });
}

}  // namespace memberd::failover
