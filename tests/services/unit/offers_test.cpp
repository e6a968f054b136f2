// An instance that is registered while the agent restarts isn't reported as too large.
#include "membership/addons/services/registry/offers.hpp"

#include <array>
#include <sys/socket.h>
#include <unistd.h>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/unit/core_rig.hpp"

namespace memberd {
namespace {

TEST(Offers, AnInstanceThatArrivesDuringARestartIsNotReportedAsTooLarge) {
    tests::CoreRig rig;
    std::array<int, 2> ends{};
    ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()), 0);
    Offers offers(rig.core, LocalServices::create(ends[1], "me").value());
    rig.core.is_stopping = true;
    rig.core.engine.announce_restart(rig.core.now, rig.core.out);

    const std::string_view line = "{\"op\": \"serve\", \"service\": \"web\"}\n";
    ASSERT_EQ(write(ends[0], line.data(), line.size()), std::ssize(line));
    offers.advance();
    close(ends[0]);

    EXPECT_THAT(rig.log.str(), ::testing::HasSubstr("me/web"));
    EXPECT_THAT(rig.log.str(), ::testing::Not(::testing::HasSubstr("can't be announced")));
}

}  // namespace
}  // namespace memberd
