// The agent's answer to the request `ping`.
#include "membership/agent/api/pings.hpp"

#include <gtest/gtest.h>

#include "tests/support/unit/core_rig.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;
using tests::request;

class PingsTest : public ::testing::Test {
  protected:
    PingsTest() { rig.add_member("a", 1); }

    void ping(std::string_view name) {
        pings.serve(rig.program, request("ping", {{"name", name}}));
    }

    tests::CoreRig rig;
    Pings pings{rig.core};
};

TEST_F(PingsTest, AnswerWithTheRoundTripOrWithoutOne) {
    ping("a");
    ping("a");
    EXPECT_FALSE(rig.reply());
    EXPECT_EQ(rig.core.out.sends.size(), 2);

    pings.on_probe_result({1, true, 2ms});
    rig.pass(2999ms);
    pings.advance();
    const auto answered = rig.reply();
    EXPECT_FALSE(rig.reply());
    rig.pass(1ms);
    pings.advance();
    const auto late = rig.reply();

    EXPECT_EQ(
        *answered,
        (Document{{"name", "a"}, {"address", "127.0.0.1:1"}, {"answered", true}, {"rtt_ms", 2.0}}));
    EXPECT_EQ(late->at("answered"), false);
    EXPECT_EQ(late->at("rtt_ms"), Document());
}

TEST_F(PingsTest, AnswerAtOnceForThisMemberAndRefuseUnknownOnes) {
    ping("me");
    ping("nobody");
    pings.serve(rig.program, request("ping", {{"names", "a"}}));

    EXPECT_EQ(rig.reply()->at("answered"), true);
    EXPECT_EQ(*rig.reply(), "unknown_member");
    EXPECT_EQ(*rig.reply(), "bad_request");
}

}  // namespace
}  // namespace memberd
