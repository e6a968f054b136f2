// Which sockets of this machine wait for clients, as the kernel says.
//
// Any process may list the sockets of all users. Nothing here blocks.
#pragma once

#include <cstdint>
#include <istream>
#include <optional>
#include <set>
#include <sys/types.h>
#include <vector>

#include "gossip/wire/endpoint.hpp"

namespace memberd {

// A socket that waits for connections, or an unconnected UDP socket.
struct ListeningSocket {
    Endpoint address;  // may be the wildcard
    std::uint64_t inode = 0;
    std::uint32_t user = 0;
    bool is_tcp = false;

    bool operator==(const ListeningSocket&) const = default;
};

// The listening sockets on these ports, sorted by port. Nothing if the kernel doesn't list them, as
// in some sandboxes. Also nothing beyond 16,384 sockets: otherwise any local user could stall the
// agent's loop by opening many.
std::optional<std::vector<ListeningSocket>> listening_sockets(const std::set<std::uint16_t>& ports);

// The same on all ports.
std::optional<std::vector<ListeningSocket>> all_listening_sockets();

// The same from the first 16,384 lines of /proc/net/tcp, tcp6, udp or udp6, which is slower.
// No `ports` stands for all.
std::vector<ListeningSocket> sockets_in_table(std::istream& table,
                                              const std::set<std::uint16_t>& ports,
                                              bool is_tcp);

// False if the process has a network of its own, as in a container, or can't be seen.
bool is_in_this_network(pid_t process);

}  // namespace memberd
