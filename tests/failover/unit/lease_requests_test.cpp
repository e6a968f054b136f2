// The agent's part in leases: it answers as a witness, or passes a question on to another member.
#include "membership/addons/leases/lease_requests.hpp"

#include <gtest/gtest.h>

#include "gossip/wire/codec.hpp"
#include "tests/support/unit/core_rig.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;
using tests::request;

Instant clock_now;  // NOLINT(cppcoreguidelines-avoid-non-const-global-variables)

class FailoverRequestsTest : public ::testing::Test {
  protected:
    FailoverRequestsTest() {
        rig.add_member("elm", 1);
        rig.core.data_id = 0xab;
        clock_now += 1min;
    }

    std::optional<Document> ask(std::string_view question,
                                const Document& more = Document::object()) {
        Document arguments{{"question", question}, {"service", "db"}, {"slot", "slot/000"}};
        arguments.update(more);
        requests.serve(rig.program, request("failover_question", arguments));
        return rig.reply();
    }

    tests::CoreRig rig;
    const Instant start = clock_now = rig.core.now;
    LeaseRequests requests{rig.core, [] { return clock_now; }};
};

TEST_F(FailoverRequestsTest, AreAnsweredAtOnceByThisAgent) {
    Document promised = *ask("promise");
    EXPECT_NE(promised.at("clock_ms"), 0);
    promised.erase("clock_ms");
    EXPECT_EQ(promised, (Document{{"member", "me"},
                                  {"answered", true},
                                  {"yes", true},
                                  {"id", "00000000000000ab"},
                                  {"maintenance", false},
                                  {"waiting", Document::array()},
                                  {"newest_write", 0}}));
    rig.core.saved.overrides.maintenance.emplace();
    const Document refused = *ask("take", {{"member", "me"}});
    EXPECT_EQ(refused.at("yes"), false);
    EXPECT_EQ(refused.at("maintenance"), true);
    EXPECT_EQ(refused.at("waiting"), Document::array({"me"}));
}

