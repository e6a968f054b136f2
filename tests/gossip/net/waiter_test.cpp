// A waiter must notice every message, although libzmq reports news only once.
#include "gossip/zmq/waiter.hpp"

#include <chrono>
#include <string>
#include <sys/eventfd.h>
#include <thread>
#include <unistd.h>
#include <utility>

#include <gtest/gtest.h>

#include "gossip/zmq/cppzmq.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

struct Pair {
    Pair()
        : context(ZmqContext::create().value()),
          near(ZmqSocket::open(context.get(), zmq::socket_type::pair).value()),
          far(ZmqSocket::open(context.get(), zmq::socket_type::pair).value()) {
        near->bind("inproc://pair");
        far->connect("inproc://pair");
        waiter.add(near);
    }

    static void send(const ZmqSocket& from, const std::string& text) {
        EXPECT_EQ(send_frames(from, {zmq::buffer(text)}), Sending::Queued);
    }

    std::string next() {
        zmq::message_t frame;
        return near.receive(frame) ? frame.to_string() : "nothing";
    }

    ZmqContext context;
    ZmqSocket near;
    ZmqSocket far;
    Waiter waiter;
};

TEST(Waiter, ReturnsWhenAMessageArrives) {
    Pair pair;
    EXPECT_FALSE(pair.waiter.wait(0ms));
    std::thread sender([&] {
        std::this_thread::sleep_for(20ms);
        Pair::send(pair.far, "late");
    });
    EXPECT_TRUE(pair.waiter.wait(60s));
    sender.join();
    EXPECT_EQ(pair.next(), "late");
    EXPECT_EQ(pair.next(), "nothing");
    EXPECT_FALSE(pair.waiter.wait(1ms));
}

TEST(Waiter, FindsWhatIsLeftInTheQueue) {
    Pair pair;
    Pair::send(pair.far, "first");
    Pair::send(pair.far, "second");
    for (const char* text : {"first", "second"}) {
        EXPECT_TRUE(pair.waiter.wait(60s));
        EXPECT_EQ(pair.next(), text);
    }
    EXPECT_FALSE(pair.waiter.wait(0ms));
}

// To send, libzmq also looks for received messages. After that, the socket's descriptor is silent
// although a message waits.
TEST(Waiter, FindsAMessageThatCameBeforeSending) {
    Pair pair;
    for (int i = 0; i < 100; ++i) {
        EXPECT_FALSE(pair.waiter.wait(0ms));
        Pair::send(pair.far, "request");
        std::this_thread::sleep_for(2ms);  // libzmq looks at most once in a millisecond
        Pair::send(pair.near, "other");
        ASSERT_TRUE(pair.waiter.wait(1s)) << "round " << i;
        EXPECT_EQ(pair.next(), "request");
    }
}

TEST(Waiter, ReturnsWhenAFileCanBeRead) {
    Pair pair;
    const int fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    pair.waiter.add(fd);
    EXPECT_FALSE(pair.waiter.wait(0ms));
    EXPECT_EQ(eventfd_write(fd, 1), 0);
    EXPECT_TRUE(pair.waiter.wait(60s));
    EXPECT_EQ(pair.next(), "nothing");
    Pair::send(pair.far, "text");
    EXPECT_TRUE(pair.waiter.wait(60s));
    EXPECT_EQ(pair.next(), "text");
    close(fd);
}

}  // namespace
}  // namespace memberd
