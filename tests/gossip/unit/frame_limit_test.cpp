// The interposed recv() ends connections with endless messages, or with an old ZMTP greeting.
#include "gossip/zmq/frame_limit.hpp"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include <gtest/gtest.h>

namespace memberd {
namespace {

std::string greeting(std::string_view mechanism) {
    std::string bytes("\xff\0\0\0\0\0\0\0\0\x7f\x03\0", 12);
    bytes += mechanism;
    bytes.resize(64);
    return bytes;
}

std::string frame(unsigned flags, std::size_t size) {
    std::string bytes{static_cast<char>(flags)};
    for (int shift = (flags & 2U) != 0 ? 56 : 0; shift >= 0; shift -= 8) {
        bytes += static_cast<char>(size >> static_cast<unsigned>(shift));
    }
    return bytes + std::string(size, '\x01');  // Content that looks like the beginning of a frame.
}

// How much of it may pass if it arrives in parts of this size.
std::size_t accepted(std::string_view bytes, std::size_t part) {
    MessageWatch watch;
    std::size_t sum = 0;
    while (sum < bytes.size()) {
        const std::size_t size = std::min(part, bytes.size() - sum);
        const std::size_t now =
            watch.accept({reinterpret_cast<const std::uint8_t*>(bytes.data()) + sum, size});
        sum += now;
        if (now < size) {
            break;
        }
    }
    return sum;
}

TEST(EndlessMessages, ConnectionsEndBeforeTheFirstFrameThatAnnouncesAnother) {
    const std::string good = greeting("NULL") + frame(4, 25) + frame(0, 0) + frame(0, 255) +
                             frame(2, 70'000) + frame(0, 1);
    for (const std::size_t part : {1U, 7U, 64U, 8192U, 1'000'000U}) {
        EXPECT_EQ(accepted(good, part), good.size()) << part;
        EXPECT_EQ(accepted(good + frame(1, 0) + frame(0, 0), part), good.size()) << part;
        EXPECT_EQ(accepted(good + frame(3, 300) + frame(0, 0), part), good.size()) << part;
    }
}

TEST(EndlessMessages, EncryptedConnectionsEndIfTheProgramTakesNothing) {
    const std::string message(60'000, '\x01');
    const auto* const bytes = reinterpret_cast<const std::uint8_t*>(message.data());
    MessageWatch watch;
    const std::string begin = greeting("CURVE");
    watch.accept({reinterpret_cast<const std::uint8_t*>(begin.data()), begin.size()});
    for (int i = 0; i < 100; ++i) {
        ASSERT_EQ(watch.accept({bytes, message.size()}), message.size());
        watch.note_taken();
    }

    std::size_t untaken = 0;
    while (untaken < std::size_t{2} * MessageWatch::kUntakenBytesMax &&
           watch.accept({bytes, message.size()}) == message.size()) {
        untaken += message.size();
    }

    EXPECT_GE(untaken, MessageWatch::kUntakenBytesMax);
    EXPECT_LE(untaken, MessageWatch::kUntakenBytesMax + message.size());
    EXPECT_EQ(watch.accept({bytes, 1}), 0U) << "it has ended";
    watch.reset();
    EXPECT_EQ(watch.accept({bytes, 1}), 1U) << "another connection";
}

TEST(EndlessMessages, LibzmqReadsNothingAfterAGreetingOfAnotherVersion) {
    const std::string endless = frame(3, 300);
    const auto offer = [](MessageWatch& watch, std::string_view bytes) {
        return watch.accept({reinterpret_cast<const std::uint8_t*>(bytes.data()), bytes.size()});
    };
    for (const auto& [at, byte] : {std::pair(10U, 0), {10U, 1}, {10U, 2}, {9U, 0}, {0U, 1}}) {
        std::string begin = greeting("NULL").substr(0, 12);
        begin[at] = static_cast<char>(byte);
        MessageWatch watch;
        ASSERT_EQ(offer(watch, begin), begin.size());

        watch.note_greeted();

        EXPECT_EQ(offer(watch, endless), 0U) << at << ' ' << byte;
        watch.reset();
        EXPECT_EQ(offer(watch, "GET /"), 5U);
        EXPECT_EQ(offer(watch, endless), endless.size()) << "the next connection isn't libzmq's";
    }
}

TEST(EndlessMessages, OtherProtocolsPass) {
    for (const std::string& begin : {std::string("HTTP/1.1 200 OK\r\n"), std::string(1, '\xff')}) {
        const std::string bytes = begin + std::string(3'000'000, '\0') + std::string(1000, '\x01');
        EXPECT_EQ(accepted(bytes, 8192), bytes.size());
    }
}

}  // namespace
}  // namespace memberd
