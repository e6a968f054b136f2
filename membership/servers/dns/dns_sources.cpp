#include "membership/servers/dns/dns_sources.hpp"

#include <algorithm>
#include <chrono>

namespace memberd {

std::optional<DnsSource> DnsSources::find(Instant now,
                                          const Endpoint& client,
                                          const Endpoint& instance) {
    if (now >= expires_at_) {
        own_ = network_.addresses();
        routes_.clear();
        expires_at_ = now + std::chrono::seconds(1);
    }
    if (!is_among(client, own_)) {
        return with_network(client);
    }
    const auto [route, is_new] = routes_.try_emplace(instance);
    if (const auto address = is_new ? network_.route(instance) : std::nullopt) {
        route->second = with_network(*address);
    }
    return route->second;
}

DnsSource DnsSources::with_network(const Endpoint& address) const {
    DnsSource source{address};
    OwnAddress other{address};
    for (const OwnAddress& own : own_) {
        other.interface = own.interface;
        other.network_bits = own.network_bits;
        if (own.shares_network(other)) {
            source.network_bits = std::max(source.network_bits, own.network_bits);
        }
    }
    return source;
}

}  // namespace memberd
