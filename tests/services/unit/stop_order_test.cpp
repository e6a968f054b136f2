// When the stop of a failover unit disregards systemd's order.
#include "membership/addons/services/systemd/stop_order.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace memberd::units {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

// The jobs of a shutdown that are left when all ordinary services have ended.
StopJobs rest_of_shutdown() {
    return {{"srv-db.mount", {"local-fs.target", "saver.service", "router.service"}},
            {"local-fs.target", {"sysinit.target"}},
            {"sysinit.target", {"dbus.service", "cron.service", "memberd-unit@web.service"}},
            {"dbus.service", {"memberd-unit@web.service"}},
            {"network.target", {"memberd-unit@web.service"}},
            {"memberd-unit@web.service", {}}};
}

TEST(StopOrder, AStopThatWaitsForNoSupervisorKeepsTheOrder) {
    const StopJobs jobs{{"db.service", {"client.service"}},
                        {"client.service", {}},
                        {"alone.service", {"not-stopping.service"}},
                        {"memberd-unit@db.service", {}}};

    EXPECT_THAT(find_blocked_stops(jobs, {"db.service", "alone.service", "ended.service"},
                                   Urgency::Orderly),
                IsEmpty());
}

TEST(StopOrder, SupervisorsAndUnitsThatStopAfterOneAreNotAwaited) {
    EXPECT_THAT(find_blocked_stops(rest_of_shutdown(), {"srv-db.mount"}, Urgency::Orderly),
                ElementsAre("srv-db.mount"));
}

TEST(StopOrder, OnlyAKillLeavesOutUnitsThatAreOrderedAfterItDirectlyOrNot) {
    for (const char* const user : {"saver.service", "cron.service"}) {
        StopJobs jobs = rest_of_shutdown();
        jobs[user] = {};

        EXPECT_THAT(find_blocked_stops(jobs, {"srv-db.mount"}, Urgency::Orderly), IsEmpty());
        EXPECT_THAT(find_blocked_stops(jobs, {"srv-db.mount"}, Urgency::Kill),
                    ElementsAre("srv-db.mount"));
    }
}

TEST(StopOrder, MemberdsOwnStopsKeepTheirOrder) {
    StopJobs jobs = rest_of_shutdown();
    jobs["router.service"] = {"network.target"};

    for (const Urgency urgency : {Urgency::Orderly, Urgency::Kill}) {
        EXPECT_THAT(find_blocked_stops(jobs, {"srv-db.mount", "router.service"}, urgency),
                    ElementsAre("router.service"));
    }
}

}  // namespace
}  // namespace memberd::units
