// A program that embeds a member uses ZeroMQ itself, through the same copy of libzmq.
#include <array>
#include <atomic>
#include <string>
#include <vector>

#include <gtest/gtest.h>
#include <zmq.h>

#include "membership/cluster.hpp"
#include "tests/support/net/agent_process.hpp"
#include "tests/support/net/ports.hpp"

namespace memberd::tests {
namespace {

class OwnSocketsTest : public ::testing::Test {
  protected:
    using Frames = std::vector<std::string>;

    void TearDown() override {
        zmq_close(router);
        zmq_close(dealer);
        zmq_ctx_term(context);
    }

    static void set_option(void* socket, int option, int value) {
        EXPECT_EQ(zmq_setsockopt(socket, option, &value, sizeof value), 0);
    }

    [[nodiscard]] void* open_socket(int type) const {
        void* const socket = zmq_socket(context, type);
        set_option(socket, ZMQ_LINGER, 0);
        set_option(socket, ZMQ_RCVTIMEO, 30'000);
        return socket;
    }

    static void send_all(void* socket, const Frames& frames) {
        for (const std::string& frame : frames) {
            const int flags = &frame == &frames.back() ? 0 : ZMQ_SNDMORE;
            EXPECT_GE(zmq_send(socket, frame.data(), frame.size(), flags), 0);
        }
    }

    static Frames receive_all(void* socket) {
        Frames frames;
        zmq_msg_t frame;
        zmq_msg_init(&frame);
        while ((frames.empty() || zmq_msg_more(&frame) != 0) &&
               zmq_msg_recv(&frame, socket, 0) >= 0) {
            frames.emplace_back(static_cast<char*>(zmq_msg_data(&frame)), zmq_msg_size(&frame));
        }
        zmq_msg_close(&frame);
        return frames;
    }

    // The message is larger than any that a member accepts.
    void expect_echo() {
        const std::string address = "tcp://127.0.0.1:" + std::to_string(free_port());
        ASSERT_EQ(zmq_bind(router, address.c_str()), 0);
        ASSERT_EQ(zmq_connect(dealer, address.c_str()), 0);
        const Frames message{"", "topic", std::string(3'000'000, 'x'), "end"};
        for (int i = 0; i < 2; ++i) {
            send_all(dealer, message);
            const Frames request = receive_all(router);
            ASSERT_EQ(request.size(), 1 + message.size());
            send_all(router, request);
            ASSERT_TRUE(receive_all(dealer) == message);
        }
        EXPECT_FALSE(has_disconnected);
    }

    std::atomic<bool> has_disconnected = false;
    const std::string listen = "127.0.0.1:" + std::to_string(free_port());
    const Cluster cluster = join({.listen = listen, .on_log = [this](LogLevel, auto line) {
                                      if (line.contains("disconnected 127.0.0.1")) {
                                          has_disconnected = true;
                                      }
                                  }});
    void* const context = zmq_ctx_new();
    void* const router = open_socket(ZMQ_ROUTER);
    void* const dealer = open_socket(ZMQ_DEALER);
};

TEST_F(OwnSocketsTest, ARouterAndADealerExchangeMultipartMessages) {
    expect_echo();
}

TEST_F(OwnSocketsTest, EncryptedOnesDoToo) {
    std::array<char, 41> open{};
    std::array<char, 41> secret{};
    ASSERT_EQ(zmq_curve_keypair(open.data(), secret.data()), 0);
    set_option(router, ZMQ_CURVE_SERVER, 1);
    ASSERT_EQ(zmq_setsockopt(router, ZMQ_CURVE_SECRETKEY, secret.data(), secret.size()), 0);
    ASSERT_EQ(zmq_setsockopt(dealer, ZMQ_CURVE_SERVERKEY, open.data(), open.size()), 0);
    ASSERT_EQ(zmq_setsockopt(dealer, ZMQ_CURVE_PUBLICKEY, open.data(), open.size()), 0);
    ASSERT_EQ(zmq_setsockopt(dealer, ZMQ_CURVE_SECRETKEY, secret.data(), secret.size()), 0);

    expect_echo();
}

TEST_F(OwnSocketsTest, TheMembersPortStillRefusesThem) {
    ASSERT_EQ(zmq_connect(dealer, ("tcp://" + listen).c_str()), 0);

    send_all(dealer, {"one", "two"});

    EXPECT_TRUE(eventually(std::chrono::seconds(30), [this] { return has_disconnected.load(); }));
}

}  // namespace
}  // namespace memberd::tests
