// The interposed accept(): libzmq really calls it, and it closes connections beyond the limit.
#include "gossip/zmq/accept_limit.hpp"

#include <limits>
#include <poll.h>
#include <string>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include <vector>

#include <gtest/gtest.h>

#include "gossip/zmq/cppzmq.hpp"

namespace memberd {
namespace {

constexpr std::size_t kNoLimit = std::numeric_limits<std::size_t>::max();

// A socket of libzmq that listens on a path.
class Listener {
  public:
    Listener()
        : path_("/tmp/memberd-guards-" + std::to_string(getpid())),
          context_(ZmqContext::create()),
          socket_(ZmqSocket::open(context_->get(), zmq::socket_type::router)) {
        (*socket_)->bind("ipc://" + path_);
    }

    Listener(const Listener&) = delete;
    Listener& operator=(const Listener&) = delete;

    ~Listener() {
        set_accept_limits({kNoLimit, kNoLimit, kNoLimit, kNoLimit});
        unlink(path_.c_str());
    }

    [[nodiscard]] int connect() const {
        sockaddr_un address{};
        address.sun_family = AF_UNIX;
        path_.copy(address.sun_path, sizeof address.sun_path - 1);
        const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
        EXPECT_EQ(::connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
        return fd;
    }

  private:
    std::string path_;
    Result<ZmqContext> context_;
    Result<ZmqSocket> socket_;
};

// Waits until libzmq greets the client or closes its connection.
bool is_greeted(int fd) {
    char first = 0;
    return read(fd, &first, 1) == 1;
}

void close_all(const std::vector<int>& fds) {
    for (const int fd : fds) {
        close(fd);
    }
}

TEST(LibzmqGuards, ClosesLocalConnectionsBeyondTheLimitAndAcceptsThemLater) {
    const Listener listener;
    const std::uint64_t turned_away = local_connections().turned_away;
    set_accept_limits({2, kNoLimit, kNoLimit, kNoLimit});

    const std::vector<int> clients{listener.connect(), listener.connect(), listener.connect()};
    EXPECT_TRUE(is_greeted(clients[0]));
    EXPECT_TRUE(is_greeted(clients[1]));
    EXPECT_FALSE(is_greeted(clients[2]));
    EXPECT_EQ(local_connections().open, 2U);
    EXPECT_EQ(local_connections().turned_away, turned_away + 1);

    close_all(clients);
    while (local_connections().open > 0) {  // until libzmq has noticed
        poll(nullptr, 0, 1);
    }
    const int later = listener.connect();
    EXPECT_TRUE(is_greeted(later));
    close(later);
}

TEST(LibzmqGuards, WithoutAFreeDescriptorLibzmqGoesOn) {
    const Listener listener;
    set_accept_limits({kNoLimit, kNoLimit, kNoLimit, kNoLimit});
    std::vector<int> files{listener.connect()};
    EXPECT_TRUE(is_greeted(files[0]));
    const int waiting = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    rlimit limit{};
    getrlimit(RLIMIT_NOFILE, &limit);
    const rlimit few{64, limit.rlim_max};
    setrlimit(RLIMIT_NOFILE, &few);
    for (int fd = dup(files[0]); fd >= 0; fd = dup(files[0])) {
        files.push_back(fd);
    }

    sockaddr_un address{};
    socklen_t size = sizeof address;
    getpeername(files[0], reinterpret_cast<sockaddr*>(&address), &size);
    EXPECT_EQ(connect(waiting, reinterpret_cast<const sockaddr*>(&address), size), 0);
    EXPECT_FALSE(is_greeted(waiting));

    setrlimit(RLIMIT_NOFILE, &limit);
    close_all(files);
    close(waiting);
    const int later = listener.connect();
    EXPECT_TRUE(is_greeted(later));
    close(later);
}

TEST(LibzmqGuards, LeaveDescriptorsForTheAgentItself) {
    const AcceptLimits usual = share_descriptors(1024);
    EXPECT_EQ(usual.local, 448U);
    EXPECT_EQ(usual.remote, 224U);
    EXPECT_EQ(usual.http, 112U);
    EXPECT_EQ(usual.anyone, 112U);
    EXPECT_EQ(share_descriptors(64).local, 16U);
    EXPECT_EQ(share_descriptors(1'000'000).local, kLocalConnectionsMax);
}

}  // namespace
}  // namespace memberd
