// Which instances own keys while their checks fail, or they stop.
#include "membership/addons/services/registry/key_loss.hpp"

#include <string>
#include <vector>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "membership/addons/services/registry/instance_table.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// One instance on each member. The agents decide at the same moment, and on the same view.
class WorkingService {
  public:
    explicit WorkingService(std::size_t count) {
        for (std::size_t i = 0; i < count; ++i) {
            tables_.emplace_back(std::to_string(i)).all.emplace_back().offered.service = "web";
        }
    }

    RegisteredService& at(std::size_t i) { return tables_[i].all.front(); }

    // As a service file and `memberctl run` report it.
    void fail_check(std::size_t i) {
        at(i).apply_status(now_, {{"state", "unhealthy"}, {"reason", "its check fails: refused"}});
    }

    void stop(std::size_t i) {
        at(i).apply_status(now_, {{"state", "draining"}});
        at(i).apply_options({{"stopping", true}});
    }

    // For each instance, after a decision in each second: k if it has keys, else -.
    std::string after(std::chrono::seconds time) {
        for (const Instant end = now_ + time; now_ < end; now_ += 1s) {
            Members members;
            for (const InstanceTable& table : tables_) {
                members[table.member()].name = table.member();
                members[table.member()].services = {table.announced(table.all.front())};
            }
            const SharedView view = View(1, 1, "", std::move(members));
            for (InstanceTable& table : tables_) {
                table.judge_failures(now_, view);
            }
        }
        std::string letters;
        for (const InstanceTable& table : tables_) {
            letters += table.announced(table.all.front()).weight_milli == 0 ? '-' : 'k';
        }
        return letters;
    }

  private:
    std::vector<InstanceTable> tables_;
    Instant now_{1h};
};

TEST(KeyLoss, AFailingCheckMovesTheKeysHoweverTheInstanceWasRegistered) {
    WorkingService web(6);
    web.fail_check(0);
    web.at(1).apply_check_result({{"problem", "status 503"}});
    web.at(2).status.reported = "its TTL has run out";
    EXPECT_EQ(web.after(1s), "---kkk");

    web.at(0).apply_status({}, {{"state", "ready"}});
    EXPECT_EQ(web.after(0s), "k--kkk");
}

TEST(KeyLoss, AnInstanceThatIsDrainedOrCallsItselfUnhealthyKeepsItsKeys) {
    WorkingService web(4);
    web.at(0).apply_status({}, {{"state", "unhealthy"}, {"reason", "no disk"}});
    web.at(1).apply_status({}, {{"state", "draining"}});
    EXPECT_EQ(web.after(5s), "kkkk");
}

TEST(KeyLoss, AHoldKeepsTheKeysForThatLongAfterTheFailure) {
    WorkingService web(6);
    for (const std::size_t i : {0U, 1U, 2U}) {
        web.at(i).offered.hold_ms = 30'000;
    }
    web.fail_check(0);
    web.at(1).apply_check_result({{"problem", "status 503"}});
    web.at(2).apply_check_result({{"problem", "late"}, {"timed_out", true}});
    EXPECT_EQ(web.after(30s), "kkkkkk");
    EXPECT_EQ(web.after(1s), "---kkk");
}

TEST(KeyLoss, HalfKeepTheirKeysIfAllChecksFailAlsoInMaintenance) {
    WorkingService web(2);
    web.fail_check(0);
    web.fail_check(1);
    web.at(0).status.by_operator.set(ServiceState::Draining, "new disk");
    EXPECT_EQ(web.after(3s), "-k");
}

TEST(KeyLoss, AStoppingInstanceGivesUpItsKeysUnlessItHasAHoldOrNoOtherIsReady) {
    WorkingService web(3);
    web.at(1).offered.hold_ms = 30'000;
    web.stop(0);
    web.stop(1);
    EXPECT_EQ(web.after(60s), "-kk");
    web.stop(2);
    EXPECT_EQ(web.after(1s), "kkk");
}

TEST(KeyLoss, ARestartOfTheAgentMovesNoKeyAndRestartsNoHold) {
    WorkingService web(6);
    web.at(2).offered.hold_ms = 30'000;
    web.fail_check(0);
    web.stop(1);
    web.fail_check(2);
    EXPECT_EQ(web.after(20s), "--kkkk");

    Moment now;
    now.at = Instant(1h + 20s);
    for (const std::size_t i : {0U, 1U, 2U}) {
        web.at(i).is_for_other = true;
        web.at(i) = RegisteredService::from_saved(now, web.at(i).saved(now, "ash")).value();
    }
    EXPECT_EQ(web.after(0s), "--kkkk");
    EXPECT_EQ(web.after(11s), "---kkk");
}

TEST(SlowStart, AProgramWithoutAnyPortGetsRequestsOnlyWhileNoOtherInstanceServes) {
    WorkingService web(3);
    for (const std::size_t i : {0U, 1U, 2U}) {
        web.at(i).offered.port = web.at(i).port.number = 80;
        web.at(i).status.has_no_port = true;
    }
    web.after(3s);
    EXPECT_EQ(web.at(0).shown({}).state, ServiceState::Ready);

    web.at(2).status.has_no_port = false;
    web.after(1s);
    EXPECT_EQ(web.at(0).shown({}).state, ServiceState::Unhealthy);
    EXPECT_EQ(web.at(1).shown({}).reason, "it is starting: nothing listens on port 80 yet");

    web.fail_check(2);
    web.after(1s);
    EXPECT_EQ(web.at(0).shown({}).state, ServiceState::Ready);
}

}  // namespace
}  // namespace memberd
