#include "cli/commands/setup_address.hpp"

#include <algorithm>
#include <iterator>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "membership/os/resolver.hpp"

namespace memberd::ctl {
namespace {

Endpoint with_port(Endpoint address, std::uint16_t port) {
    address.port = port;
    return address;
}

// The best address of each network.
std::vector<OwnAddress> networks_of(std::span<const OwnAddress> own) {
    std::vector<OwnAddress> networks;
    for (const OwnAddress& each : own) {
        const bool is_known = std::ranges::any_of(
            networks, [&](const OwnAddress& known) { return known.shares_network(each); });
        if (!is_known && can_be_reached(each.address)) {
            networks.push_back(each);
        }
    }
    return networks;
}

// IPv4 wins if the machine has both: IPv6 addresses appear by autoconfiguration, so they show no
// intent.
std::vector<OwnAddress> of_one_family(std::vector<OwnAddress> networks) {
    const bool has_v4 = std::ranges::any_of(
        networks, [](const OwnAddress& each) { return each.address.is_ipv4(); });
    std::erase_if(networks,
                  [has_v4](const OwnAddress& each) { return each.address.is_ipv4() != has_v4; });
    return networks;
}

Error several_networks(std::span<const OwnAddress> networks) {
    std::vector<std::string> hosts;
    std::ranges::transform(networks, std::back_inserter(hosts),
                           [](const OwnAddress& each) { return ip_text(each.address); });
    return Error{
        ErrorCode::BadInput,
        fmt::format(
            "this machine has several networks, and one may be the internet. "
            "Without encryption keys, any host there could join. So name the address of the "
            "cluster's network with --bind: {}",
            fmt::join(hosts, ", "))};
}

}  // namespace

bool is_private(const Endpoint& address) {
    const auto& ip = address.ip;
    if (!address.is_ipv4()) {
        return (ip[0] & 0xfe) == 0xfc;
    }
    return ip[12] == 10 || (ip[12] == 172 && (ip[13] & 0xf0) == 16) ||
           (ip[12] == 192 && ip[13] == 168) || (ip[12] == 100 && (ip[13] & 0xc0) == 64);
}

std::string silent_inviter_text(std::span<const Endpoint> addresses) {
    std::vector<std::string> texts;
    std::ranges::transform(addresses, std::back_inserter(texts),
                           [](const Endpoint& each) { return to_string(each); });
    std::string text = fmt::format(
        "the inviting member does not answer at {}: can this machine reach that port? The "
        "invitation is still good",
        fmt::join(texts, " or "));
    if (std::ranges::all_of(addresses, is_private)) {
        text +=
            ". If that member is behind address translation (NAT), give it an address that this "
            "machine can reach: `advertise` in its memberd.toml, or memberd --advertise. Then "
            "reload it, and make a new invitation";
    }
    return text;
}

Result<Endpoint> address_to_listen_at(std::span<const Endpoint> seeds,
                                      std::span<const OwnAddress> own,
                                      bool has_keys,
                                      std::uint16_t port) {
    if (!seeds.empty() && seeds.front().is_loopback()) {
        return with_port(seeds.front(), port);  // a trial on one machine
    }
    const std::vector<OwnAddress> networks = of_one_family(networks_of(own));
    const auto way = address_for(seeds, own);
    if (networks.empty() && !way) {
        return Error{ErrorCode::BadInput,
                     "this machine has no address that others can reach: name one with --bind"};
    }
    const OwnAddress& chosen = way ? *way : networks.front();
    const Endpoint all = *parse_ip(chosen.address.is_ipv4() ? "0.0.0.0" : "::", port);
    const bool is_closed =
        networks.size() == 1 ||
        std::ranges::all_of(networks, [](const auto& each) { return is_private(each.address); });
    if (has_keys) {
        return all;
    }
    if (!way && !is_closed) {
        return several_networks(networks);
    }
    // A DHCP address may change. So, where that is safe, the agent listens at all addresses.
    const bool is_one = way || networks.size() == 1;
    return is_one && (chosen.is_lasting || !is_closed) ? with_port(chosen.address, port) : all;
}

bool is_in_network_of(std::span<const Endpoint> seeds,
                      std::span<const OwnAddress> own,
                      const Endpoint& present) {
    const auto way = address_for(seeds, own);
    return is_among(present, own) && (!way || std::ranges::any_of(own, [&](const OwnAddress& each) {
               return each.address.ip == present.ip && each.shares_network(*way);
           }));
}

std::string with_default_port(const std::string& address) {
    if (parse_endpoint(address) ||
        (!address.empty() && address.front() == '[' && address.back() != ']')) {
        return address;
    }
    const auto colons = std::ranges::count(address, ':');
    if (colons > 1 && address.front() != '[') {
        return fmt::format("[{}]:{}", address, kDefaultPort);
    }
    return colons == 1 ? address : fmt::format("{}:{}", address, kDefaultPort);
}

std::vector<Endpoint> resolve_seeds(const std::vector<std::string>& seeds) {
    std::vector<Endpoint> addresses;
    for (const std::string& seed : seeds) {
        if (const Addresses found = resolve_by_system(split_host_port(seed).value_or(HostPort()))) {
            addresses.append_range(*found);
        }
    }
    return addresses;
}

bool is_own_seed(const std::string& seed, const Endpoint& bind) {
    const std::vector<OwnAddress> own = own_addresses();
    const auto is_own = [&](const Endpoint& address) {
        return address.port == bind.port &&
               (bind.is_wildcard() ? is_among(address, own) : address == bind);
    };
    const std::vector<Endpoint> addresses = resolve_seeds({seed});
    return !addresses.empty() && std::ranges::all_of(addresses, is_own);
}

}  // namespace memberd::ctl
