#include "membership/os/service_owner.hpp"

#include <cerrno>
#include <csignal>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "membership/os/process_stat.hpp"

namespace memberd {
namespace {

// Signal 0 finds a process even if /proc hides other users' processes, or no descriptor is free.
bool exists(pid_t pid) {
    return pid > 0 && (::kill(pid, 0) == 0 || errno == EPERM);
}

}  // namespace

ServiceOwner owner_with(pid_t pid) {
    if (!exists(pid)) {
        return {};
    }
    const ProcessStat stat = stat_of_process(pid).value_or(ProcessStat());
    return stat.has_ended() ? ServiceOwner{} : ServiceOwner{pid, stat.started};
}

ServiceOwner owner_of(int connection) {
    ucred peer{};
    socklen_t size = sizeof peer;
    const bool is_known =
        getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 && peer.pid > 0;
    const ServiceOwner owner = is_known ? owner_with(peer.pid) : ServiceOwner{};
    return owner.started != 0 ? owner : ServiceOwner{};
}

OwnedFd watch_process(const ServiceOwner& owner) {
    OwnedFd fd(static_cast<int>(syscall(SYS_pidfd_open, owner.pid, 0)));
    if (fd && !is_running(owner)) {
        return {};  // The process has ended, and its pid may have been reused.
    }
    return fd;
}

bool is_running(const ServiceOwner& owner) {
    return owner.pid != 0 && owner_with(owner.pid) == owner;
}

bool is_shown_as_stopped(const ServiceOwner& owner) {
    return stat_of_process(owner.pid).value_or(ProcessStat()).is_stopped();
}

}  // namespace memberd
