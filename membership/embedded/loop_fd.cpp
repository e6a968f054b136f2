#include "membership/embedded/loop_fd.hpp"

#include <algorithm>
#include <cstdint>
#include <ctime>
#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

namespace memberd {

Result<std::unique_ptr<LoopFd>> LoopFd::create() {
    std::unique_ptr<LoopFd> made(
        new LoopFd(::epoll_create1(EPOLL_CLOEXEC), ::timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC)));
    if (!made->fd_ || !made->timer_) {
        return Error{ErrorCode::System, "no descriptor is free"};
    }
    made->add(made->timer_.get());
    return made;
}

void LoopFd::add(int other) const {
    epoll_event readable{};
    readable.events = EPOLLIN;
    ::epoll_ctl(fd_.get(), EPOLL_CTL_ADD, other, &readable);
}

void LoopFd::wake_at(Instant time) const {
    constexpr std::int64_t kSecond = 1'000'000'000;
    // 0 would stop the timer.
    const std::int64_t at = std::max<std::int64_t>(time.time_since_epoch().count(), 1);
    itimerspec when{};
    when.it_value = {static_cast<std::time_t>(at / kSecond), static_cast<long>(at % kSecond)};
    ::timerfd_settime(timer_.get(), TFD_TIMER_ABSTIME, &when, nullptr);
}

// The number stays the same, because the application's loop knows it.
void LoopFd::leave_to_parent() const {
    const OwnedFd silent(::eventfd(0, EFD_CLOEXEC));
    ::dup3(silent.get(), fd_.get(), O_CLOEXEC);
}

}  // namespace memberd
