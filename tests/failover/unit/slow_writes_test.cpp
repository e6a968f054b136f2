// When slow writes to the lease store become a warning, and how they end the wait for a lock.
#include "membership/addons/failover/supervisor/slow_writes.hpp"

#include <algorithm>
#include <chrono>

#include <gtest/gtest.h>

#include "tests/support/unit/failover_cluster.hpp"

namespace memberd::failover {
namespace {

using namespace std::chrono_literals;

class SlowWritesTest : public testing::Test {
  protected:
    // Renews a lease `count` times. Each attempt that outlasts its limit is repeated.
    void renew(int count, Duration takes) {
        const Transaction write{{}, {{"slot/000", "held"}}, {}, ""};
        for (int i = 0; i < count; ++i) {
            const Instant sent_at = now_;
            for (; now_ + kStoreAnswerLimit < sent_at + takes; now_ += kStoreAnswerLimit) {
                writes_.on_sent(now_, write);
                writes_.on_reply(now_ + kStoreAnswerLimit, {});
            }
            writes_.on_sent(now_, write);
            now_ = sent_at + takes;
            writes_.on_reply(now_, {true, {}, ""});
            has_warned_ = has_warned_ || writes_.is_lasting(now_);
            now_ = std::max(now_, sent_at + kRenewInterval);
        }
    }

    SlowWrites writes_;
    Instant now_{1000s};
    bool has_warned_ = false;
};

TEST_F(SlowWritesTest, AreNoneBelowTheLimitOfAnAnswer) {
    renew(100, kStoreAnswerLimit - 1ms);

    EXPECT_FALSE(has_warned_);
}

TEST_F(SlowWritesTest, CountAfterTenSecondsAndUntilTheWritesAreFastAgain) {
    renew(10, 1s);
    EXPECT_FALSE(has_warned_);
    renew(1, 1s);
    EXPECT_TRUE(has_warned_);

    renew(7, 10ms);
    EXPECT_TRUE(writes_.is_lasting(now_));
    renew(1, 10ms);
    EXPECT_FALSE(writes_.is_lasting(now_));
}

TEST_F(SlowWritesTest, AreNotElectionsOrOutages) {
    for (const Duration outage : {2s, 5s, 60s, 3s, 3s, 600s}) {
        renew(1, outage);
        renew(1, 1s);
        renew(8, 10ms);
    }

    EXPECT_FALSE(has_warned_);
}

TEST_F(SlowWritesTest, AreForgottenByASupervisorThatNoLongerWrites) {
    renew(20, 1s);
    now_ += SlowWrites::kForgottenAfter;
    EXPECT_FALSE(writes_.is_lasting(now_));

    renew(1, 1s);
    EXPECT_FALSE(writes_.is_lasting(now_));
}

// Each reply of the store is too old for a start.
FakeMachine::Fate slow_write(const Transaction& transaction) {
    const Duration takes = transaction.writes.empty() ? Duration::zero() : kStartWithin + 100ms;
    return {takes, true, takes};
}

TEST(Supervisor, EndsItsWaitWithALeaseThatIsTooOldForAStart) {
    for (const Duration wait : {0s, 3s, 20s}) {
        SupervisorOptions job;
        job.runs_once = true;
        job.wait = wait;
        job.lease.once = Once{1h, Duration::zero()};
        FailoverCluster cluster;
        FakeMachine& ash = cluster.add("ash", job);
        ash.choose_fate = slow_write;
        cluster.pass(std::max(wait, kStoreWaitMin) - 50ms);
        EXPECT_FALSE(ash.outcome());

        cluster.pass(kReleaseTimeout + 100ms);
        ASSERT_TRUE(ash.outcome());
        EXPECT_EQ(ash.outcome()->exit_code, 125);

        job.wait.reset();
        const FakeMachine& elm = cluster.add("elm", job);
        cluster.pass(10s);
        EXPECT_TRUE(elm.serves()) << "the job is not done";
    }
}

TEST(Supervisor, ReleasesALeaseThatCameTooLateForItsWait) {
    SupervisorOptions job;
    job.runs_once = true;
    job.wait = 3s;
    FailoverCluster cluster;
    FakeMachine& ash = cluster.add("ash", job);
    ash.choose_fate = slow_write;
    cluster.pass(2500ms);
    ash.choose_fate = nullptr;

    cluster.pass(3s);

    ASSERT_TRUE(ash.outcome());
    EXPECT_EQ(cluster.store.entries.at("slot/000").value, "free ash");
}

}  // namespace
}  // namespace memberd::failover
