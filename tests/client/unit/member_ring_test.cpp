// How a C++ program follows the members and their ring: the rules of PYTHON.md.
#include "membership/member_ring.hpp"

#include <algorithm>
#include <future>
#include <sstream>
#include <stdexcept>
#include <type_traits>

#include <gtest/gtest.h>

#include "detector/base/random.hpp"
#include "tests/support/member_follower.hpp"
#include "tests/support/unit/allocation_count.hpp"
#include "tests/support/unit/scripted_cluster.hpp"

namespace memberd::member_ring_test {
namespace {

using tests::MemberFollower;
using tests::ScriptedCluster;
using Lines = MemberFollower::Lines;

// Programs can't depend on the number of fields.
static_assert(!std::is_aggregate_v<MemberChange> && !std::is_aggregate_v<MemberMove>);

MemberInfo member(std::size_t number, MemberState state = MemberState::Alive) {
    return tests::ScriptedSource::member(number, state);
}

class FollowMembers : public ::testing::Test, public ScriptedCluster {
  protected:
    FollowMembers() : ScriptedCluster(3) {
        follower.follow(cluster);
        cluster.turn();
        follower.take_lines();
    }

    Lines turn() {
        cluster.turn();
        EXPECT_TRUE(follower.agrees_with(cluster));
        return follower.take_lines();
    }

