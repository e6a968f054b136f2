// The moves that serve() reports to an instance: membership/client/handoff/moves.cpp.
#include "membership/moves.hpp"

#include <algorithm>
#include <string_view>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/unit/service_samples.hpp"

namespace memberd {
namespace {

using Names = std::set<std::string>;

const std::string kMine = "ash/web/1";

// A service with one instance on each member.
ServiceTable service_on(const std::vector<std::string>& members) {
    std::vector<MemberInfo> list;
    for (const std::string& name : members) {
        list.push_back(sample_member(name, {sample_instance(1)}));
    }
    return ServiceTable().updated(sample_view(list), "web");
}

double share(const std::vector<Move>& moves) {
    double share = 0;
    for (const Move& move : moves) {
        share += MovedRange{move.start, move.end, {}, {}}.share();
    }
    return share;
}

TEST(Moves, ANewInstanceFetchesAllItsKeysFromTheirLastOwners) {
    MoveTracker tracker;
    const ServiceTable table = service_on({"ash", "birch", "cedar"});

    const auto moves = tracker.update(table, {kMine});

    EXPECT_NEAR(share(moves), table.ring().shares()[0], 1e-9);
    for (const Move& move : moves) {
        EXPECT_TRUE(move.is_mine);
        EXPECT_EQ(move.to.name(), kMine);
        EXPECT_TRUE(move.from.name() == "birch/web/1" || move.from.name() == "cedar/web/1");
    }
    EXPECT_TRUE(tracker.update(table, {kMine}).empty()) << "nothing has changed since";
}

TEST(Moves, TheFirstInstanceGetsTheWholeCircleFromNobody) {
    const auto moves = MoveTracker().update(service_on({"ash"}), {kMine});
    ASSERT_EQ(moves.size(), 1U);
    EXPECT_FALSE(moves[0].from);
    EXPECT_TRUE(moves[0].contains("any key"));
}

TEST(Moves, KeysLeaveForAnotherInstanceAndComeBack) {
    MoveTracker tracker;
    tracker.update(service_on({"ash"}), {kMine});

    const auto left = tracker.update(service_on({"ash", "birch"}), {kMine});
    const auto back = tracker.update(service_on({"ash"}), {kMine});

    ASSERT_FALSE(left.empty());
    ASSERT_EQ(left.size(), back.size());
    for (std::size_t i = 0; i < left.size(); ++i) {
        EXPECT_FALSE(left[i].is_mine);
        EXPECT_EQ(left[i].to.name(), "birch/web/1");
        EXPECT_EQ(left[i].start, back[i].start);
        EXPECT_EQ(left[i].from.name(), kMine);
        EXPECT_EQ(back[i].from.address(), "192.0.2.1:8001") << "known, although it has ended";
        EXPECT_TRUE(back[i].holders.empty());
    }
}

TEST(Moves, WhatMovesBetweenOthersIsNotReported) {
    MoveTracker tracker;
    EXPECT_TRUE(tracker.update(service_on({"birch"}), {}).empty());
    EXPECT_TRUE(tracker.update(service_on({"birch", "cedar"}), {}).empty());
}

// With as many copies as there are instances, everybody keeps everything.
TEST(Moves, CopiesMoveWhenThePreferenceListChanges) {
    MoveTracker tracker(2);
    const auto first = tracker.update(service_on({"ash", "birch"}), {kMine});
    EXPECT_NEAR(share(first), 1, 1e-9);

    const ServiceTable three = service_on({"ash", "birch", "cedar"});
    const auto left = tracker.update(three, {kMine});

    ASSERT_FALSE(left.empty());
    for (const Move& move : left) {
        EXPECT_FALSE(move.is_mine);
        EXPECT_EQ(move.to.name(), "cedar/web/1");
        const auto owners = three.owners(move.end, 2);
        EXPECT_EQ(
            std::ranges::count_if(owners, [](const auto& owner) { return owner->name == kMine; }),
            0);
    }
    EXPECT_NEAR(share(left), 1.0 / 3, 0.1);
    EXPECT_NEAR(share(tracker.update(service_on({"ash", "cedar"}), {kMine})), share(left), 1e-9);
}

// Another one has a copy, so nothing is lost when a server dies.
TEST(Moves, TheMovesOfCopiesCoverExactlyTheKeysThatThisProcessGainsOrLoses) {
    const auto service_of = [](std::string_view letters) {
        std::vector<MemberInfo> list;
        for (const char letter : letters) {
            list.push_back(sample_member({letter}, {sample_instance(1), sample_instance(2)}));
            list.back().zone = letter % 3 == 0 ? "x" : "y";
        }
        return ServiceTable().updated(sample_view(list), "web");
    };
    const auto keeps = [](const ServiceTable& table, std::uint64_t hash) {
        const auto owners = table.owners(hash, 3);
        return std::ranges::any_of(owners,
                                   [](const auto& owner) { return owner->name == "a/web/1"; });
    };
    MoveTracker tracker(3);
    ServiceTable before;
    for (const char* const letters : {"ab", "abcde", "abdef", "a", ""}) {
        const ServiceTable after = service_of(letters);
        const auto moves = tracker.update(after, {"a/web/1"});
        for (const Ring& ring : {before.ring(), after.ring()}) {
            for (const RingPoint& point : ring.points()) {
                const auto count = std::ranges::count_if(moves, [&](const Move& move) {
                    return point.hash - move.start - 1 <= move.end - move.start - 1;
                });
                ASSERT_EQ(count, keeps(before, point.hash) != keeps(after, point.hash) ? 1 : 0)
                    << letters;
            }
        }
        before = after;
    }
}

TEST(Moves, CopiesComeFromAnInstanceThatStillRuns) {
    const ServiceTable before = service_on({"ash", "birch", "cedar", "elm"});
    MoveTracker tracker(2);
    tracker.update(before, {kMine});

    const auto moves = tracker.update(service_on({"ash", "birch", "elm"}), {kMine});

    ASSERT_FALSE(moves.empty());
    for (const Move& move : moves) {
        ASSERT_TRUE(move.is_mine);
        auto had = before.owners(move.end, 2);
        std::erase_if(had, [](const auto& owner) { return owner->member == "cedar"; });
        ASSERT_EQ(had.size(), 1U) << "cedar had the other copy";
        EXPECT_EQ(move.from.name(), had[0]->name);
        EXPECT_THAT(move.holders, testing::ElementsAre(move.from));
    }
}

TEST(Moves, TheBestToFetchFromAnswersAndKeepsTheKeys) {
    const auto service = [](MemberState of_birch, ServiceState of_cedar) {
        return ServiceTable().updated(
            sample_view({sample_member("ash", {sample_instance(1)}),
                         sample_member("birch", {sample_instance(1)}, of_birch),
                         sample_member("cedar", {sample_instance(1, of_cedar)})}),
            "web");
    };
    const ServiceTable well = service(MemberState::Alive, ServiceState::Ready);
    for (const Move& move : MoveTracker(2).update(well, {kMine})) {
        ASSERT_EQ(move.holders.size(), 2U);
        EXPECT_EQ(move.from, move.holders[0]);
        const auto keepers = well.owners(move.end, 2);
        EXPECT_TRUE(std::ranges::any_of(keepers, [&](const auto& keeper) {
            return Instance(keeper) == move.from;
        })) << "the other one may erase them, since ash has come";
    }
    for (const Move& move :
         MoveTracker(2).update(service(MemberState::Suspect, ServiceState::Ready), {kMine})) {
        EXPECT_EQ(move.from.name(), "cedar/web/1");
        EXPECT_EQ(move.holders.size(), 2U);
    }
    for (const Move& move :
         MoveTracker(2).update(service(MemberState::Alive, ServiceState::Ended), {kMine})) {
        EXPECT_THAT(move.holders, testing::ElementsAre(move.from));
        EXPECT_EQ(move.from.name(), "birch/web/1");
    }
}

TEST(Moves, AnInstanceThatStopsHandsOverWhenItLeavesTheRing) {
    MoveTracker tracker;
    tracker.update(service_on({"ash", "birch"}), {kMine});
    EXPECT_TRUE(tracker.update(service_on({"ash", "birch"}), {}).empty()) << "keeps its place";

    const auto moves = tracker.update(service_on({"birch"}), {});

    ASSERT_FALSE(moves.empty());
    EXPECT_FALSE(moves[0].is_mine);
    EXPECT_EQ(moves[0].to.name(), "birch/web/1");
    EXPECT_TRUE(tracker.update(service_on({"ash", "birch"}), {}).empty()) << "somebody else's";
}

TEST(Moves, AllKeysComeAgainFromWhoeverHadThemWhileTheAgentWasAway) {
    MoveTracker tracker;
    const ServiceTable table = service_on({"ash", "birch", "cedar"});
    const auto first = tracker.update(table, {kMine});

    tracker.forget_mine();
    const auto again = tracker.update(table, {kMine});

    ASSERT_EQ(again.size(), first.size());
    for (std::size_t i = 0; i < first.size(); ++i) {
        EXPECT_TRUE(again[i].is_mine);
        EXPECT_EQ(again[i].from.name(), first[i].from.name());
    }
    EXPECT_TRUE(tracker.update(table, {kMine}).empty());
}

}  // namespace
}  // namespace memberd
