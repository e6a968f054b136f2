#include "membership/addons/services/files/listening.hpp"

#include <algorithm>
#include <fstream>
#include <string>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

#include "membership/addons/services/checks/tcp_probe.hpp"
#include "membership/os/process_tree.hpp"
#include "membership/os/socket_search.hpp"

namespace memberd::services {
namespace {

constexpr Duration kOthersCountAfter = std::chrono::seconds(1);
// Most programs exit if their port is taken. One that still runs after this time counts as the
// listener: it may have attached to a container that was running already.
constexpr Duration kStrangersCountAfter = std::chrono::seconds(15);
// The same, if the kernel forwards the port to a container.
constexpr Duration kEarlierContainerCountsAfter = std::chrono::seconds(5);

// Names a socket's owner: "nginx (process 812)". Only root can identify other users' programs.
PortOwner owner_of(std::uint64_t inode) {
    for (const pid_t pid : all_processes()) {
        if (sockets_of(pid).contains(inode)) {
            return {fmt::format("{} (process {})", process_name(pid), pid), pid};
        }
    }
    return {"another program"};
}

std::vector<ListeningSocket> sockets_on(std::uint16_t port) {
    if (auto known = listening_sockets({port})) {
        return *std::move(known);
    }
    std::vector<ListeningSocket> sockets;
    for (const char* const name : {"tcp", "tcp6", "udp", "udp6"}) {
        std::ifstream file(std::string("/proc/self/net/") + name);
        const auto found = sockets_in_table(file, {port}, name[0] == 't');
        sockets.append_range(found);
    }
    return sockets;
}

}  // namespace

PortOwner owner_of_port(std::uint16_t port) {
    for (const ListeningSocket& socket : sockets_on(port)) {
        if (socket.address.is_wildcard()) {
            return owner_of(socket.inode);
        }
    }
    return {};
}

PortWatch PortWatch::before_start(std::uint16_t port, pid_t process) {
    PortWatch watch(port, process);
    if (port == 0) {  // as for a lock, which would otherwise probe each address of the machine
        return watch;
    }
    watch.earlier_ = sockets_on(port);
    watch.has_answered_earlier_ = watch.earlier_.empty() && !answering_addresses(port).empty();
    return watch;
}

PortUse PortWatch::find(Duration since_start) {
    const std::string process = "/proc/" + std::to_string(process_);
    std::vector<ListeningSocket> sockets = sockets_on(port_);
    // Search only when the sockets change: a server may have many open files.
    if (sockets != sockets_) {
        sockets_ = std::move(sockets);
        own_.clear();
        others_.clear();
        strangers_.clear();
        stranger_.clear();
        SocketSearch search(process_, sockets_);
        search.advance(SIZE_MAX);
        for (const ListeningSocket& socket : sockets_) {
            if (search.has_found(socket)) {
                own_.push_back(socket.address);
            } else if (!std::ranges::contains(earlier_, socket)) {
                others_.push_back(socket);
            } else if (socket.is_tcp) {
                strangers_.push_back(socket.address);
                stranger_ = stranger_.empty() ? owner_of(socket.inode).name : stranger_;
            }
        }
    }
    PortUse use{own_, ""};
    const bool is_hidden = ::access((process + "/fd").c_str(), R_OK) != 0;
    if (own_.empty() && (is_hidden || since_start >= kOthersCountAfter)) {
        for (const ListeningSocket& socket : others_) {
            if (socket.is_tcp || is_hidden) {
                use.addresses.push_back(socket.address);
            }
        }
    }
    if (sockets_.empty()) {
        const bool may_be_own = since_start >= (has_answered_earlier_ ? kEarlierContainerCountsAfter
                                                                      : kOthersCountAfter);
        use.addresses = may_be_own ? answering_addresses(port_) : std::vector<Endpoint>();
        use.stranger = !may_be_own && has_answered_earlier_ ? "a container" : "";
    } else if (use.addresses.empty() && since_start >= kStrangersCountAfter) {
        use.addresses = strangers_;
    } else if (use.addresses.empty()) {
        use.stranger = stranger_;
    }
    return use;
}

}  // namespace memberd::services
