// The DNS server alone: how long its answers over UDP are, and when it closes a TCP connection.
#include "membership/servers/dns/dns_server.hpp"

#include <algorithm>
#include <string>
#include <sys/socket.h>
#include <thread>
#include <vector>

#include <gtest/gtest.h>

#include "gossip/zmq/socket_address.hpp"
#include "membership/os/os_clock.hpp"
#include "tests/support/net/ports.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;
using namespace std::string_literals;

class DnsServerTest : public testing::Test {
  protected:
    static constexpr int kInstanceCount = 200;

    DnsServerTest() {
        Members members;
        for (int i = 0; i < kInstanceCount; ++i) {
            MemberInfo member;
            member.name = "ip-192-0-2-" + std::to_string(i) + ".eu-central-1.compute.internal";
            member.address = "192.0.2." + std::to_string(i) + ":1";
            member.services.emplace_back().service = "web";
            members.emplace(member.name, member);
        }
        auto snapshot = std::make_shared<Snapshot>();
        snapshot->view = std::make_shared<SharedView>(View(1, 1, "", std::move(members)));
        snapshot->initial_sync = InitialSyncState::Done;
        EXPECT_TRUE(board_.post(snapshot));
        Endpoint address = parse_endpoint("127.0.0.1:1").value();
        address.port = tests::free_port();  // A port that the system chooses may be taken for TCP.
        server_ = *DnsServer::start({address, "t"}, board_);
    }

    [[nodiscard]] OwnedFd connected(int type) const {
        OwnedFd fd(socket(AF_INET, type | SOCK_CLOEXEC, 0));
        const SocketAddress to = socket_address(server_->bound());
        EXPECT_EQ(connect(fd.get(), reinterpret_cast<const sockaddr*>(&to.storage), to.size), 0);
        const timeval timeout{20, 0};
        setsockopt(fd.get(), SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
        return fd;
    }

    static std::string reply_to(const OwnedFd& fd, const std::string& bytes) {
        send(fd.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
        std::string reply(65536, '\0');
        const ssize_t count = recv(fd.get(), reply.data(), reply.size(), 0);
        return reply.substr(0, static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
    }

    static bool is_answered_over_tcp(const OwnedFd& fd) {
        return !reply_to(fd, "\0\23\0\1\1\0\0\1\0\0\0\0\0\0\1t\0\0\6\0\1"s).empty();
    }

    SnapshotBoard board_;
    std::unique_ptr<DnsServer> server_;
};

TEST_F(DnsServerTest, AClientOnLoopbackGetsAsLongADatagramAsItAccepts) {
    const auto reply_up_to = [this](const std::string& size) {
        return reply_to(connected(SOCK_DGRAM),
                        "\0\1\1\0\0\1\0\0\0\0\0\1\3web\7service\1t\0\0\41\0\1\0\0\51"s + size +
                            std::string(6, '\0'));
    };

    const std::string cut = reply_up_to("\x20\0"s);
    ASSERT_GT(cut.size(), 8100U);
    EXPECT_LE(cut.size(), 8192U);
    EXPECT_NE(cut[2] & 2, 0) << "the TC bit";

    const std::string whole = reply_up_to("\xff\xff");
    ASSERT_GT(whole.size(), 8192U);
    EXPECT_EQ(whole[2] & 2, 0) << "the TC bit";
    EXPECT_EQ(static_cast<std::uint8_t>(whole[7]), kInstanceCount);
}

TEST_F(DnsServerTest, ABusyConnectionStaysOpenAndAnIdleOneIsClosed) {
    const OwnedFd idle = connected(SOCK_STREAM);
    const OwnedFd busy = connected(SOCK_STREAM);
    for (int i = 0; i < 12; ++i) {
        std::this_thread::sleep_for(500ms);
        ASSERT_TRUE(is_answered_over_tcp(busy)) << i;
    }
    EXPECT_FALSE(is_answered_over_tcp(idle));
}

TEST_F(DnsServerTest, IdleConnectionsMakeRoomForANewClientAndABusyOneStays) {
    const OwnedFd busy = connected(SOCK_STREAM);
    std::vector<OwnedFd> idle;
    for (int i = 0; i < 20; ++i) {
        const Instant begin = os_now();
        ASSERT_TRUE(is_answered_over_tcp(idle.emplace_back(connected(SOCK_STREAM)))) << i;
        EXPECT_LT(os_now() - begin, 2s) << i;
        ASSERT_TRUE(is_answered_over_tcp(busy)) << i;
    }
    EXPECT_FALSE(is_answered_over_tcp(idle.front()));
}

TEST_F(DnsServerTest, AllConnectionsStayWhileNoClientWaits) {
    std::vector<OwnedFd> clients(16);
    for (OwnedFd& client : clients) {
        client = connected(SOCK_STREAM);
    }
    std::this_thread::sleep_for(800ms);
    EXPECT_TRUE(std::ranges::all_of(clients, is_answered_over_tcp));
}

TEST_F(DnsServerTest, EachClientOfABurstGetsItsAnswer) {
    std::vector<OwnedFd> clients(40);
    for (OwnedFd& client : clients) {
        client = connected(SOCK_STREAM);
        send(client.get(), "\0\14\0\1\0\0\0\0\0\0\0\0\0\0", 14, MSG_NOSIGNAL);
    }
    for (OwnedFd& client : clients) {
        EXPECT_FALSE(reply_to(client, "").empty());
        client = OwnedFd();
    }
}

}  // namespace
}  // namespace memberd::tests
