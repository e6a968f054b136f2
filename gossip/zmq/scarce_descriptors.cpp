#include "gossip/zmq/scarce_descriptors.hpp"

#include <cerrno>
#include <sys/epoll.h>

#include "gossip/zmq/sanitizers.hpp"

namespace memberd {
namespace {

constinit thread_local ReservedPollers* reserved_pollers = nullptr;

}  // namespace

ReservedPollers::ReservedPollers()
    : pollers_{OwnedFd(epoll_create1(EPOLL_CLOEXEC)), OwnedFd(epoll_create1(EPOLL_CLOEXEC))} {
    reserved_pollers = this;
}

ReservedPollers::~ReservedPollers() {
    reserved_pollers = nullptr;
}

int guarded_epoll_create(int flags) {
    if (reserved_pollers != nullptr) {
        for (OwnedFd& poller : reserved_pollers->pollers_) {
            if (poller) {
                return poller.release();
            }
        }
    }
    using Create = int(int);
    static Create* const next = reinterpret_cast<Create*>(replaced_definition("epoll_create1"));
    return next(flags);
}

int guarded_getifaddrs(ifaddrs** list) {
    using List = int(ifaddrs**);
    static List* const next = reinterpret_cast<List*>(replaced_definition("getifaddrs"));
    const int result = next(list);
    if (result != 0) {
        errno = EOPNOTSUPP;
    }
    return result;
}

}  // namespace memberd
