// Where an instance takes requests, and what can be wrong with the port of one of Cluster::keep().
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "membership/member_info.hpp"

namespace memberd {

// The other instances of the member that run at this one's address. The kernel decides which of
// them gets a request, so a client can't reach the owner of a key.
std::vector<const ServiceInstance*> port_rivals(const MemberInfo& member,
                                                const ServiceInstance& instance);

// The first of port_rivals(), or nullptr. Ignores starting instances, because an instance's address
// is only a guess until it listens.
const ServiceInstance* listening_port_rival(const MemberInfo& member,
                                            const ServiceInstance& instance);

// The cause and the remedy, to follow the name of an instance.
std::string shared_port_text(const MemberInfo& member, const ServiceInstance& rival);

// True if this process has no socket that takes requests at the port. False if /proc doesn't say.
bool has_closed_port(std::uint16_t port);

// True if a request at the port waits for this process to accept it.
bool has_backlog(std::uint16_t port);

// The first eight IP addresses of this process's network, except loopback and link-local ones. The
// library sends them, as an agent outside a pod can't see them. Empty on an error.
std::vector<std::string> interface_addresses();

}  // namespace memberd
