#include "membership/servers/consul/consul_address.hpp"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "gossip/wire/endpoint.hpp"
#include "membership/os/own_addresses.hpp"
#include "membership/os/resolver.hpp"
#include "membership/servers/consul/consul_checks.hpp"

namespace memberd::consul {

Status settle_address(Document& registration, const std::string& node_address) {
    const bool is_external = registration.contains("Node");
    const std::string written = registration.value("Written", text_at(registration, "Address"));
    const std::string name = written.empty() ? node_address : written;
    if (name.empty()) {
        return Status();
    }
    const Addresses found = resolve_by_system({name, 1});
    if (!found || found->empty()) {
        return Error{ErrorCode::BadInput,
                     fmt::format("the Address \"{}\" of a service has no IP address", name)};
    }
    // Keep the current address if the name still has it: resolvers vary the order.
    const auto known = std::ranges::find_if(
        *found, [&](const Endpoint& one) { return registration["Address"] == ip_text(one); });
    const Endpoint& address = known == found->end() ? found->front() : *known;
    const bool is_here = address.is_loopback() || is_own_address(address);
    registration["Written"] = written;
    registration["Address"] = is_here && !is_external ? "" : ip_text(address);
    // Clients of Consul get the name back, and resolve it themselves.
    if (name != ip_text(address) && (is_external || !is_here)) {
        registration["More"]["Address"] = name;
    } else if (registration.contains("More")) {
        registration["More"].erase("Address");
    }
    return Status();
}

}  // namespace memberd::consul
