// When `memberctl move --lost` may release a lease.
#include "membership/addons/failover/lease_client/lost_holder.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "chaos/model/memory_store.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::failover {
namespace {

using namespace std::chrono_literals;

class LostOnBucket : public ::testing::Test, public StoreClient {
  protected:
    StoreReply run(const Transaction& transaction) override {
        if (--reads_until_renewal == 0) {
            store.write("slot/000", "held ash run 3 7 -");
        }
        return store.run(transaction);
    }

    void watch(const Changed& /*changed*/) override {}

    void stop() override {}

    // The command has seen `record` for the time `silence` already.
    std::string move(const std::string& record,
                     Duration silence,
                     const std::vector<std::string>& names = {"ash"}) {
        store.write("slot/000", record);
        const Entries entries = store.entries;
        Holders holders;
        EXPECT_TRUE(holders.poll(os_now() - silence, entries));
        LostMembers lost{names, kS3Properties, [this] { return WitnessedLeases{{}, alive}; },
                         [this](const std::string& member, const std::string&, std::uint64_t) {
                             asked.push_back(member);
                             return std::optional(true);
                         },
                         [this](const std::string& sentence) { said += sentence; }};
        lost.store.poll_interval = Duration::zero();
        const Result<LeaseMove> found = find_lost_lease(*this, entries, holders, lost, 0s);
        return found ? "released" : found.error().text;
    }

    MemoryStore store;
    int reads_until_renewal = 3;
    std::set<std::string> alive;
    std::vector<std::string> asked;
    std::string said;
};

TEST_F(LostOnBucket, AHolderWithoutARemoteWitnessKeepsItsLeaseBetweenTwoRareRenewals) {
    EXPECT_THAT(move("held ash run 2 7 ash:1", 260s), testing::HasSubstr("ash still renews"));
    EXPECT_THAT(said, testing::MatchesRegex("Waiting .* for the lease of ash to expire."));
}

TEST_F(LostOnBucket, AHolderWithoutARemoteWitnessLosesItsLeaseAfterTheLongestTtl) {
    EXPECT_EQ(move("held ash run 2 7 ash:1", 266s), "released");
}

TEST_F(LostOnBucket, NamingAllWitnessesShortensNoWait) {
    EXPECT_THAT(move("held ash run 2 7 ash:1,elm:2", 260s, {"ash", "elm"}),
                testing::HasSubstr("ash still renews"));
}

TEST_F(LostOnBucket, ALivingHolderMustGrantTheTakeoverBesideAWitness) {
    alive = {"ash", "elm"};

    EXPECT_EQ(move("held ash run 2 7 ash:1,elm:2", 6s), "released");
    EXPECT_THAT(asked, testing::ElementsAre("elm", "ash"));
}

TEST_F(LostOnBucket, ALivingWitnessIsNotLost) {
    alive = {"elm"};

    EXPECT_EQ(move("held ash run 2 7 ash:1,elm:2", 266s, {"ash", "elm"}),
              "elm is alive: switch it off first");
}

TEST_F(LostOnBucket, ALivingHolderThatIsStuckIsNotLost) {
    alive = {"ash"};
    const std::string stuck = to_text(LeaseRecord{
        RecordState::Stuck, "ash", "run", 0, 7, kFictitiousWitnesses, {"ids", "a dead disk"}});

    EXPECT_EQ(move(stuck, 266s), "ash is alive: switch it off first");
}

}  // namespace
}  // namespace memberd::failover
