#include "gossip/zmq/socket_address.hpp"

#include <cerrno>
#include <cstring>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include "detector/base/owned_fd.hpp"
#include "gossip/zmq/options.hpp"

namespace memberd {
namespace {

// Some networks, such as VPNs, silently drop large packets. So the listener limits the TCP segment
// size of both ends to what every IPv6 network carries: 1280 bytes, less 60 for the headers.
constexpr int kSegmentBytesMax = 1220;

bool set_option(int fd, int level, int option, int value) {
    return setsockopt(fd, level, option, &value, sizeof value) == 0;
}

bool start_listening(int fd, const Endpoint& where, bool is_further) {
    const SocketAddress address = socket_address(where);
    return set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1) &&
           set_option(fd, SOL_SOCKET, SO_SNDBUF, kSocketBufferBytes) &&
           set_option(fd, SOL_SOCKET, SO_RCVBUF, kSocketBufferBytes) &&
           set_option(fd, IPPROTO_TCP, TCP_MAXSEG, kSegmentBytesMax) &&
           (where.is_ipv4() || set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 0)) &&
           (!is_further || set_option(fd, SOL_SOCKET, SO_REUSEPORT, 1)) &&
           bind(fd, reinterpret_cast<const sockaddr*>(&address.storage), address.size) == 0 &&
           set_option(fd, SOL_SOCKET, SO_REUSEPORT, 1) && listen(fd, kBacklog) == 0;
}

}  // namespace

SocketAddress socket_address(const Endpoint& endpoint) {
    SocketAddress address;
    if (endpoint.is_ipv4()) {
        sockaddr_in v4{};
        v4.sin_family = AF_INET;
        v4.sin_port = htons(endpoint.port);
        std::memcpy(&v4.sin_addr, endpoint.ip.data() + 12, sizeof v4.sin_addr);
        std::memcpy(&address.storage, &v4, sizeof v4);
        address.size = sizeof v4;
        return address;
    }
    sockaddr_in6 v6{};
    v6.sin6_family = AF_INET6;
    v6.sin6_port = htons(endpoint.port);
    std::memcpy(&v6.sin6_addr, endpoint.ip.data(), sizeof v6.sin6_addr);
    std::memcpy(&address.storage, &v6, sizeof v6);
    address.size = sizeof v6;
    return address;
}

std::optional<Endpoint> endpoint_of(const sockaddr_storage& address) {
    if (address.ss_family == AF_INET) {
        sockaddr_in v4{};
        std::memcpy(&v4, &address, sizeof v4);
        return endpoint_at_ip({reinterpret_cast<const std::uint8_t*>(&v4.sin_addr), 4},
                              ntohs(v4.sin_port));
    }
    sockaddr_in6 v6{};
    std::memcpy(&v6, &address, sizeof v6);
    return address.ss_family == AF_INET6
               ? std::optional(endpoint_at_ip(v6.sin6_addr.s6_addr, ntohs(v6.sin6_port)))
               : std::nullopt;
}

std::optional<Endpoint> peer_of(int fd) {
    sockaddr_storage address{};
    socklen_t size = sizeof address;
    return getpeername(fd, reinterpret_cast<sockaddr*>(&address), &size) == 0 ? endpoint_of(address)
                                                                              : std::nullopt;
}

bool is_stream(int fd) {
    int type = 0;
    socklen_t size = sizeof type;
    return getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &size) == 0 && type == SOCK_STREAM;
}

int open_listener(const Endpoint& where, bool is_further) {
    const int family = where.is_ipv4() ? AF_INET : AF_INET6;
    OwnedFd fd(socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    return fd && start_listening(fd.get(), where, is_further) ? fd.release() : -1;
}

}  // namespace memberd
