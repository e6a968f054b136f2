#include "tests/support/net/ports.hpp"

#include <algorithm>
#include <cstddef>
#include <netinet/in.h>
#include <stdexcept>
#include <string>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

namespace memberd::tests {
namespace {

// Each test process takes blocks of ports for itself. ports.py takes the same blocks.
constexpr int kFirstPort = 12000;
constexpr int kBlockPorts = 100;
constexpr int kBlocks = 200;

// A block belongs to the process that holds this Unix socket. The name is abstract: it is no file,
// and the system frees it when the process ends.
bool take_block(int block) {
    const std::string name = "memberd-test-ports-" + std::to_string(block);
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    std::ranges::copy(name, address.sun_path + 1);
    const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + name.size());
    const int owner = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (bind(owner, reinterpret_cast<sockaddr*>(&address), size) == 0) {
        return true;  // It stays open on purpose.
    }
    close(owner);
    return false;
}

// The first port of a block that this process now owns.
int take_any_block() {
    for (int i = 0; i < kBlocks; ++i) {
        const int block = (getpid() + i) % kBlocks;
        if (take_block(block)) {
            return kFirstPort + block * kBlockPorts;
        }
    }
    throw std::runtime_error("other test processes use all ports");
}

// Other programs may use a port too.
bool is_free(int port) {
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int one = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(static_cast<std::uint16_t>(port));
    const bool free =
        bind(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0 && listen(fd, 1) == 0;
    close(fd);
    return free;
}

}  // namespace

std::uint16_t free_port() {
    static int next = 0;
    static int end = 0;
    while (true) {
        if (next == end) {
            next = take_any_block();
            end = next + kBlockPorts;
        }
        const int port = next++;
        if (is_free(port)) {
            return static_cast<std::uint16_t>(port);
        }
    }
}

}  // namespace memberd::tests
