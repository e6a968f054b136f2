// Keeps libzmq from aborting the process because of an error that the network has caused.
//
// libzmq takes some errors of a connection for its own mistakes, and aborts. But a router or a peer
// can cause them, with an ICMP message such as "protocol unreachable" (RFC 1122, 4.2.3.9). So in
// our own programs, libzmq calls these functions instead of getsockopt() and send(). They replace
// such errors by one that libzmq expects. Any thread may call them.
#include "gossip/zmq/network_errors.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <sys/socket.h>

#include "gossip/zmq/frame_limit.hpp"
#include "gossip/zmq/sanitizers.hpp"
#include "gossip/zmq/socket_address.hpp"

namespace memberd {
namespace {

using GetOption = int(int, int, int, void*, socklen_t*);
using SendBytes = ssize_t(int, const void*, std::size_t, int);

int next_getsockopt(int fd, int level, int option, void* value, socklen_t* size) {
    static GetOption* const next = reinterpret_cast<GetOption*>(replaced_definition("getsockopt"));
    return next(fd, level, option, value, size);
}

}  // namespace

int expected_connect_error(int error) {
    constexpr std::array kExpected{0,        ECONNREFUSED, ECONNRESET,   ECONNABORTED,
                                   EINTR,    ETIMEDOUT,    EHOSTUNREACH, ENETUNREACH,
                                   ENETDOWN, ENETRESET,    EINVAL};
    const bool is_expected = std::ranges::find(kExpected, error) != kExpected.end();
    return is_expected ? error : EHOSTUNREACH;
}

int expected_send_error(int error) {
    constexpr std::array kUnexpected{EACCES, EMSGSIZE, ENOMEM, EOPNOTSUPP};
    const bool is_unexpected = std::ranges::find(kUnexpected, error) != kUnexpected.end();
    return is_unexpected ? ECONNRESET : error;
}

int guarded_getsockopt(int fd, int level, int option, void* value, socklen_t* size) {
    const int result = next_getsockopt(fd, level, option, value, size);
    if (result == 0 && level == SOL_SOCKET && option == SO_ERROR && *size == sizeof(int)) {
        int& error = *static_cast<int*>(value);
        error = expected_connect_error(error);
    }
    return result;
}

ssize_t guarded_send(int fd, const void* bytes, std::size_t size, int flags) {
    static SendBytes* const next = reinterpret_cast<SendBytes*>(replaced_definition("send"));
    note_bytes_sent(fd, {static_cast<const std::uint8_t*>(bytes), size});
    const ssize_t sent = next(fd, bytes, size, flags);
    if (sent < 0 && expected_send_error(errno) != errno) {
        const int number = errno;
        errno = is_stream(fd) ? expected_send_error(number) : number;
    }
    return sent;
}

}  // namespace memberd
