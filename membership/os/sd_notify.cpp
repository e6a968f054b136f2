#include "membership/os/sd_notify.hpp"

#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "detector/base/owned_fd.hpp"

namespace memberd {

ServiceNotifier::ServiceNotifier() {
    const char* path = std::getenv("NOTIFY_SOCKET");  // NOLINT(concurrency-mt-unsafe): at start
    if (path != nullptr) {
        path_ = path;
    }
}

void ServiceNotifier::notify(std::string_view lines) const {
    if (!path_.empty()) {
        notify_from(OwnedFd(socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)).get(),
                    lines);
    }
}

void ServiceNotifier::notify_from(int socket, std::string_view lines) const {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    if (path_.empty() || path_.size() >= sizeof address.sun_path) {
        return;
    }
    std::memcpy(address.sun_path, path_.data(), path_.size());
    if (path_.front() == '@') {
        address.sun_path[0] = '\0';  // "@name" is a Linux socket without a file
    }
    const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path_.size());
    sendto(socket, lines.data(), lines.size(), MSG_NOSIGNAL,
           reinterpret_cast<const sockaddr*>(&address), size);
}

void ServiceNotifier::notify_reloading() const {
    timespec time{};
    clock_gettime(CLOCK_MONOTONIC, &time);
    const long long microseconds = time.tv_sec * 1'000'000LL + time.tv_nsec / 1000;
    notify("RELOADING=1\nMONOTONIC_USEC=" + std::to_string(microseconds));
}

}  // namespace memberd
