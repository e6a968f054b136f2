#include "membership/client/subscription/port_checks.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>
#include <optional>
#include <poll.h>
#include <sys/socket.h>
#include <system_error>
#include <utility>

#include "membership/instance.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd {
namespace {

bool is_yet_to_listen(const ServiceInstance* instance) {
    return instance->state == ServiceState::Unhealthy &&
           reason_code(ReasonField::Instance, instance->reason) == ReasonCode::Starting;
}

int socket_option_of(int fd, int name) {
    int value = 0;
    socklen_t size = sizeof value;
    return ::getsockopt(fd, SOL_SOCKET, name, &value, &size) == 0 ? value : 0;
}

bool takes_requests_at(int fd, std::uint16_t port) {
    sockaddr_in6 address{};  // An IPv4 address has its family and its port at the same offsets.
    socklen_t size = sizeof address;
    return ::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) == 0 &&
           (address.sin6_family == AF_INET || address.sin6_family == AF_INET6) &&
           ntohs(address.sin6_port) == port &&
           (socket_option_of(fd, SO_ACCEPTCONN) != 0 ||
            socket_option_of(fd, SO_TYPE) == SOCK_DGRAM);
}

// This process's sockets that take requests at the port. Nothing if /proc doesn't say.
std::optional<std::vector<pollfd>> sockets_at(std::uint16_t port) {
    std::vector<pollfd> sockets;
    std::error_code error;
    for (std::filesystem::directory_iterator each("/proc/self/fd", error), end;
         !error && each != end; each.increment(error)) {
        const auto fd = static_cast<int>(std::strtol(each->path().filename().c_str(), nullptr, 10));
        if (takes_requests_at(fd, port)) {
            sockets.push_back({fd, POLLIN, 0});
        }
    }
    return error ? std::nullopt : std::optional(std::move(sockets));
}

}  // namespace

std::vector<const ServiceInstance*> port_rivals(const MemberInfo& member,
                                                const ServiceInstance& instance) {
    std::vector<const ServiceInstance*> rivals;
    if (instance.port == 0 || instance.state == ServiceState::Ended) {
        return rivals;
    }
    for (const ServiceInstance& other : member.services) {
        if (other.port == instance.port && other.host == instance.host &&
            other.service == instance.service && other.number != instance.number &&
            other.state != ServiceState::Ended) {
            rivals.push_back(&other);
        }
    }
    return rivals;
}

const ServiceInstance* listening_port_rival(const MemberInfo& member,
                                            const ServiceInstance& instance) {
    const auto rivals = port_rivals(member, instance);
    const auto found = std::ranges::find_if_not(rivals, is_yet_to_listen);
    return found == rivals.end() || is_yet_to_listen(&instance) ? nullptr : *found;
}

std::string shared_port_text(const MemberInfo& member, const ServiceInstance& rival) {
    return "shares port " + std::to_string(rival.port) + " with " +
           instance_name(member.name, rival) +
           ", so a request can't reach the process that owns its key: run one worker on each port";
}

bool has_closed_port(std::uint16_t port) {
    const auto sockets = sockets_at(port);
    return sockets && sockets->empty();
}

bool has_backlog(std::uint16_t port) {
    std::vector<pollfd> sockets = sockets_at(port).value_or(std::vector<pollfd>());
    return ::poll(sockets.data(), sockets.size(), 0) > 0;
}

std::vector<std::string> interface_addresses() {
    constexpr std::size_t kAddressesMax = 8;
    std::vector<std::string> addresses;
    ifaddrs* list = nullptr;
    if (::getifaddrs(&list) != 0) {
        return addresses;
    }
    for (const ifaddrs* each = list; each != nullptr; each = each->ifa_next) {
        const int family = each->ifa_addr == nullptr ? AF_UNSPEC : each->ifa_addr->sa_family;
        const socklen_t size = family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
        std::array<char, NI_MAXHOST> host{};
        if ((family != AF_INET && family != AF_INET6) ||
            ::getnameinfo(each->ifa_addr, size, host.data(), NI_MAXHOST, nullptr, 0,
                          NI_NUMERICHOST) != 0) {
            continue;
        }
        const std::string ip = host.data();
        const bool is_local = ip.starts_with("127.") || ip.starts_with("169.254.") || ip == "::1" ||
                              ip.starts_with("fe80:");
        if (!is_local && addresses.size() < kAddressesMax) {
            addresses.push_back(ip);
        }
    }
    ::freeifaddrs(list);
    return addresses;
}

}  // namespace memberd
