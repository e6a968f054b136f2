#include "gossip/zmq/accept_limit.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <ctime>
#include <fcntl.h>
#include <limits>
#include <mutex>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "gossip/zmq/frame_limit.hpp"
#include "gossip/zmq/sanitizers.hpp"

namespace memberd {
namespace {

// At the connection limit, a new connection evicts one of a client (process or address) that has
// more than this many, and over twice as many as the new client. So no client locks out the rest.
constexpr std::uint32_t kManyConnections = 16;
constexpr std::size_t kOwnerSlots = 4096;

enum class Side : std::uint8_t {
    None,
    Local,
    Anyone,
    Remote,
    Http,
    HttpListener
};

// A hash of the process or address that opened a connection, to count connections per client. Two
// clients with the same hash share one count, which only makes eviction a little less fair.
using Owner = std::uint16_t;

struct Tracked {
    std::atomic<Side> side;
    Owner owner;
};

struct Group {
    std::size_t max = std::numeric_limits<std::size_t>::max();
    AcceptCounts counts;
    std::array<std::uint32_t, kOwnerSlots> by_owner{};
    std::size_t next_victim = 0;
};

// The connection counts are global, because the interposed accept() and close() serve the whole
// process. They have no constructor or destructor, so close() is safe during start and exit.
constinit std::mutex accept_mutex;
constinit std::array<Tracked, kDescriptorsMax> tracked_connections{};
constinit Group local_group{};
constinit Group anyone_group{};
constinit Group remote_group{};
constinit Group http_group{};
// A reserve descriptor: when none is free, closing it allows accepting and rejecting a client.
constinit std::atomic<int> spare_fd = -1;

Group& group_of(Side side) {
    switch (side) {
        case Side::Local:
            return local_group;
        case Side::Anyone:
            return anyone_group;
        case Side::Http:
        case Side::HttpListener:
            return http_group;
        case Side::Remote:
        case Side::None:
            break;
    }
    return remote_group;
}

bool is_http(int listener) {
    const auto index = static_cast<std::size_t>(listener);
    return index < kDescriptorsMax && tracked_connections[index].side == Side::HttpListener;
}

// The kind of the clients that connect to this listener.
Side side_of(int fd) {
    if (is_http(fd)) {
        return Side::Http;
    }
    sockaddr_un address{};
    socklen_t size = sizeof address - 1;  // The last byte ends the path.
    getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size);
    if (address.sun_family != AF_UNIX) {
        return Side::Remote;
    }

    struct stat file{};

    const bool is_open = stat(address.sun_path, &file) == 0 && (file.st_mode & S_IWOTH) != 0;
    return is_open ? Side::Anyone : Side::Local;
}

Owner hashed(std::uint64_t number) {
    return static_cast<Owner>((number * 0x9e3779b97f4a7c15U) >> 52U);
}

// Connection limits treat a whole IPv6 /64 network as one client, as one host can use all of it.
Owner owner_of(int fd, Side side) {
    if (side == Side::Local || side == Side::Anyone) {
        ucred process{};
        socklen_t size = sizeof process;
        getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &process, &size);
        return hashed(static_cast<std::uint64_t>(process.pid));
    }
    sockaddr_storage address{};
    socklen_t size = sizeof address;
    getpeername(fd, reinterpret_cast<sockaddr*>(&address), &size);
    if (address.ss_family == AF_INET) {
        return hashed(reinterpret_cast<const sockaddr_in*>(&address)->sin_addr.s_addr);
    }
    const in6_addr& v6 = reinterpret_cast<const sockaddr_in6*>(&address)->sin6_addr;
    std::uint64_t number = 0;
    const bool is_v4 = IN6_IS_ADDR_V4MAPPED(&v6);
    std::memcpy(&number, v6.s6_addr + (is_v4 ? 8 : 0), sizeof number);
    return hashed(number);
}

// One higher than any descriptor that was ever tracked.
constinit std::size_t tracked_end = 0;

void untrack(Tracked& connection) {
    const Side side = connection.side.exchange(Side::None);
    if (side != Side::HttpListener) {
        Group& group = group_of(side);
        --group.counts.open;
        --group.by_owner[connection.owner];
    }
}

// Makes room at the connection limit: shuts down one connection of a client that has more than
// kManyConnections, and over twice as many as the new client will have. The code that accepted it
// then closes the descriptor. Returns false if there is no such client.
bool make_room(Group& group, Side side, Owner newcomer) {
    const std::uint32_t many = std::max(kManyConnections, 2 * (group.by_owner[newcomer] + 1));
    for (std::size_t i = 0; i < tracked_end; ++i) {
        group.next_victim = (group.next_victim + 1) % tracked_end;
        Tracked& victim = tracked_connections[group.next_victim];
        if (victim.side == side && group.by_owner[victim.owner] > many) {
            // The evicted descriptor can't have been reused: close() waits for the mutex held here.
            shutdown(static_cast<int>(group.next_victim), SHUT_RDWR);
            untrack(victim);
            ++group.counts.closed;
            return true;
        }
    }
    return false;
}

