// The checkers of I10 to I12 and I18: message rate, queues, tables, and memory that isn't released.
#include <gtest/gtest.h>

#include "chaos/sim/load_checker.hpp"
#include "tests/support/sim/checker_rig.hpp"
#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

class LoadRig : public CheckerRig {
  public:
    LoadRig() : checker(config.timing) {
        checker.disturbed(now);
        judge_load();  // the first call tells the checker about the network's conditions
        now += LoadChecker::kRest;
    }

    void judge_load() {
        struct Load {
            LoadChecker& checker;

            void judge(const EngineCall& call, Violations& violations) {
                checker.judge(call, 1, violations);
            }
        } load{checker};

        judge(load);
    }

    void send(int count) {
        for (int i = 0; i < count; ++i) {
            say(1, [&](Encoder& encoder) { encoder.message(envelope(0), Nack{1}, 0); });
        }
        judge_load();
    }

    LoadChecker checker;
};

TEST(CheckerLoad, AcceptsTheMessagesOfProbing) {
    LoadRig rig;
    for (int second = 0; second <= 10; ++second) {
        rig.send(2);
        rig.now += 1s;
    }
    EXPECT_EQ(rig.reported(), "");
}

TEST(CheckerLoad, ReportsAnIdleMemberThatSendsTooMuch) {
    LoadRig rig;
    for (int second = 0; second <= 10; ++second) {
        rig.send(3);
        rig.now += 1s;
    }
    EXPECT_TRUE(rig.has_reported("I10")) << rig.reported();
}

TEST(CheckerLoad, AllowsManyMessagesWhileMembersChange) {
    LoadRig rig;
    for (int second = 0; second <= 10; ++second) {
        rig.show(1, rig.claim(1), ChangeKind::Updated);
        rig.send(30);
        rig.now += 1s;
    }
    EXPECT_EQ(rig.reported(), "");
}

// The engine has an update to send, but its timers never fire.
TEST(CheckerLoad, ReportsAnUpdateThatIsNeverSent) {
    LoadRig rig;
    rig.raise(0);
    EXPECT_GT(rig.engines[0]->backlog(rig.now).updates, 0U);
    rig.judge_load();
    EXPECT_TRUE(rig.has_reported("I11")) << rig.reported();
}

class Busy : public Sizes {};

INSTANTIATE_TEST_SUITE_P(Of, Busy, ::testing::Values(4, 20));

// A cluster with many events and faults must break no invariant and release all its memory.
// Takes 1 s with the parameter 1.
TEST_P(Busy, ClusterBreaksNoInvariantAndReleasesItsMemory) {
    ClusterOptions options = options_of(GetParam());
    options.start = StartMode::AllAtOnce;
    options.zone_count = 3;
    CheckedCluster cluster(options);
    cluster.run_for(10s);
    cluster.lose(0.05);
    cluster.set_tag(1, "role", "cache");
    cluster.pause_for(2, 4s);
    cluster.run_for(10s);
    cluster.lose(0.0);
    cluster.kill(3);
    cluster.run_for(40s);
    cluster.restart(3, DataDirectory::Lost, Address::New);
    const Member guest = cluster.add();
    cluster.run_for(10s);
    cluster.leave(guest);
    cluster.partition({{0, 1}});
    cluster.run_for(30s);
    cluster.heal();
    cluster.run_for(200s);

    EXPECT_GT(cluster.history().changes, 0U);
    cluster.world().close();
}

TEST(CheckerLeaks, ReportsMetadataThatIsNeverReleased) {
    CheckedCluster cluster(options_of(3), TestFaults::None);
    cluster.run_for(5s);
    cluster.world().pool().retain(cluster.engine(0).self().metadata);

    cluster.world().close();

    EXPECT_EQ(cluster.violations().size(), 1U);
    cluster.expect_violation("I18");
}

}  // namespace
}  // namespace memberd::sim