// A holder learns by it that its own clock stood still.
TEST_F(FailoverRequestsTest, TellTheTimeThatHasPassedEvenIfTheAgentStartsAgain) {
    const auto before = ask("promise")->at("clock_ms").get<std::uint64_t>();
    clock_now += 20s;
    LeaseRequests later{rig.core, [] { return clock_now; }};
    later.serve(rig.program,
                request("failover_question",
                        {{"question", "promise"}, {"service", "db"}, {"slot", "slot/000"}}));
    EXPECT_EQ(rig.reply()->at("clock_ms").get<std::uint64_t>() - before, 20'000U);
}

// The loop may have read its clock long ago: this process stood still since then.
TEST_F(FailoverRequestsTest, CountAPromiseFromTheMomentOfTheAnswer) {
    clock_now += 1h;
    EXPECT_EQ(ask("promise")->at("yes"), true);
    rig.pass(1h);

    clock_now += 5500ms - 1ns;
    EXPECT_EQ(ask("take")->at("yes"), false);
    clock_now += 1ns;
    EXPECT_EQ(ask("take")->at("yes"), true);
}

TEST_F(FailoverRequestsTest, GetNoPromiseWithoutAnIdOnTheDisk) {
    rig.core.data_id = 0;

    const Document answer = *ask("promise");

    EXPECT_EQ(answer.at("yes"), false);
    EXPECT_EQ(answer.at("id"), "");
    EXPECT_EQ(ask("take")->at("yes"), true);
}

TEST_F(FailoverRequestsTest, AreForbiddenByAnOperator) {
    EXPECT_EQ(ask("forbid")->at("yes"), true);
    EXPECT_EQ(ask("promise")->at("yes"), false);
    clock_now += 10s;
    EXPECT_EQ(ask("promise")->at("yes"), true);
}

TEST_F(FailoverRequestsTest, ArePassedOnToAnotherMember) {
    EXPECT_FALSE(ask("promise", {{"member", "elm"}}));
    EXPECT_FALSE(ask("promise", {{"member", "elm"}}));
    ASSERT_EQ(rig.core.out.sends.size(), 2U);
    Message sent;
    ASSERT_EQ(decode(rig.core.out.bytes_of(rig.core.out.sends[1]), sent), DecodeStatus::Ok);
    const auto& question = std::get<FailoverQuestion>(sent.body);
    EXPECT_EQ(question.service, "db");
    EXPECT_EQ(question.lease, "slot/000");

    requests.on_answer(HeardAnswer{question.cookie, "oak", {true, 7, false, {}}});
    EXPECT_FALSE(rig.reply()) << "oak wasn't asked";
    requests.on_answer(HeardAnswer{question.cookie, "elm", {true, 7, false, {"oak"}}});
    const Document answer = *rig.reply();
    EXPECT_EQ(answer.at("member"), "elm");
    EXPECT_EQ(answer.at("yes"), true);
    EXPECT_EQ(answer.at("waiting"), Document::array({"oak"}));

    rig.pass(1s - 1ns);
    requests.advance();
    EXPECT_FALSE(rig.reply());
    rig.pass(1ns);
    requests.advance();
    EXPECT_EQ(*rig.reply(), (Document{{"member", "elm"}, {"answered", false}}));
    requests.on_answer(HeardAnswer{question.cookie - 1, "elm", {true, 7, false, {}}});
    EXPECT_FALSE(rig.reply()) << "too late";
}

TEST_F(FailoverRequestsTest, OfOtherMembersAreAnswered) {
    requests.on_question(
        HeardQuestion{91, 4711, "elm", {FailoverKind::Takeover, "db", "slot/000"}});

    ASSERT_EQ(rig.core.out.sends.size(), 1U);
    EXPECT_EQ(rig.core.out.sends[0].reply_to, 91U);
    Message sent;
    ASSERT_EQ(decode(rig.core.out.bytes_of(rig.core.out.sends[0]), sent), DecodeStatus::Ok);
    const auto& answer = std::get<FailoverAnswer>(sent.body);
    EXPECT_EQ(answer.cookie, 4711U);
    EXPECT_TRUE(answer.is_yes);
    EXPECT_EQ(answer.id, 0xabU);
    ASSERT_EQ(answer.waiting_count, 1);
    EXPECT_EQ(answer.waiting[0], "elm");
}

TEST_F(FailoverRequestsTest, TellOthersOfTheNewestWrite) {
    requests.on_question(
        HeardQuestion{91, 4711, "elm", {FailoverKind::Extend, "db", "slot/000", 41}});
    EXPECT_EQ(ask("tell", {{"newest_write", 40U}})->at("newest_write"), 41);
    EXPECT_EQ(ask("tell", {{"newest_write", 42U}})->at("newest_write"), 42);
    EXPECT_EQ(ask("take")->at("newest_write"), 42);
    EXPECT_EQ(ask("take", {{"slot", "slot/001"}})->at("newest_write"), 0);
}

TEST_F(FailoverRequestsTest, AreListedWithTheirHolders) {
    requests.on_question(HeardQuestion{91, 4711, "elm", {FailoverKind::Extend, "db", "slot/000"}});
    requests.serve_extensions(rig.program, request("promises"));

    const Document list = *rig.reply();
    ASSERT_EQ(list.size(), 1U);
    EXPECT_EQ(list[0].at("service"), "db");
    EXPECT_EQ(list[0].at("slot"), "slot/000");
    EXPECT_EQ(list[0].at("holder"), "elm");
}

TEST_F(FailoverRequestsTest, GetAVerdictOnAWellFormedClaim) {
    const auto claim = [this](const Document& more) {
        Document arguments{{"question", "claim"}, {"service", "db"}, {"run", "7"},
                           {"store", "aaaaaa"},   {"address", "01"}, {"claim", "held"}};
        arguments.update(more);
        requests.serve(rig.program, request("failover_question", arguments));
        return *rig.reply();
    };

    EXPECT_EQ(claim(Document::object()), (Document{{"verdict", "clear"}, {"rival", ""}}));
    EXPECT_EQ(claim({{"run", "8"}, {"store", "bbbbbb"}, {"claim", "wanted"}}),
              (Document{{"verdict", "blocked"}, {"rival", "me"}}));
    EXPECT_EQ(claim({{"store", "a: *"}}), "bad_request");
    EXPECT_EQ(claim({{"claim", "mine"}}), "bad_request");
}

TEST_F(FailoverRequestsTest, AreRefusedIfNoMemberWouldUnderstandThem) {
    EXPECT_EQ(*ask("leave"), "bad_request");
    EXPECT_EQ(*ask("take", {{"slot", ""}}), "bad_request");
    EXPECT_EQ(*ask("take", {{"slot", "a\nb"}}), "bad_request");
    EXPECT_TRUE(ask("take", {{"service", std::string(64, 'a')}})->at("answered"));
    EXPECT_EQ(*ask("take", {{"service", std::string(65, 'a')}}), "bad_request");
    EXPECT_EQ(*ask("take", {{"member", "nobody"}}), "unknown_member");
    EXPECT_EQ(*ask("take", {{"more", 1}}), "bad_request");
}

}  // namespace
}  // namespace memberd
