#include "membership/addons/failover/vip/reset_connections.hpp"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>
#include <vector>

#include "detector/base/owned_fd.hpp"
#include "membership/os/tcp_connections.hpp"

namespace memberd::failover {
namespace {

constexpr std::uint32_t kIdleMs = 2000;

struct Request {
    nlmsghdr header{};
    inet_diag_req_v2 body{};
};

void destroy_socket(int kernel, const inet_diag_msg& socket) {
    Request request;
    request.header.nlmsg_len = sizeof request;
    request.header.nlmsg_type = SOCK_DESTROY;
    request.header.nlmsg_flags = NLM_F_REQUEST;
    request.body.sdiag_family = socket.idiag_family;
    request.body.sdiag_protocol = IPPROTO_TCP;
    request.body.id = socket.id;
    ::send(kernel, &request, sizeof request, 0);
}

// A connection whose client sent data last isn't idle: the client may wait for a slow answer.
bool is_idle(const TcpConnection& connection) {
    const tcp_info& info = connection.info;
    return 1U << connection.socket.idiag_state == kTcpEstablished &&
           connection.socket.idiag_rqueue == 0 && connection.socket.idiag_wqueue == 0 &&
           info.tcpi_last_data_sent >= kIdleMs &&
           info.tcpi_last_data_recv >= info.tcpi_last_data_sent;
}

}  // namespace

void reset_connections(std::span<const std::uint8_t> address, Connections which) {
    const OwnedFd kernel(::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_SOCK_DIAG));
    if (!kernel) {
        return;
    }
    // A connection that a netlink error hides isn't reset, so its client times out.
    std::vector<inet_diag_msg> found;
    for_each_tcp_connection(~kTcpUnconnected, [&](const TcpConnection& each) {
        if (own_end_of(each.socket).ip == endpoint_at_ip(address).ip &&
            (which == Connections::All || is_idle(each))) {
            found.push_back(each.socket);
        }
    });
    for (const inet_diag_msg& socket : found) {
        destroy_socket(kernel.get(), socket);
    }
}

}  // namespace memberd::failover
