// Keeps libzmq from aborting the process when no descriptor is free. accept_limit.hpp does that for
// accept(). libzmq asserts the success of two further calls that open a descriptor:
//
// * getifaddrs(), when it disconnects from a peer whose connection has already ended.
// * epoll_create1(), when it starts the threads of a context.
//
// It survives a failure of socket() and of eventfd(). Any thread may call everything here.
#pragma once

#include <array>

#include "detector/base/owned_fd.hpp"

struct ifaddrs;

namespace memberd {

// The epoll descriptors for the two threads of a context. While this object lives, epoll_create1()
// returns them to the thread that has made it, so no other thread can take their place.
class ReservedPollers {
  public:
    ReservedPollers();
    ReservedPollers(const ReservedPollers&) = delete;
    ReservedPollers& operator=(const ReservedPollers&) = delete;
    ~ReservedPollers();

    [[nodiscard]] bool is_complete() const { return pollers_[0] && pollers_[1]; }

  private:
    friend int guarded_epoll_create(int flags);

    std::array<OwnedFd, 2> pollers_;
};

int guarded_epoll_create(int flags);
// Reports each failure as EOPNOTSUPP, which libzmq takes for "no interface has that name".
int guarded_getifaddrs(ifaddrs** list);

}  // namespace memberd
