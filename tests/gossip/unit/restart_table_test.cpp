// What the table of a restart keeps, and when the next run refuses it.
#include <cstdint>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/unit/engine_rig.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

class RestartTable : public ::testing::Test {
  protected:
    RestartTable() {
        last.add_many(4);
        next.self.instance = 0xdef;
    }

    std::vector<std::uint8_t> hand_over() {
        last.engine.announce_restart(last.now, last.out);
        return last.engine.hand_over_table(last.now);
    }

    // Why the rig refuses the table; empty if it takes it.
    static std::string inherit(EngineRig& rig, Bytes table, Duration away = 1s) {
        const Status status = rig.engine.inherit_table(rig.now, table, away, rig.out);
        rig.collect();
        EXPECT_TRUE(status || rig.engine.members().size() == 1);
        return status ? "" : status.error().text;
    }

    EngineRig last;
    RigOptions next;
};

TEST_F(RestartTable, IsShownAtOnceButIsNoContactAndIsNotDisseminated) {
    next.self.weight_milli = 2000;
    EngineRig rig(next);

    ASSERT_EQ(inherit(rig, hand_over(), 30s), "");
    rig.run_for(1s);

    EXPECT_EQ(rig.state_of("p03"), MemberState::Alive);
    EXPECT_TRUE(rig.engine.awaits_peer());
    EXPECT_FALSE(rig.engine.status(rig.now).joined);
    EXPECT_TRUE(rig.said_of("p03").empty());
    EXPECT_EQ(rig.pool.open(rig.engine.self().metadata).weight_milli, 2000U);
    EXPECT_GT(rig.engine.self().claim.generation, last.engine.self().claim.generation);

    rig.hear_ping(last.peer("p00"), 1, 5);
    EXPECT_FALSE(rig.engine.awaits_peer());
}

TEST_F(RestartTable, ThatTakesLongToLoadCausesNoDoubtButALaterStallDoes) {
    EngineRig rig(next);
    ASSERT_EQ(inherit(rig, hand_over()), "");

    rig.engine.advance(rig.now += 1800ms, rig.out);
    EXPECT_EQ(rig.engine.status(rig.now).doubt, "");

    rig.engine.advance(rig.now += 1800ms, rig.out);
    EXPECT_EQ(rig.engine.status(rig.now).doubt, "this process runs late");
}

TEST_F(RestartTable, IsNotWrittenJustAfterALongPause) {
    last.engine.resumed(last.now += 10min, 10min, last.out);

    EXPECT_TRUE(hand_over().empty());
}

TEST_F(RestartTable, KeepsAnUnconfirmedDeathWithheld) {
    Peer& ghost = last.add_stranger("ghost");
    ghost.answers = false;
    last.hear_sync(last.peer("p00"), {with_metadata(dead(ghost, {}), ghost)});
    last.engine.resumed(last.now += 10min, 10min, last.out);
    last.collect();
    last.run_for(6s);
    EngineRig rig(next);
    ASSERT_EQ(inherit(rig, hand_over()), "");

    Said stale = alive(ghost);
    stale.metadata.clear();
    rig.hear_sync(last.peer("p00"), {stale});

    EXPECT_EQ(rig.state_of("ghost"), MemberState::Dead);
    EXPECT_TRUE(rig.said_of("ghost").at(0).metadata.empty()) << "the correction can add no member";
}

TEST_F(RestartTable, KeepsRemovals) {
    last.hear_gossip(last.peer("p00"), {left(last.peer("p01"), 4000)});
    last.run_for(21s);
    ASSERT_EQ(last.engine.backlog(last.now).records, 4U);
    EngineRig rig(next);
    ASSERT_EQ(inherit(rig, hand_over()), "");

    rig.hear_sync(last.peer("p00"), {alive(last.peer("p01"))});

    EXPECT_FALSE(rig.knows("p01"));
}

TEST_F(RestartTable, IsRefusedByAnotherMemberOrClusterAndAfterTheGrace) {
    std::vector<std::uint8_t> table = hand_over();
    const auto refusal_after = [&](const auto& change, Duration away) {
        RigOptions options = next;
        change(options);
        EngineRig rig(options);
        return inherit(rig, table, away);
    };

    EXPECT_EQ(refusal_after([](auto& o) { o.self.machine_boot = std::uint64_t{1} << 63U; }, 1s),
              "it is from another boot");
    EXPECT_EQ(refusal_after([](auto& o) { o.self.name = "elm"; }, 1s),
              "it is from a member of another name");
    EXPECT_EQ(refusal_after([](auto& o) { o.cluster = "red"; }, 1s), "it is from another cluster");
    EXPECT_EQ(refusal_after([](auto& o) { o.self.accepted_keys = {o.self.key_id = 7}; }, 1s),
              "it is from another cluster");
    EXPECT_EQ(refusal_after([](auto&) {}, 30s + 1ms), "it is older than restart_grace");
    EXPECT_EQ(refusal_after([&](auto&) { table[1] = 2; }, 1s), "it has another format");
}

TEST_F(RestartTable, IsRefusedWholeIfItIsCutShort) {
    const std::vector<std::uint8_t> table = hand_over();
    EngineRig rig(next);

    for (std::size_t size = 0; size < table.size(); ++size) {
        ASSERT_EQ(inherit(rig, Bytes(table).first(size)), "it is damaged") << size;
    }
}

}  // namespace
}  // namespace memberd::tests
