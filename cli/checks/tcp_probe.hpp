// Connects to a port to see whether it answers, without the server's program noticing.
#pragma once

#include <cstdint>
#include <vector>

#include "detector/time.hpp"
#include "gossip/wire/endpoint.hpp"

namespace memberd::services {

// Those that accept a connection within `timeout`. Waits for that long if one is silent.
std::vector<Endpoint> answering_among(const std::vector<Endpoint>& addresses, Duration timeout);

// The addresses of this machine that accept connections on this port. Other machines may be behind
// them: the kernel can forward a port to a container. Takes some milliseconds at most.
std::vector<Endpoint> answering_addresses(std::uint16_t port);

}  // namespace memberd::services
