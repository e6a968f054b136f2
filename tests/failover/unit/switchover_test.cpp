// What `memberctl move` concludes from the store while it waits.
#include "membership/addons/failover/lease_client/switchover.hpp"

#include <string>

#include <gtest/gtest.h>

#include "chaos/model/memory_store.hpp"
#include "membership/addons/leases/rules/standbys.hpp"

namespace memberd::failover {
namespace {

class MoveToElm : public ::testing::Test, public StoreClient {
  protected:
    MoveToElm() { store.write("slot/000", "free ash"); }

    StoreReply run(const Transaction& transaction) override { return store.run(transaction); }

    void watch(const Changed& /*changed*/) override {}

    void stop() override {}

    // Looks once.
    std::string outcome() {
        const Result<bool> is_done =
            finish_move(*this, {"ash", "elm", "slot/000"}, Duration::zero(), Duration::zero());
        if (!is_done) {
            return is_done.error().text;
        }
        return *is_done ? "taken" : "waits";
    }

    MemoryStore store;
};

TEST_F(MoveToElm, WaitsWhileItsRequestStands) {
    store.write("move", "ready elm slot/000");
    EXPECT_EQ(outcome(), "waits");
}

// The program has failed on elm between two looks.
TEST_F(MoveToElm, IsOverWhenItsRequestHasGoneEvenIfTheLeaseIsFreeAgain) {
    EXPECT_EQ(outcome(), "taken");
}

TEST_F(MoveToElm, SaysWhenAnotherOneHasReplacedIt) {
    store.write("move", "asked oak slot/000");
    EXPECT_EQ(outcome(), "another move, to oak, has replaced this one");
}

// ash was the holder at the time of the backup. elm is newer than the backup.
class RestoredService : public MoveToElm {
  protected:
    void restore(const std::string& record, const std::string& report) {
        store.run({{},
                   {{"count", "1"},
                    {"slot/000", record},
                    {"insync/000", "5f+ healthy oak"},
                    {"standby/oak", report}},
                   {},
                   ""});
        Transaction change{{}, {{"off", "by store restore"}}, {}, ""};
        mark_as_restored(store.entries, "slot/000", change);
        store.run(change);
    }

    Status choose_elm() {
        const Entries entries = store.entries;
        return choose_next_holder(*this, entries, "elm", Duration::zero());
    }

    static Standbys standby(const std::string& member) {
        return {{StandbyRules::Takeover::InSync}, member, "77+", {}};
    }

    bool may_take(const std::string& member) {
        return standby(member).may_take(store.entries, "slot/000");
    }
};

TEST_F(RestoredService, StartsOnlyOnTheMachineThatTheOperatorHasChosen) {
    for (const char* const record :
         {"held ash 5f+ 17 4 -", "free ash", "held ash 5f+ 17 4 +:0,+:1 stuck 12 it hangs"}) {
        store.run({{}, {}, {"move"}, ""});
        restore(record, "fit");
        store.write("off", "by root");
        EXPECT_TRUE(needs_next_holder(store.entries)) << record;

        ASSERT_TRUE(choose_elm()) << record;

        EXPECT_FALSE(needs_next_holder(store.entries)) << record;
        EXPECT_TRUE(may_take("elm")) << record;
        EXPECT_FALSE(may_take("ash")) << record;
        EXPECT_FALSE(may_take("oak")) << record;
    }
}

TEST_F(RestoredService, GivesNoneOfSeveralLeasesToAStandbyFromTheBackup) {
    restore("held ash 5f+ 17 4 -", "fit");
    store.run({{},
               {{"count", "3"},
                {"slot/001", "free fir"},
                {"insync/001", "6a+ healthy oak"},
                {"slot/002", "new"}},
               {},
               ""});
    Transaction change;
    mark_as_restored(store.entries, "slot/001", change);
    store.run(change);
    EXPECT_TRUE(needs_next_holder(store.entries));

    ASSERT_TRUE(choose_elm());

    for (const char* const lease : {"slot/000", "slot/001", "slot/002"}) {
        for (const std::string member : {"ash", "elm", "fir", "oak"}) {
            EXPECT_EQ(standby(member).may_take(store.entries, lease), member == "elm")
                << member << ' ' << lease;
        }
    }
}

TEST_F(RestoredService, KeepsItsHolderToFenceButNotAsAFitStandby) {
    restore("held ash 5f+ 17 4 -", "fit");

    ASSERT_TRUE(choose_elm());

    EXPECT_EQ(value_in(store.entries, "slot/000"), "held ash restored-5f+ 17 4 -");
    Transaction acquisition;
    standby("elm").add_to_acquisition(store.entries, "slot/000", acquisition);
    EXPECT_EQ(acquisition.writes["insync/000"], "77+ changing -");
}

TEST_F(RestoredService, NeedsNoChoiceIfItIsStateless) {
    Transaction report;
    Standbys oak({StandbyRules::Takeover::InSyncOrFit}, "oak", "77+", {});
    oak.set_fitness(Instant(), Fitness::Fit);
    oak.add_report(Instant(), report);

    restore("free ash", report.writes["standby/oak"]);

    EXPECT_FALSE(needs_next_holder(store.entries));
    EXPECT_EQ(fitness_in(store.entries, "oak"), Fitness::Fit);
    EXPECT_TRUE(may_take("ash"));
}

}  // namespace
}  // namespace memberd::failover
