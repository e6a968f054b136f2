// When a member announces the obstacles of its candidates, and how many.
#include "membership/addons/status/obstacle_watch.hpp"

#include <memory>
#include <string>
#include <vector>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "membership/addons/status/gossip_status.hpp"
#include "membership/addons/status/status_keeper.hpp"
#include "membership/addons/status/store_status.hpp"
#include "tests/support/unit/service_samples.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

MemberInfo member_announcing(const std::string& name, const StatusTags& facts) {
    MemberInfo member = sample_member(name, {});
    const TagList tags = tags_of(facts);
    member.tags = {tags.begin(), tags.end()};
    return member;
}

TEST(ObstacleWatch, AnnouncesAnObstacleAfterTenSecondsWithoutABreak) {
    ObstacleWatch watch;
    const LocalFacts blocked{.candidates = {{"db", "no interface"}}};

    EXPECT_TRUE(watch.find(Instant(0s), blocked, {}).empty());
    EXPECT_TRUE(watch.find(Instant(9s), blocked, {}).empty());
    EXPECT_EQ(watch.find(Instant(10s), blocked, {}).at(0).detail, "no interface");
    EXPECT_TRUE(watch.find(Instant(11s), {.candidates = {{"db"}}}, {}).empty());
    EXPECT_TRUE(watch.find(Instant(12s), blocked, {}).empty());
}

TEST(ObstacleWatch, AnnouncesAMissingFenceAtOnce) {
    ObstacleWatch watch;
    const LocalFacts blocked{.candidates = {{"db", "its shared disk needs fencing. Add it"}}};

    EXPECT_EQ(watch.find(Instant(0s), blocked, {}).size(), 1U);
}

TEST(ObstacleWatch, AnnouncesSurplusHoldersOnlyWhenNoListingCanBeThatStale) {
    ObstacleWatch watch;
    const LocalFacts facts{.supervised = {{"db", ""}},
                           .candidates = {{.service = "db", .places = 2, .reports_role = true}},
                           .silence_ceiling = 15s};

    EXPECT_TRUE(watch.find(Instant(0s), facts, {{"db", 3}}).empty());
    EXPECT_TRUE(watch.find(Instant(24s), facts, {{"db", 3}}).empty());
    EXPECT_EQ(watch.find(Instant(25s), facts, {{"db", 3}}).size(), 1U);
    EXPECT_TRUE(watch.find(Instant(26s), facts, {{"db", 2}}).empty());
}

TEST(ObstacleWatch, ManyLongObstaclesAreCutAndTheStatusSaysSo) {
    CandidateReports reports;
    for (int i = 0; i < 300; ++i) {
        reports.on_report(i, {{"service", std::to_string(i) + std::string(100, 's')},
                              {"obstacle", std::string(10'000, 'x')}});
    }
    StatusKeeper keeper("ash", "prod", Instant());
    keeper.observe(std::make_shared<const SharedView>(View(1, 1, "", Members())), {});

    keeper.tags({.candidates = reports.all()}, {});
    const TagList list = keeper.tags({.candidates = reports.all()}, {Instant(10s), {}}).front();

    const MemberTags tags(list.begin(), list.end());
    EXPECT_EQ(status_tags_in(tags).obstacles.size(), StatusKeeper::kObstaclesMax);
    EXPECT_EQ(findings_in_tags(tags).at(0).kind, finding::kCrowded);
}

TEST(ConfirmedLeases, LeaveOutHoldersThatMayHaveASuccessor) {
    StatusTags facts{.held_leases = {"db"}};
    MemberInfo member = member_announcing("ash", facts);
    EXPECT_EQ(confirmed_leases(member, facts).size(), 1U);

    member.cause = kCauseRestarting;
    EXPECT_TRUE(confirmed_leases(member, facts).empty());

    member.cause.clear();
    facts.store_silent_since = "2027-01-02T03:04:05Z";
    EXPECT_TRUE(confirmed_leases(member, facts).empty());
}

TEST(StoreFault, TakesOnlyASupervisorThatKeepsAskingTheStoreAsEvidenceThatItWorks) {
    for (const bool renews : {false, true}) {
        Members members;
        members["ash"] =
            member_announcing("ash", {.held_leases = {"db"}, .renews_in_store = renews});
        members["cedar"] = member_announcing("cedar", {.waits = {"db"}, .renews_in_store = renews});
        members["birch"] = member_announcing(
            "birch", {.waits = {"db"}, .store_silent_since = "1970-01-01T00:00:00Z"});

        const auto faults = find_store_faults({members, {}, {}, Document::object(), {}});

        ASSERT_EQ(faults.size(), 1U);
        EXPECT_EQ(faults[0].level, renews ? FaultLevel::Warning : FaultLevel::Unserved);
        EXPECT_TRUE(faults[0].text.starts_with("The lease store has not answered birch for"));
    }
}

TEST(GossipFaults, NameATableThatIsFull) {
    std::vector<Fault> faults;

    find_gossip_faults({{"name", "ash"}, {"full_tables", Document::array({"members"})}}, faults);

    EXPECT_TRUE(faults.at(0).text.starts_with("ash has reached its limit of members"));
}

}  // namespace
}  // namespace memberd