bool admit(int fd, Side side) {
    const CheckedForRaces checked;
    const Owner owner = owner_of(fd, side);
    const std::lock_guard lock(accept_mutex);
    Group& group = group_of(side);
    const auto index = static_cast<std::size_t>(fd);
    if (index >= kDescriptorsMax ||
        (group.counts.open >= group.max && !make_room(group, side, owner))) {
        ++group.counts.turned_away;
        return false;
    }
    tracked_connections[index].owner = owner;
    tracked_connections[index].side = side;
    tracked_end = std::max(tracked_end, index + 1);
    ++group.counts.open;
    ++group.by_owner[owner];
    return true;
}

void note_close(int fd) {
    const CheckedForRaces checked;
    const auto index = static_cast<std::size_t>(fd);  // a negative fd fails the range check
    if (index >= kDescriptorsMax || tracked_connections[index].side == Side::None) {
        return;
    }
    const std::lock_guard lock(accept_mutex);
    if (tracked_connections[index].side != Side::None) {
        untrack(tracked_connections[index]);
    }
}

using Accept = int(int, sockaddr*, socklen_t*, int);
using Close = int(int);

int next_close(int fd) {
    static Close* const next = reinterpret_cast<Close*>(replaced_definition("close"));
    return next(fd);
}

int next_accept(int listener, sockaddr* address, socklen_t* size, int flags) {
    static Accept* const next = reinterpret_cast<Accept*>(replaced_definition("accept4"));
    return next(listener, address, size, flags);
}

void open_spare() {
    int none = -1;
    const int fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (fd >= 0 && !spare_fd.compare_exchange_strong(none, fd)) {
        next_close(fd);
    }
}

// When no descriptor is free, this accepts the connection with a spare descriptor and closes it.
// Otherwise the connection would stay pending, and libzmq would retry in a busy loop.
void turn_away(int listener) {
    const int spare = spare_fd.exchange(-1);
    if (spare >= 0) {
        next_close(spare);
    }
    const int fd = next_accept(listener, nullptr, nullptr, SOCK_CLOEXEC);
    if (fd >= 0) {
        next_close(fd);
        const CheckedForRaces checked;
        const std::lock_guard lock(accept_mutex);
        ++group_of(side_of(listener)).counts.turned_away;
    } else {
        const timespec moment{0, 1'000'000};
        nanosleep(&moment, nullptr);
    }
    open_spare();
}

}  // namespace

int guarded_accept(int listener, sockaddr* address, socklen_t* size, int flags) {
    const int fd = next_accept(listener, address, size, flags);
    if (fd >= 0 && admit(fd, side_of(listener))) {
        return fd;
    }
    if (fd >= 0) {
        next_close(fd);
    } else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
        turn_away(listener);
    } else {
        return fd;
    }
    // After rejecting a connection, accept() reports an errno that its caller survives: libzmq
    // aborts on EMFILE from a local socket, and an HTTP server may stop on any error but EMFILE.
    const Side side = side_of(listener);
    errno = side == Side::Local || side == Side::Anyone ? EAGAIN : EMFILE;
    return -1;
}

int guarded_close(int fd) {
    note_close(fd);
    note_end_of_connection(fd);
    return next_close(fd);
}

AcceptLimits share_descriptors(std::uint64_t descriptors_max) {
    constexpr std::uint64_t kOwnMax = 128;
    const std::uint64_t left = descriptors_max - std::min(kOwnMax, descriptors_max / 2);
    const auto half = static_cast<std::size_t>(left / 2);
    return {std::min(half, kLocalConnectionsMax), std::min(half / 2, kRemoteConnectionsMax),
            std::min(half / 4, kHttpConnectionsMax), std::min(half / 4, kAnyoneConnectionsMax)};
}

void set_accept_limits(const AcceptLimits& limits) {
    open_spare();
    const std::lock_guard lock(accept_mutex);
    local_group.max = limits.local;
    remote_group.max = limits.remote;
    http_group.max = limits.http;
    anyone_group.max = limits.anyone;
}

void count_as_http(int listener) {
    const auto index = static_cast<std::size_t>(listener);
    if (index < kDescriptorsMax) {
        tracked_connections[index].side = Side::HttpListener;
    }
}

AcceptCounts local_connections() {
    const std::lock_guard lock(accept_mutex);
    return local_group.counts;
}

AcceptCounts remote_connections() {
    const std::lock_guard lock(accept_mutex);
    return remote_group.counts;
}

}  // namespace memberd
