#include "membership/os/tcp_connections.hpp"

#include <algorithm>
#include <cstring>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>

#include "membership/os/netlink.hpp"

namespace memberd {
namespace {

// A message has the socket, and then attributes, one of which is its tcp_info.
TcpConnection read_connection(const nlmsghdr& message) {
    TcpConnection connection;
    const auto* const socket = static_cast<const inet_diag_msg*>(NLMSG_DATA(&message));
    connection.socket = *socket;
    auto left = static_cast<int>(NLMSG_PAYLOAD(&message, sizeof *socket));
    for (const auto* part = reinterpret_cast<const rtattr*>(socket + 1); RTA_OK(part, left);
         part = RTA_NEXT(part, left)) {
        if (part->rta_type == INET_DIAG_INFO) {
            std::memcpy(&connection.info, RTA_DATA(part),
                        std::min<std::size_t>(sizeof connection.info, RTA_PAYLOAD(part)));
        }
    }
    return connection;
}

Endpoint end_of(const inet_diag_msg& socket, const std::uint32_t* ip, std::uint16_t port) {
    const std::size_t size = socket.idiag_family == AF_INET ? 4 : 16;
    return endpoint_at_ip({reinterpret_cast<const std::uint8_t*>(ip), size}, ntohs(port));
}

}  // namespace

void for_each_tcp_connection(std::uint32_t states,
                             const std::function<void(const TcpConnection&)>& visit) {
    for (const int family : {AF_INET, AF_INET6}) {
        inet_diag_req_v2 request{};
        request.sdiag_family = static_cast<std::uint8_t>(family);
        request.sdiag_protocol = IPPROTO_TCP;
        request.idiag_ext = 1U << (INET_DIAG_INFO - 1U);
        request.idiag_states = states;
        static_cast<void>(netlink_dump(NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY,
                                       std::as_bytes(std::span(&request, 1)),
                                       [&visit](const nlmsghdr& message) {
                                           visit(read_connection(message));
                                           return true;
                                       }));
    }
}

Endpoint own_end_of(const inet_diag_msg& socket) {
    return end_of(socket, socket.id.idiag_src, socket.id.idiag_sport);
}

Endpoint other_end_of(const inet_diag_msg& socket) {
    return end_of(socket, socket.id.idiag_dst, socket.id.idiag_dport);
}

}  // namespace memberd
