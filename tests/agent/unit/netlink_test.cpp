// Lists from the kernel by netlink, such as that of the listening sockets.
#include "membership/os/netlink.hpp"

#include <linux/inet_diag.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <set>
#include <sys/socket.h>
#include <vector>

#include <gtest/gtest.h>

#include "gossip/zmq/socket_address.hpp"
#include "membership/os/bound_socket.hpp"
#include "membership/os/listening_sockets.hpp"

namespace memberd {
namespace {

int dump_sockets_of_protocol(std::uint8_t protocol) {
    inet_diag_req_v2 request{};
    request.sdiag_family = AF_INET;
    request.sdiag_protocol = protocol;
    return netlink_dump(NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY,
                        std::as_bytes(std::span(&request, 1)),
                        [](const nlmsghdr&) { return true; });
}

TEST(Netlink, AnErrorInsideTheLastMessageIsNoEmptyList) {
    EXPECT_EQ(dump_sockets_of_protocol(IPPROTO_TCP), 0);
    EXPECT_NE(dump_sockets_of_protocol(IPPROTO_IGMP), 0) << "no kernel lists such sockets";
}

TEST(Netlink, TheKernelListsOnlyTheSocketsOfTheWantedPorts) {
    Endpoint any_port = parse_endpoint("127.0.0.1:1").value();
    any_port.port = 0;
    std::vector<OwnedFd> listeners;
    std::set<std::uint16_t> wanted;
    for (int i = 0; i < 23; ++i) {
        listeners.emplace_back(open_listener(any_port, false));
        if (i % 2 == 1) {
            wanted.insert(bound_endpoint(listeners.back().get()).port);
        }
    }

    const auto sockets = listening_sockets(wanted);

    ASSERT_TRUE(sockets);
    std::set<std::uint16_t> found;
    for (const ListeningSocket& socket : *sockets) {
        found.insert(socket.address.port);
    }
    EXPECT_EQ(found, wanted);
}

}  // namespace
}  // namespace memberd
