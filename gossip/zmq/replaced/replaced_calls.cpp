// Replaces these functions of the C library in the whole program, so that libzmq calls memberd's
// guarded_*() wrappers. Only memberd's own programs link this file: a library must not replace them
// in its users' programs.
#undef _FORTIFY_SOURCE  // With it, the headers of the C library define recv() themselves.

#include "gossip/zmq/accept_limit.hpp"
#include "gossip/zmq/frame_limit.hpp"
#include "gossip/zmq/network_errors.hpp"
#include "gossip/zmq/scarce_descriptors.hpp"

extern "C" {

int accept4(int listener, sockaddr* address, socklen_t* size, int flags) {
    return memberd::guarded_accept(listener, address, size, flags);
}

int accept(int listener, sockaddr* address, socklen_t* size) {
    return memberd::guarded_accept(listener, address, size, 0);
}

int close(int fd) {
    return memberd::guarded_close(fd);
}

int epoll_create1(int flags) noexcept {
    return memberd::guarded_epoll_create(flags);
}

int getifaddrs(ifaddrs** list) noexcept {
    return memberd::guarded_getifaddrs(list);
}

ssize_t recv(int fd, void* bytes, std::size_t size, int flags) {
    return memberd::guarded_recv(fd, bytes, size, flags);
}

int getsockopt(int fd, int level, int option, void* value, socklen_t* size) noexcept {
    return memberd::guarded_getsockopt(fd, level, option, value, size);
}

ssize_t send(int fd, const void* bytes, std::size_t size, int flags) {
    return memberd::guarded_send(fd, bytes, size, flags);
}
}
