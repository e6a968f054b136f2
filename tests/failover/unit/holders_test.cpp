// `memberctl leader`: who holds a lease, and not who has died with it.
#include <gtest/gtest.h>

#include "membership/addons/failover/lease_client/switchover.hpp"
#include "membership/addons/leases/rules/lease_machine.hpp"

namespace memberd::failover {
namespace {

using std::chrono::milliseconds;

constexpr Instant kBegin{std::chrono::seconds(1000)};

TEST(Holders, NameAMemberThatRenewsItsLease) {
    Holders holders;
    ASSERT_TRUE(holders.poll(kBegin, {{"slot/000", {"held ash run 1 0", 7}}}));
    EXPECT_FALSE(holders.is_sure());

    ASSERT_TRUE(holders.poll(kBegin + milliseconds(500), {{"slot/000", {"held ash run 2 7", 9}}}));
    EXPECT_TRUE(holders.is_sure());
    EXPECT_EQ(holders.list(), Document::parse(R"([{"member": "ash", "token": 7, "slot": "000"}])"));
}

TEST(Holders, NameNobodyWhoHasDied) {
    const Entries entries{{"slot/000", {"held ash run 2 7", 9}}};
    Holders holders;
    ASSERT_TRUE(holders.poll(kBegin, entries));
    ASSERT_TRUE(holders.poll(kBegin + kTakeoverDelay - milliseconds(1), entries));
    EXPECT_FALSE(holders.is_sure());

    ASSERT_TRUE(holders.poll(kBegin + kTakeoverDelay, entries));
    EXPECT_TRUE(holders.is_sure());
    EXPECT_TRUE(holders.list().empty());
}

TEST(Holders, NeedTheAgentOnlyForALeaseThatIsNotRenewed) {
    const Error silence{ErrorCode::Unavailable, "the agent did not answer"};
    Holders holders([&silence] { return Result<WitnessedLeases>(silence); });
    const Entries renewed{{"slot/000", {"held ash run 2 7", 9}}};
    ASSERT_TRUE(holders.poll(kBegin, {{"slot/000", {"held ash run 1 0", 7}}}));
    ASSERT_TRUE(holders.poll(kBegin, renewed));
    EXPECT_TRUE(holders.is_sure());

    const Status polled = holders.poll(kBegin + kTakeoverDelay, renewed);

    ASSERT_FALSE(polled);
    EXPECT_EQ(polled.error(), silence);
    EXPECT_FALSE(holders.is_sure());
}

}  // namespace
}  // namespace memberd::failover
