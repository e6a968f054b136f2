// Lists this machine's TCP connections, with the kernel's statistics: see sock_diag(7).
#pragma once

#include <cstdint>
#include <functional>
#include <linux/inet_diag.h>
#include <linux/tcp.h>

#include "gossip/wire/endpoint.hpp"

namespace memberd {

// States of TCP, as bits. <netinet/tcp.h> has their numbers, but conflicts with <linux/tcp.h>.
inline constexpr std::uint32_t kTcpEstablished = 1U << 1U;
inline constexpr std::uint32_t kTcpCloseWait = 1U << 8U;
inline constexpr std::uint32_t kTcpUnconnected =
    1U << 6U | 1U << 7U | 1U << 10U;  // TIME_WAIT, CLOSE, LISTEN

struct TcpConnection {
    inet_diag_msg socket{};
    tcp_info info{};  // Older kernels fill only the first fields.
};

// After a netlink error, connections may be missing.
void for_each_tcp_connection(std::uint32_t states,
                             const std::function<void(const TcpConnection&)>& visit);

Endpoint own_end_of(const inet_diag_msg& socket);
Endpoint other_end_of(const inet_diag_msg& socket);

}  // namespace memberd
