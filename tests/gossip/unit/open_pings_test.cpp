// Which ack answers which ping.
#include "gossip/core/open_pings.hpp"

#include <gtest/gtest.h>

#include "tests/support/unit/start.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

OpenPing asked(std::uint32_t sequence, PingPurpose purpose, std::uint64_t instance) {
    OpenPing open_ping;
    open_ping.sequence = sequence;
    open_ping.purpose = purpose;
    open_ping.instance = instance;
    open_ping.sent = kStart;
    open_ping.until = kStart + 20s;
    return open_ping;
}

TEST(OpenPings, AnAckIsTakenOnceAndOnlyFromTheRunThatWasAsked) {
    OpenPings open_pings;
    open_pings.add(kStart, asked(1, PingPurpose::Return, 7));
    open_pings.add(kStart, asked(2, PingPurpose::NameCheck, 0));

    EXPECT_FALSE(open_pings.take_ping(kStart, 1, 8));
    ASSERT_TRUE(open_pings.take_ping(kStart, 1, 7));
    EXPECT_FALSE(open_pings.take_ping(kStart, 1, 7));
    EXPECT_EQ(open_pings.take_ping(kStart, 2, 8)->purpose, PingPurpose::NameCheck);
}

TEST(OpenPings, AnAckDoesNotAnswerAPingReq) {
    OpenPings open_pings;
    OpenPing open_ping = asked(1, PingPurpose::Detector, 7);
    open_ping.about = 3;
    open_pings.add(kStart, open_ping);

    EXPECT_FALSE(open_pings.take_ping(kStart, 1, 7));
    EXPECT_TRUE(open_pings.take_ping_req(kStart, 1, 7));
}

TEST(OpenPings, WithoutAnswersTheTableStaysBounded) {
    OpenPings open_pings;
    for (std::uint32_t i = 1; i <= 10'000; ++i) {
        open_pings.add(kStart, asked(i, PingPurpose::Detector, 7));
    }
    EXPECT_EQ(open_pings.all().size(), 4096U);
    EXPECT_TRUE(open_pings.take_ping(kStart, 10'000, 7)) << "a peer that answers would seem silent";
    EXPECT_FALSE(open_pings.take_ping(kStart + 21s, 9'999, 7));

    open_pings.add(kStart + 21s, asked(10'001, PingPurpose::Detector, 7));
    EXPECT_EQ(open_pings.all().size(), 1U);
}

}  // namespace
}  // namespace memberd
