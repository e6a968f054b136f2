#include "membership/os/connect_round.hpp"

#include <algorithm>
#include <cerrno>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

#include "gossip/zmq/socket_address.hpp"

namespace memberd {

void stay_unseen(int socket) {
    const int off = 0;
    const linger reset{1, 0};
    ::setsockopt(socket, IPPROTO_TCP, TCP_QUICKACK, &off, sizeof off);
    ::setsockopt(socket, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
}

ConnectRound::ConnectRound(Instant now, std::span<const Endpoint> addresses)
    : attempts_(addresses.size()),
      ends_(now + kTimeout) {
    // Connect to the most preferred address last, so that it wins even if the server begins to
    // listen between two attempts.
    for (std::size_t i = addresses.size(); i-- > 0;) {
        Attempt& attempt = attempts_[i];
        attempt.address = addresses[i];
        const SocketAddress to = socket_address(attempt.address);
        const int fd =
            ::socket(to.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
        attempt.socket.emplace(fd);
        stay_unseen(fd);
        if (::connect(fd, reinterpret_cast<const sockaddr*>(&to.storage), to.size) != 0 &&
            errno != EINPROGRESS) {
            attempt.socket.reset();
        }
    }
}

bool ConnectRound::advance(Instant now) {
    for (Attempt& attempt : attempts_) {
        pollfd item{attempt.socket ? attempt.socket->get() : -1, POLLOUT, 0};
        if (attempt.socket && (::poll(&item, 1, 0) > 0 || now >= ends_)) {
            attempt.has_accepted = item.revents == POLLOUT;
            attempt.socket.reset();
        }
    }
    const auto best = std::ranges::find_if(
        attempts_, [](const Attempt& each) { return each.socket || each.has_accepted; });
    return best == attempts_.end() || best->has_accepted;
}

std::optional<Endpoint> ConnectRound::winner() const {
    const auto best =
        std::ranges::find_if(attempts_, [](const Attempt& each) { return each.has_accepted; });
    return best == attempts_.end() ? std::nullopt : std::optional(best->address);
}

}  // namespace memberd
