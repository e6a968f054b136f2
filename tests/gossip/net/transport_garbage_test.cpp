// The transport with unknown programs that send garbage, use other protocols, or flood it.
#include <arpa/inet.h>
#include <cstring>
#include <netinet/in.h>
#include <poll.h>
#include <random>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>

#include <gtest/gtest.h>

#include "gossip/zmq/cppzmq.hpp"
#include "tests/support/net/peer_process.hpp"
#include "tests/support/net/transport_node.hpp"

namespace memberd::tests {
namespace {

// A TCP connection of a program that doesn't speak ZeroMQ.
class RejectedPeer {
  public:
    explicit RejectedPeer(const Endpoint& to)
        : fd_(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)) {
        sockaddr_in address{};
        address.sin_family = AF_INET;
        address.sin_port = htons(to.port);
        address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        static_cast<void>(connect(fd_, reinterpret_cast<sockaddr*>(&address), sizeof address));
        pollfd writable{fd_, POLLOUT, 0};
        poll(&writable, 1, 1000);
    }

    RejectedPeer(const RejectedPeer&) = delete;
    RejectedPeer& operator=(const RejectedPeer&) = delete;

    RejectedPeer(RejectedPeer&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}

    RejectedPeer& operator=(RejectedPeer&&) = delete;

    ~RejectedPeer() {
        if (fd_ >= 0) {
            close(fd_);
        }
    }

    void say(std::string_view bytes) {
        const auto sent = send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
        said_ += sent > 0 ? static_cast<std::size_t>(sent) : 0;
    }

    // Closes the connection with a reset. Returns whether it was open.
    [[nodiscard]] bool reset() {
        int error = 1;
        socklen_t size = sizeof error;
        getsockopt(fd_, SOL_SOCKET, SO_ERROR, &error, &size);
        const linger at_once{1, 0};
        setsockopt(fd_, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
        close(std::exchange(fd_, -1));
        return error == 0;
    }

    [[nodiscard]] std::size_t said() const { return said_; }

    // Whether the other side has closed the connection.
    [[nodiscard]] bool is_sent_away() {
        char bytes[256];
        while (true) {
            const auto size = recv(fd_, bytes, sizeof bytes, 0);
            if (size == 0 || (size < 0 && errno != EAGAIN)) {
                return true;
            }
            if (size < 0) {
                return false;
            }
        }
    }

  private:
    int fd_;
    std::size_t said_ = 0;
};

// A program that speaks ZeroMQ, but not as members do.
class ZmqStranger {
  public:
    explicit ZmqStranger(const Endpoint& to, const std::string& routing_id = "")
        : context_(*ZmqContext::create()),
          socket_(*ZmqSocket::open(context_.get(), zmq::socket_type::dealer)) {
        if (!routing_id.empty()) {
            socket_->set(zmq::sockopt::routing_id, routing_id);
        }
        socket_->connect("tcp://" + to_string(to));
    }

    void say(const std::vector<std::string>& frames) {
        for (std::size_t i = 0; i < frames.size(); ++i) {
            const auto more =
                i + 1 < frames.size() ? zmq::send_flags::sndmore : zmq::send_flags::none;
            EXPECT_TRUE(socket_->send(zmq::buffer(frames[i]), more));
        }
    }

