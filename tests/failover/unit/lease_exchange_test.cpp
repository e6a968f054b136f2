// Questions about failover between members: the engine only passes them on.
#include <gtest/gtest.h>

#include "gossip/engine.hpp"
#include "tests/support/unit/engine_rig.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

constexpr ReplyToken kAskedOn = 91;

class LeaseExchangeCase : public ::testing::Test {
  protected:
    LeaseExchangeCase() {
        rig.add_many(3);
        rig.run_for(1s);
        rig.forget_past();
    }

    void hear_question(const Peer& from, std::uint32_t kind, ReplyToken token) {
        std::vector<std::uint8_t> bytes;
        Encoder(bytes).message(rig.envelope_of(from),
                               FailoverQuestion{4711, kind, "db", "slot/000"}, 0);
        rig.hear(std::move(bytes), token);
    }

    void hear_answer(const Peer& from, ReplyToken token) {
        FailoverAnswer answer{4711, true, 7, true, 1, {}};
        answer.clock_ms = 99;
        answer.waiting[0] = "p02";
        std::vector<std::uint8_t> bytes;
        Encoder(bytes).message(rig.envelope_of(from), answer, 0);
        rig.hear(std::move(bytes), token);
    }

    EngineRig rig;
};

TEST_F(LeaseExchangeCase, AsksAMemberEvenIfItSeemsDead) {
    const LeaseQuestion question{FailoverKind::Takeover, "db", "slot/000", 41};
    rig.hear_gossip(rig.peer("p00"), {dead(rig.peer("p00"), {"p01", "p02"})});
    rig.forget_past();
    EXPECT_TRUE(rig.engine.ask_failover(rig.now, "p00", 4711, question, rig.out));
    EXPECT_FALSE(rig.engine.ask_failover(rig.now, "nobody", 4712, question, rig.out));
    EXPECT_FALSE(rig.engine.ask_failover(rig.now, "self", 4713, question, rig.out));
    rig.collect();

    const auto sent = rig.all_sent<FailoverQuestion>(&rig.peer("p00"));
    ASSERT_EQ(sent.size(), 1U);
    EXPECT_EQ(rig.count<FailoverQuestion>(), 1U);
    const auto& body = sent[0]->body<FailoverQuestion>();
    EXPECT_EQ(body.cookie, 4711U);
    EXPECT_EQ(body.kind, 1U);
    EXPECT_EQ(body.service, "db");
    EXPECT_EQ(body.lease, "slot/000");
    EXPECT_EQ(body.newest_write, 41U);
}

TEST_F(LeaseExchangeCase, HandsQuestionsOfMembersToTheAgent) {
    hear_question(rig.peer("p01"), 0, kAskedOn);
    hear_question(rig.peer("p01"), 4, kAskedOn);               // a kind of later versions
    hear_question(rig.peer("p01"), 0, 0);                      // There is nothing to answer on.
    hear_question(rig.add_stranger("stranger"), 0, kAskedOn);  // no member

    ASSERT_EQ(rig.failover_questions.size(), 1U);
    const HeardQuestion& heard = rig.failover_questions[0];
    EXPECT_EQ(heard.from, "p01");
    EXPECT_EQ(heard.question.kind, FailoverKind::Extend);
    rig.engine.answer_failover(rig.now, heard, {true, 7, false, {"p00", "p02"}, 41, 99}, rig.out);
    rig.collect();

    const auto sent = rig.all_sent<FailoverAnswer>();
    ASSERT_EQ(sent.size(), 1U);
    EXPECT_EQ(sent[0]->reply_to, kAskedOn);
    const auto& body = sent[0]->body<FailoverAnswer>();
    EXPECT_EQ(body.cookie, 4711U);
    EXPECT_TRUE(body.is_yes);
    EXPECT_EQ(body.id, 7U);
    ASSERT_EQ(body.waiting_count, 2);
    EXPECT_EQ(body.waiting[1], "p02");
    EXPECT_EQ(body.newest_write, 41U);
    EXPECT_EQ(body.clock_ms, 99U);
}

TEST_F(LeaseExchangeCase, HandsAnswersToTheAgentIfTheyComeOnItsOwnConnection) {
    hear_answer(rig.peer("p01"), kAskedOn);
    EXPECT_TRUE(rig.failover_answers.empty());
    EXPECT_EQ(rig.engine.counters().unasked, 1U);

    hear_answer(rig.peer("p01"), 0);
    ASSERT_EQ(rig.failover_answers.size(), 1U);
    const HeardAnswer& heard = rig.failover_answers[0];
    EXPECT_EQ(heard.cookie, 4711U);
    EXPECT_EQ(heard.from, "p01");
    EXPECT_TRUE(heard.answer.is_yes);
    EXPECT_EQ(heard.answer.id, 7U);
    EXPECT_TRUE(heard.answer.is_in_maintenance);
    EXPECT_EQ(heard.answer.waiting, std::vector<std::string>{"p02"});
    EXPECT_EQ(heard.answer.clock_ms, 99U);
}

}  // namespace
}  // namespace memberd::tests
