// Finds the address from which a DNS client would connect to an instance, and the size of that
// address's network. The client's C library sorts the answer by both.
//
// Listing this machine's addresses, and looking up a route, each cost more than all the rest of a
// query. So their results serve for one second, which is also the TTL of the answers.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "detector/base/time.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/os/own_addresses.hpp"
#include "membership/servers/dns/dns_zone.hpp"

namespace memberd {

class DnsSources {
  public:
    // How to ask the kernel. Tests replace it.
    struct Network {
        std::function<std::vector<OwnAddress>()> addresses = own_addresses;
        std::function<std::optional<Endpoint>(const Endpoint&)> route = address_towards;
    };

    explicit DnsSources(Network network) : network_(std::move(network)) {}

    // Returns nothing if the client is on this machine, and has no route to the instance.
    std::optional<DnsSource> find(Instant now, const Endpoint& client, const Endpoint& instance);

  private:
    [[nodiscard]] DnsSource with_network(const Endpoint& address) const;

    Network network_;
    Instant expires_at_ = Instant::min();  // of the following
    std::vector<OwnAddress> own_;
    std::map<Endpoint, std::optional<DnsSource>>
        routes_;  // by instance, for clients on this machine
};

}  // namespace memberd