  private:
    ZmqContext context_;
    ZmqSocket socket_;
};

std::string random_bytes(std::mt19937_64& random, std::size_t size) {
    std::string bytes(size, '\0');
    for (char& byte : bytes) {
        byte = static_cast<char>(random() & 0xffU);
    }
    return bytes;
}

bool is_served(TransportNode& node, const std::string& text) {
    TransportNode member = make_node();
    member.send(node.endpoint(), text);
    return run_until({&member, &node}, [&] { return member.has_answer(text); });
}

// Each is at least as long as ZMTP's greeting (64 bytes), so that libzmq doesn't wait for more, or
// is a whole greeting of an older version.
std::vector<std::string> garbage() {
    const std::string filler(64, 'A');
    std::string null_handshake("\xff\0\0\0\0\0\0\0\x01\x7f\x03\0NULL", 16);
    null_handshake.resize(64, '\0');
    return {
        "GET / HTTP/1.1\r\nHost: member\r\nUser-Agent: somebody\r\nAccept: */*\r\n\r\n" + filler,
        std::string("\x01\x00\x02\x00x", 5) + filler,  // ZMTP 1.0: delivers "x"
        std::string("\xff\0\0\0\0\0\0\0\x01\x7f\x01\x05\0\0", 14) + filler,  // ZMTP 2.0
        std::string("\xff\0\0\0\0\0\0\0\x01\x7f\x03\0XXXX", 16) + filler,    // unknown mechanism
        null_handshake + std::string("\x04\x05XXXXX", 7) + filler,           // unknown command
        null_handshake + std::string("\x04\xff", 2) + filler,
        null_handshake + std::string("\0\x05hello", 7) + filler,  // a message before the handshake
    };
}

// Takes 9 s.
TEST(TransportGarbage, IsNotDeliveredAndItsSenderIsDisconnected) {
    TransportNode node = make_node();
    std::mt19937_64 random{1};
    std::vector<std::string> lines = garbage();
    for (int i = 0; i < 50; ++i) {
        lines.push_back(random_bytes(random, 64 + random() % 1000));
    }
    std::vector<RejectedPeer> strangers;
    for (const std::string& line : lines) {
        strangers.emplace_back(node.endpoint()).say(line);
        ASSERT_EQ(strangers.back().said(), line.size()) << "the fault did not take hold";
    }

    EXPECT_TRUE(is_served(node, "meanwhile"));
    for (std::size_t i = 0; i < strangers.size(); ++i) {
        // If a greeting announces more data than follows, the handshake times out.
        EXPECT_TRUE(run_until({&node}, [&] { return strangers[i].is_sent_away(); })) << i;
    }

    EXPECT_EQ(node.requests, std::vector<std::string>{"meanwhile"});
    EXPECT_TRUE(is_served(node, "after"));
}

// Takes 9 s.
TEST(TransportGarbage, SilentProgramsDelayNobodyAndAreDisconnected) {
    TransportNode node = make_node();
    std::vector<RejectedPeer> strangers;
    strangers.reserve(100);
    for (int i = 0; i < 100; ++i) {
        strangers.emplace_back(node.endpoint()).say(std::string_view("\xff\0\0\0\0\0", 6));
    }

    EXPECT_TRUE(is_served(node, "meanwhile"));
    EXPECT_FALSE(strangers.back().is_sent_away()) << "the fault did not take hold";
    for (RejectedPeer& stranger : strangers) {
        ASSERT_TRUE(run_until({&node}, [&] { return stranger.is_sent_away(); }));
    }
    EXPECT_EQ(node.requests.size(), 1U);
}

TEST(TransportGarbage, ConnectionsThatAreResetAtOnceCauseNoHarm) {
    TransportNode node = make_node();
    for (int i = 0; i < 1000; ++i) {
        RejectedPeer stranger(node.endpoint());
        ASSERT_TRUE(stranger.reset());
    }
    run_for({&node}, 100ms);

    EXPECT_TRUE(is_served(node, "after"));
    EXPECT_EQ(node.requests.size(), 1U);
}

TEST(TransportGarbage, EmptyMessagesAreCountedAsViolations) {
    TransportNode node = make_node();
    ZmqStranger stranger(node.endpoint());

    stranger.say({""});
    stranger.say({""});
    stranger.say({"whole"});
    ASSERT_TRUE(run_until({&node}, [&] { return !node.requests.empty(); }));

    EXPECT_EQ(node.requests, std::vector<std::string>{"whole"});
    EXPECT_EQ(node.transport().counters().protocol_violations, 2U);
}

// libzmq would keep all frames of a message until the last one arrives.
TEST(TransportGarbage, WhoeverBeginsAMessageOfSeveralFramesIsDisconnected) {
    TransportNode node = make_node();
    ZmqStranger stranger(node.endpoint());

    stranger.say({"whole"});
    stranger.say({"one", "two"});
    EXPECT_EQ(disconnected_sender(node), "127.0.0.1");
    EXPECT_TRUE(run_until({&node}, [&] { return !node.requests.empty(); }));

    EXPECT_EQ(node.requests, std::vector<std::string>{"whole"});
    EXPECT_EQ(node.transport().counters().protocol_violations, 0U);
}

TEST(TransportGarbage, PeersThatChooseTheirOwnIdAreIgnored) {
    TransportNode node = make_node();
    ZmqStranger stranger(node.endpoint(), "c12345678");

    stranger.say({"hello"});

    EXPECT_TRUE(
        run_until({&node}, [&] { return node.transport().counters().protocol_violations == 1; }));
    EXPECT_TRUE(node.requests.empty());
    EXPECT_TRUE(is_served(node, "after"));
}

// ZMTP's greeting and a READY command with this routing id, as a DEALER socket sends them.
std::string zmtp_hello(const std::string& routing_id) {
    std::string greeting("\xff\0\0\0\0\0\0\0\0\x7f\x03\0NULL", 16);
    greeting.resize(64, '\0');
    std::string ready(
        "\x05READY\x0bSocket-Type\0\0\0\x06"
        "DEALER\x08Identity\0\0\0",
        40);
    ready += static_cast<char>(routing_id.size()) + routing_id;
    return greeting + '\x04' + static_cast<char>(ready.size()) + ready;
}

// The id that libzmq gives to the next peer without an id of its own: a zero byte and a counter.
std::uint32_t anonymous_id(const Endpoint& peer) {
    TransportNode node = make_node();
    node.send(peer, "id");
    EXPECT_TRUE(run_until({&node}, [&] { return !node.answers.empty(); }));
    return ntohl(static_cast<std::uint32_t>(std::stoull(node.answers.front())));
}

// If a program claims the id that libzmq would use next, libzmq aborts the process. So another
// process must not be able to guess that id.
TEST(TransportGarbage, NobodyCanClaimTheIdOfTheNextPeer) {
    const Endpoint first = loopback(free_port());
    PeerProcess first_process(first.port);
    const std::uint32_t id = anonymous_id(first);
    const Endpoint second = loopback(free_port());
    PeerProcess second_process(second.port);

    std::vector<RejectedPeer> strangers;
    for (std::uint32_t i = 0; i < 64; ++i) {
        const std::uint32_t claimed = htonl(id - 4 + i);
        std::string routing_id(1 + sizeof claimed, '\0');
        std::memcpy(routing_id.data() + 1, &claimed, sizeof claimed);
        strangers.emplace_back(second).say(zmtp_hello(routing_id));
    }
    TransportNode node = make_node();
    for (const char* text : {"one", "two"}) {
        node.send(second, text, true);
        EXPECT_TRUE(run_until({&node}, [&] { return node.has_answer(text); }));
    }

    EXPECT_TRUE(second_process.is_running());
    EXPECT_FALSE(strangers.back().is_sent_away()) << "the claims were not heard";
}

TEST(TransportGarbage, AHugeFrameIsNotDelivered) {
    TransportNode node = make_node();
    ZmqStranger stranger(node.endpoint());
    stranger.say({"small"});
    ASSERT_TRUE(run_until({&node}, [&] { return node.requests.size() == 1; }));

    stranger.say({std::string(2 * ZmqTransport::kMessageBytesMax, 'x')});
    stranger.say({"behind it"});  // libzmq drops it with the connection, then connects again
    run_for({&node}, 300ms);

    for (const std::string& request : node.requests) {
        EXPECT_LE(request.size(), ZmqTransport::kMessageBytesMax);
    }
    EXPECT_TRUE(is_served(node, "after"));
}

TEST(TransportGarbage, AFloodOfMessagesDoesNotBlockReceive) {
    TransportNode node = make_node();
    ZmqStranger stranger(node.endpoint());
    for (int i = 0; i < 500; ++i) {
        stranger.say({""});
    }
    ASSERT_TRUE(
        run_until({&node}, [&] { return node.transport().counters().protocol_violations > 0; }));

    // Each call reads a limited number of messages, and the socket stays readable.
    std::uint64_t before = node.transport().counters().protocol_violations;
    for (int i = 0; i < 100; ++i) {
        EXPECT_FALSE(node.transport().receive());
        const std::uint64_t now = node.transport().counters().protocol_violations;
        EXPECT_LE(now - before, 64U);
        before = now;
    }
    EXPECT_TRUE(
        run_until({&node}, [&] { return node.transport().counters().protocol_violations == 500; }));
}

// Takes 9 s.
TEST(TransportGarbage, ProgramsThatWouldUseUpTheDescriptorsAreTurnedAway) {
    const Endpoint peer = loopback(free_port());
    PeerProcess process(peer.port, 128);
    TransportNode node = make_node();
    node.send(peer, "before");
    ASSERT_TRUE(run_until({&node}, [&] { return node.has_answer("before"); }));

    std::vector<RejectedPeer> strangers;
    strangers.reserve(300);
    for (int i = 0; i < 300; ++i) {
        strangers.emplace_back(peer);
    }
    for (RejectedPeer& stranger : strangers) {
        ASSERT_TRUE(run_until({&node}, [&] { return stranger.is_sent_away(); }));
    }
    strangers.clear();

    ASSERT_TRUE(process.is_running());
    int tries = 0;
    ASSERT_TRUE(run_until({&node}, [&] {
        if (++tries % 100 == 0) {
            node.send(peer, "stats", true);
        }
        return node.answers.size() > 1;
    }));
    const std::string stats = node.answers.back();
    EXPECT_NE(stats.substr(stats.find(' ') + 1), "0") << "nobody was turned away: " << stats;
}

}  // namespace
}  // namespace memberd::tests
