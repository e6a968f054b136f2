// Chooses where an agent listens if the operator has named no address.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "detector/base/result.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/config/seed_spelling.hpp"
#include "membership/os/own_addresses.hpp"

namespace memberd::ctl {

// HOST:PORT for an address whose port may be missing.
std::string with_default_port(const std::string& address);

// With encryption keys, the agent listens at all addresses. Without keys, any machine that reaches
// the agent may join. So on a machine with several networks, one of them public, the agent listens
// only in the network of `seeds`; without seeds, setup asks the operator for an address.
Result<Endpoint> address_to_listen_at(std::span<const Endpoint> seeds,
                                      std::span<const OwnAddress> own,
                                      bool has_keys,
                                      std::uint16_t port);

// False if `present` is no address of this machine, or if `seeds` are in another of its networks.
bool is_in_network_of(std::span<const Endpoint> seeds,
                      std::span<const OwnAddress> own,
                      const Endpoint& present);

// True for addresses that can't be reached from the internet.
bool is_private(const Endpoint& address);

// The error text for an inviting member that answers at none of its `addresses`. If all are
// private, the member may be behind address translation, and the text suggests --advertise.
std::string silent_inviter_text(std::span<const Endpoint> addresses);

// The addresses of those seeds whose names resolve.
[[nodiscard]] std::vector<Endpoint> resolve_seeds(const std::vector<std::string>& seeds);

// Whether every address of the seed leads to the agent that listens at `bind` on this machine.
bool is_own_seed(const std::string& seed, const Endpoint& bind);

}  // namespace memberd::ctl
