// What holds back a cold standby: membership/addons/failover/units/disk_claims.hpp.
#include "membership/addons/failover/units/disk_claims.hpp"

#include <mutex>
#include <thread>

#include <gtest/gtest.h>

#include "chaos/model/memory_store.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/standbys.hpp"
#include "tests/support/unit/pictures.hpp"

namespace memberd::units {
namespace {

struct ClaimStore final : failover::StoreClient {
    failover::StoreReply run(const failover::Transaction& transaction) override {
        const std::lock_guard lock(mutex);
        return store.run(transaction);
    }

    void watch(const Changed& /*changed*/) override {}

    void stop() override {}

    void claim(const std::string& uuid, const std::string& member) {
        const std::lock_guard lock(mutex);
        store.write("disk/" + uuid, member);
    }

    std::mutex mutex;
    failover::MemoryStore store;
};

class ColdElm : public ::testing::Test {
  protected:
    std::string obstacle_at(const std::string& record) {
        return left_.find_obstacle(now_, unit_state_of({unit_in("srv-db.mount", "inactive")}),
                                   {{"slot/000", {record, record.size()}}});
    }

    // The claims are read on a thread.
    bool comes_to(const std::string& record, const std::string& words) {
        for (int i = 0; i < 5000; ++i) {
            now_ += std::chrono::milliseconds(100);
            if (obstacle_at(record).substr(0, 7) == words) {
                return true;
            }
            std::this_thread::sleep_for(std::chrono::milliseconds(1));
        }
        return false;
    }

    std::shared_ptr<ClaimStore> store_ = std::make_shared<ClaimStore>();
    LeftClaims left_{"elm", store_, failover::kEtcdProperties};
    Instant now_{std::chrono::seconds(1000)};
};

TEST_F(ColdElm, DoesNotRetakeItsLeaseOnceAHotStandbyHasClaimedTheDisk) {
    ASSERT_TRUE(comes_to("new", ""));
    store_->claim("1", "ash");
    now_ += std::chrono::minutes(1);  // elm's term

    EXPECT_NE(obstacle_at("free elm"), "");
    EXPECT_TRUE(comes_to("free elm", "ash has"));
}

TEST_F(ColdElm, TakesOverOnceTheClaimsOfALostHotHolderAreRemoved) {
    store_->claim("1", "ash");
    ASSERT_TRUE(comes_to("free ash", "ash has"));

    EXPECT_FALSE(remove_claims(*store_, "oak"));
    EXPECT_TRUE(remove_claims(*store_, "ash"));
    EXPECT_TRUE(comes_to("free ash", ""));
}

TEST_F(ColdElm, NamesALeftClaimBeforeTheHolderReleases) {
    store_->claim("1", "ash");

    EXPECT_TRUE(comes_to("held oak 5f+ 17 4 +:0,+:1", "ash has"));
    EXPECT_EQ(obstacle_at("held ash 5f+ 17 4 +:0,+:1"), "");
    EXPECT_EQ(obstacle_at("held elm 5f+ 17 4 +:0,+:1"), "");
}

TEST_F(ColdElm, ReadsABucketAgainAfterARelease) {
    left_ = LeftClaims("elm", store_, failover::kS3Properties);
    ASSERT_TRUE(comes_to("new", ""));
    store_->claim("1", "ash");
    now_ += std::chrono::seconds(30);  // less than the time between two regular reads

    EXPECT_NE(obstacle_at("free oak"), "");
}

TEST_F(ColdElm, GivesUpItsOwnOldClaimBeforeATerm) {
    store_->claim("1", "elm");

    ASSERT_TRUE(comes_to("free elm", ""));
    EXPECT_TRUE(store_->run({}).entries.empty());
}

TEST_F(ColdElm, KeepsItsClaimWhileTheRecordOfItsHotTermStands) {
    store_->claim("1", "elm");
    for (int i = 0; i < 50; ++i) {
        now_ += std::chrono::seconds(1);
        obstacle_at("held elm 5f+ 17 4 +:0,+:1");
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }

    EXPECT_FALSE(store_->run({}).entries.empty());
}

TEST_F(ColdElm, RemovesTheReportOfItsHotTermWhenItAcquires) {
    failover::StandbyRules rules;
    rules.takeover = failover::StandbyRules::Takeover::Any;
    const std::string report = failover::keys::kStandbyPrefix + std::string("elm");
    failover::Transaction acquisition;

    failover::Standbys(rules, "elm", "run", failover::kEtcdProperties)
        .add_to_acquisition({{report, {"active", 1}}}, "slot/000", acquisition);

    EXPECT_EQ(acquisition.removed, std::vector{report});
}

}  // namespace
}  // namespace memberd::units
