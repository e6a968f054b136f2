// One descriptor for the application's event loop. It is readable while any of several other
// descriptors is, and from a deadline on.
#pragma once

#include <memory>

#include "detector/base/owned_fd.hpp"
#include "detector/base/result.hpp"
#include "detector/base/time.hpp"

namespace memberd {

class LoopFd {
  public:
    static Result<std::unique_ptr<LoopFd>> create();

    // Watches `other` until it is closed.
    void add(int other) const;
    // Replaces the deadline, which is on the clock of os_now().
    void wake_at(Instant time) const;
    // For the child after fork(): makes the descriptor never readable, so that the parent's events
    // don't wake the child.
    void leave_to_parent() const;

    [[nodiscard]] int fd() const { return fd_.get(); }

  private:
    LoopFd(int fd, int timer) : fd_(fd), timer_(timer) {}

    OwnedFd fd_;
    OwnedFd timer_;
};

}  // namespace memberd
