#include "membership/os/bound_socket.hpp"

#include <cerrno>
#include <sys/socket.h>
#include <system_error>
#include <unistd.h>

#include <fmt/format.h>

#include "gossip/zmq/socket_address.hpp"

namespace memberd {
namespace {

// The listen backlog is large, because all clients may reconnect at once after a restart.
constexpr int kWaitingConnectionsMax = 4096;

}  // namespace

Result<OwnedFd> bind_socket(const Endpoint& endpoint, int type, const std::string& setting) {
    const SocketAddress address = socket_address(endpoint);
    OwnedFd socket_fd(socket(address.storage.ss_family, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    const int on = 1;
    if (socket_fd.get() >= 0 && type == SOCK_STREAM) {
        setsockopt(socket_fd.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    }
    if (socket_fd.get() < 0 ||
        bind(socket_fd.get(), reinterpret_cast<const sockaddr*>(&address.storage), address.size) !=
            0 ||
        (type == SOCK_STREAM && listen(socket_fd.get(), kWaitingConnectionsMax) != 0)) {
        const int number = errno;
        return Error{ErrorCode::Unavailable,
                     fmt::format("{} {} can't be used: {}{}", setting, to_string(endpoint),
                                 std::generic_category().message(number),
                                 number == EACCES ? "; ports below 1024 need the capability "
                                                    "CAP_NET_BIND_SERVICE, or root"
                                                  : "")};
    }
    return socket_fd;
}

Endpoint bound_endpoint(int fd) {
    sockaddr_storage storage{};
    socklen_t size = sizeof storage;
    return getsockname(fd, reinterpret_cast<sockaddr*>(&storage), &size) == 0
               ? endpoint_of(storage).value_or(Endpoint())
               : Endpoint();
}

}  // namespace memberd