    MemberFollower follower;
};

TEST_F(FollowMembers, ACallbackFirstGetsEachListedMemberAndAllKeys) {
    source.announce(member(1, MemberState::Dead));
    cluster.turn();
    MemberFollower late;

    late.follow(cluster);
    cluster.turn();

    EXPECT_EQ(late.take_lines(), (Lines{"m0 is alive", "m1 is dead", "m2 is alive"}));
    EXPECT_TRUE(late.agrees_with(cluster));
    EXPECT_EQ(cluster.members().size(), 3U);
    EXPECT_EQ(cluster.ring().members().size(), 2U);
}

TEST_F(FollowMembers, ASlowCallbackGetsEachChangeInOrder) {
    for (const auto state : {MemberState::Suspect, MemberState::Dead, MemberState::Alive}) {
        source.announce(member(1, state));
    }
    MemberInfo changed = member(2);
    changed.id = "restarted";
    source.announce(changed);
    changed.tags = {{"rack", "7"}};
    source.announce(changed);
    source.announce(member(1, MemberState::Left));
    source.announce(member(1, MemberState::Left), EventType::Forgotten);

    EXPECT_EQ(turn(), (Lines{"m1 is suspect", "m1 is dead", "m1 is alive", "m2 is alive",
                             "m2 is updated", "m1 is left", "m1 is forgotten"}));
}

TEST_F(FollowMembers, ServicesAndMeasurementsAreNoChange) {
    MemberInfo changed = member(1);
    changed.services.emplace_back();
    changed.phi = 2.0;
    changed.incarnation = 5;
    source.announce(changed);

    EXPECT_EQ(turn(), Lines());
}

TEST_F(FollowMembers, ACallbackThatIsTooFarBehindGetsTheDifferences) {
    const auto flap = [this] {
        for (std::size_t i = 0; i < 16'384; ++i) {
            source.announce(member(1, i % 2 == 0 ? MemberState::Suspect : MemberState::Alive));
        }
    };
    flap();
    EXPECT_EQ(turn().size(), 16'384U);

    flap();
    source.announce(member(2, MemberState::Dead));
    EXPECT_EQ(turn(), Lines{"m2 is dead"});
}

TEST_F(FollowMembers, AfterLostEventsACallbackGetsTheDifferences) {
    source.announce(member(0, MemberState::Suspect));
    source.announce(member(0));
    source.announce(member(1), EventType::Forgotten);
    source.announce(member(3));
    source.lose_events();

    EXPECT_EQ(turn(), (Lines{"m3 is alive", "m1 is left", "m1 is forgotten"}));
}

TEST_F(FollowMembers, ACallbackThatThrowsGetsTheOtherChangesInTheNextTurn) {
    Lines names;
    const auto members = cluster.subscribe_members([&](const MemberChange& change) {
        names.push_back(change.name);
        if (names.size() == 1) {
            throw std::runtime_error("mine");
        }
    });
    EXPECT_THROW(cluster.turn(), std::runtime_error);

    source.announce(member(3));
    cluster.turn();

    EXPECT_EQ(names, (Lines{"m0", "m1", "m2", "m3"}));
}

TEST_F(FollowMembers, ARingAndItsMembersNeverChange) {
    const MemberRing before = cluster.ring();
    const ListedMember owner = cluster.owner("key");

    for (std::size_t i = 0; i < 3; ++i) {
        source.announce(member(i, MemberState::Left));
    }
    turn();

    EXPECT_FALSE(cluster.owner("key"));
    EXPECT_TRUE(cluster.owners("key", 2).empty());
    EXPECT_EQ(before.owner("key"), owner);
    EXPECT_EQ(before.owners("key", 5).size(), 3U);
    EXPECT_TRUE(owner.is_on_ring());
    EXPECT_FALSE(MemberRing().owner("key").is_on_ring());
}

TEST_F(FollowMembers, AMemberHasTheFieldsOfItsDocument) {
    MemberInfo info = member(0, MemberState::Suspect);
    info.id = "00ff";
    info.address = "[2001:db8::1]:7747";
    info.zone = "east";
    info.weight_milli = 500;
    info.tags = {{"rack", "7"}};
    info.cause = kCauseNoAnswer;
    info.health = Health::Draining;
    source.announce(info);
    turn();

    const ListedMember me = cluster.local_member();
    std::ostringstream text;
    text << me << ' ' << me.id() << ' ' << me.address() << ' ' << me.host() << ' ' << me.zone()
         << ' ' << me.weight() << ' ' << me.tags().at("rack") << ' ' << to_string(me.state()) << ' '
         << me.cause() << ' ' << to_string(me.health());
    EXPECT_EQ(text.str(),
              "m0 00ff [2001:db8::1]:7747 2001:db8::1 east 0.5 7 suspect no answer draining");
}

TEST_F(FollowMembers, ALookupTakesNoLock) {
    std::unique_lock lock(core->mutex);

    auto lookup = std::async(std::launch::async, [this] { return cluster.owner("key"); });

    EXPECT_EQ(lookup.wait_for(std::chrono::seconds(60)), std::future_status::ready);
    lock.unlock();
}

void expect_one_answer_for_each_key(const MemberChange& change) {
    const std::vector<MemberMove> moves = change.moves();
    for (const char* const key : {"a", "b", "c", "d", "e", "f", "g", "h"}) {
        const auto listed =
            std::ranges::find_if(moves, [&](const MemberMove& one) { return one.contains(key); });
        const auto move = change.move_of(key);
        ASSERT_EQ(move.has_value(), listed != moves.end());
        if (move) {
            EXPECT_EQ(std::tuple(move->start(), move->end(), move->from, move->to),
                      std::tuple(listed->start(), listed->end(), listed->from, listed->to));
            EXPECT_TRUE(move->from.name() == change.name || move->to.name() == change.name);
        }
    }
}

TEST(MemberMoves, AddUpToTheOwnersUnderRandomChanges) {
    for (const std::size_t size : {1U, 2U, 3U, 12U}) {
        SCOPED_TRACE(size);
        Random random(size);
        MemberFollower follower;
        ScriptedCluster rig(0);
        follower.follow(rig.cluster);
        const auto members = rig.cluster.subscribe_members(expect_one_answer_for_each_key);
        for (int round = 0; round < 100; ++round) {
            for (auto left = random.below(6); left > 0; --left) {
                const auto state = static_cast<MemberState>(random.below(4));
                MemberInfo info = member(random.below(size), state);
                info.weight_milli = static_cast<std::uint32_t>(random.below(5) * 20);
                info.zone = std::to_string(random.below(3));
                rig.source.announce(
                    info, random.below(8) == 0 ? EventType::Forgotten : EventType::Updated);
            }
            if (random.below(8) == 0) {
                rig.source.lose_events();
            }
            rig.cluster.turn();

            ASSERT_TRUE(follower.agrees_with(rig.cluster)) << round;
            const Ring built = rig.cluster.view().build_ring();
            const auto expected = built.preference(ring_key_hash("key"), 4);
            const auto owners = rig.cluster.owners("key", 4);
            ASSERT_TRUE(std::ranges::equal(owners, expected, [](const auto& a, const auto* b) {
                return a.name() == b->name;
            }));
        }
    }
}

// Takes 1 s.
TEST(MemberMoves, GoStraightToASurvivorWhenHalfOfALargeClusterFails) {
    MemberFollower follower;
    ScriptedCluster rig(1000);
    follower.follow(rig.cluster);
    rig.cluster.turn();
    std::size_t move_count = 0;
    const auto members = rig.cluster.subscribe_members([&](const MemberChange& change) {
        if (change.name == "m500" && change.kind == MemberChange::Kind::Dead) {
            for (const MemberMove& move : change.moves()) {
                EXPECT_LT(std::stoi(move.to.name().substr(1)), 500);
                ++move_count;
            }
        }
    });
    rig.cluster.turn();

    for (std::size_t i = 500; i < 1000; ++i) {
        rig.source.announce(member(i, MemberState::Dead));
    }
    rig.cluster.turn();

    EXPECT_GT(move_count, 100U);
    EXPECT_TRUE(follower.agrees_with(rig.cluster));
}

TEST(MemberLookups, OnlyTheFirstBuildsARing) {
    ScriptedCluster rig(3);
    const auto members = rig.cluster.subscribe_members([](const MemberChange& /*change*/) {});
    const auto allocations_of_lookup_after_join = [&](std::size_t number) {
        rig.source.announce(member(number));
        rig.cluster.turn();
        EXPECT_EQ(rig.cluster.ring().members().size(), number + 1);
        const auto before = tests::allocation_count();
        static_cast<void>(rig.cluster.owner("key"));
        return tests::allocation_count() - before;
    };

    EXPECT_GT(allocations_of_lookup_after_join(3), 0U) << "no earlier call has built the ring";
    EXPECT_EQ(allocations_of_lookup_after_join(4), 0U);
}

}  // namespace
}  // namespace memberd::member_ring_test
