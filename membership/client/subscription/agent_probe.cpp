#include "membership/client/subscription/agent_probe.hpp"

#include <arpa/inet.h>
#include <cerrno>
#include <cstdint>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <utility>

#include "detector/base/number.hpp"

namespace memberd {
namespace {

template <typename Address>
OwnedFd begin_agent_connection(int family, const Address& address) {
    OwnedFd socket(::socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    // The last ack of the handshake is delayed, and a reset ends the connection. So the other agent
    // usually never sees it.
    const int off = 0;
    const linger reset{1, 0};
    ::setsockopt(socket.get(), IPPROTO_TCP, TCP_QUICKACK, &off, sizeof off);
    ::setsockopt(socket.get(), SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
    if (::connect(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 &&
        errno != EINPROGRESS) {
        socket.reset();
    }
    return socket;
}

// No socket if the attempt has failed already.
OwnedFd connect_to_agent(const std::string& address) {
    const std::size_t colon = address.rfind(':');
    if (colon == std::string::npos) {
        return {};
    }
    const std::string host =
        address.starts_with('[') ? address.substr(1, colon - 2) : address.substr(0, colon);
    const std::uint16_t port = leading_number<std::uint16_t>(address.substr(colon + 1)).value_or(0);
    sockaddr_in ipv4{};
    ipv4.sin_family = AF_INET;
    ipv4.sin_port = htons(port);
    if (::inet_pton(AF_INET, host.c_str(), &ipv4.sin_addr) == 1) {
        return begin_agent_connection(AF_INET, ipv4);
    }
    sockaddr_in6 ipv6{};
    ipv6.sin6_family = AF_INET6;
    ipv6.sin6_port = htons(port);
    if (::inet_pton(AF_INET6, host.c_str(), &ipv6.sin6_addr) == 1) {
        return begin_agent_connection(AF_INET6, ipv6);
    }
    return {};
}

}  // namespace

AgentProbe::AgentProbe(Time now, const std::set<std::string>& addresses) : ends_(now + kTimeout) {
    for (const std::string& address : addresses) {
        if (OwnedFd socket = connect_to_agent(address)) {
            attempts_.emplace(address, std::move(socket));
        }
    }
}

bool AgentProbe::advance(Time now) {
    std::erase_if(attempts_, [&](const auto& attempt) {
        pollfd item{attempt.second.get(), POLLOUT, 0};
        const bool has_result = ::poll(&item, 1, 0) > 0;
        if (item.revents == POLLOUT) {
            accepting_.insert(attempt.first);
        }
        return has_result || now >= ends_;
    });
    return attempts_.empty();
}

}  // namespace memberd
