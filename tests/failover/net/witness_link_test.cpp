// A supervisor asks other machines about its lease, through an agent that may be away.
#include <chrono>
#include <mutex>
#include <optional>
#include <poll.h>
#include <string>
#include <thread>

#include <gtest/gtest.h>

#include "membership/addons/failover/lease_client/links.hpp"
#include "membership/socket_paths.hpp"
#include "tests/support/net/fake_agent.hpp"

namespace memberd::failover {
namespace {

using namespace std::chrono_literals;

Document yes_of(const std::string& member) {
    return {{"member", member}, {"answered", true},    {"yes", true},
            {"id", "ab"},       {"maintenance", true}, {"waiting", Document::array({"oak"})}};
}

class WitnessLinkTest : public ::testing::Test {
  protected:
    // Waits for the next answer, at most for `limit`.
    std::optional<Answer> next(std::chrono::milliseconds limit) {
        const auto end = std::chrono::steady_clock::now() + limit;
        while (true) {
            if (auto answer = link.next()) {
                return answer;
            }
            const auto left = std::chrono::ceil<std::chrono::milliseconds>(
                end - std::chrono::steady_clock::now());
            if (left <= 0ms) {
                return std::nullopt;
            }
            pollfd readable{link.descriptor(), POLLIN, 0};
            ::poll(&readable, 1, static_cast<int>(left.count()));
        }
    }

    FakeAgent agent;
    WitnessLink link{
        [this]() -> Result<std::string> { return local::control_path(agent.directory()); }, "db"};
};

TEST_F(WitnessLinkTest, AsksAndHasTheAnswerWithTheNumberOfItsQuestion) {
    agent.answer("failover_question", yes_of("elm"));
    link.ask({Question::Kind::Takeover, 4711, "elm", "slot/000"});

    const auto answer = next(10s);
    ASSERT_TRUE(answer);
    EXPECT_EQ(answer->number, 4711U);
    EXPECT_EQ(answer->member, "elm");
    EXPECT_EQ(answer->id, "ab");
    EXPECT_TRUE(answer->is_yes);
    EXPECT_TRUE(answer->is_in_maintenance);
    EXPECT_EQ(answer->candidates, std::vector<std::string>{"oak"});
    ASSERT_EQ(agent.requests().size(), 1U);
    EXPECT_EQ(
        agent.requests()[0].arguments,
        (Document{
            {"question", "take"}, {"service", "db"}, {"slot", "slot/000"}, {"member", "elm"}}));

    link.ask({Question::Kind::Extend, 4712, "", "slot/001"});
    ASSERT_TRUE(next(10s));
    EXPECT_EQ(agent.requests()[1].arguments, (Document{{"question", "promise"},
                                                       {"service", "db"},
                                                       {"slot", "slot/001"},
                                                       {"store_silent_s", 0}}));
}

// A busy agent refuses the question, and another member may be silent.
TEST_F(WitnessLinkTest, HasNoAnswerWithoutOne) {
    agent.refuse("failover_question", "limit", "too many questions wait for other members");
    link.ask({Question::Kind::Extend, 1, "elm", "slot/000"});
    EXPECT_FALSE(next(500ms));
    agent.answer("failover_question", {{"member", "elm"}, {"answered", false}});
    link.ask({Question::Kind::Extend, 2, "elm", "slot/000"});
    EXPECT_FALSE(next(500ms));
    agent.answer("failover_question", {{"answered", true}, {"yes", "perhaps"}});
    link.ask({Question::Kind::Extend, 3, "elm", "slot/000"});
    EXPECT_FALSE(next(500ms));

    agent.answer("failover_question", yes_of("elm"));
    link.ask({Question::Kind::Extend, 4, "elm", "slot/000"});
    const auto answer = next(10s);
    ASSERT_TRUE(answer);
    EXPECT_EQ(answer->number, 4U);
}

TEST_F(WitnessLinkTest, StillNamesTheHolderAfterARefusal) {
    Question question{Question::Kind::Takeover, 1, "", "slot/000"};
    question.holder = "ash";
    agent.refuse("failover_question", "limit", "too many questions wait for other members");
    link.ask(question);
    EXPECT_FALSE(next(500ms));

    agent.answer("failover_question", yes_of("elm"));
    link.ask(question);
    ASSERT_TRUE(next(10s));
    EXPECT_EQ(agent.requests().back().arguments.value("holder", ""), "ash");
}

// What was asked long ago says nothing about now.
TEST_F(WitnessLinkTest, ForgetsQuestionsWhileTheAgentIsAwayAndComesBackToIt) {
    FakeAgent later;
    std::string directory = "/nowhere";
    std::mutex mutex;
    WitnessLink away(
        [&]() -> Result<std::string> {
            const std::lock_guard lock(mutex);
            return local::control_path(directory);
        },
        "db");
    later.answer("failover_question", yes_of("elm"));
    away.ask({Question::Kind::Extend, 1, "elm", "slot/000"});
    std::this_thread::sleep_for(WitnessLink::kAnswerLimit + 100ms);
    {
        const std::lock_guard lock(mutex);
        directory = later.directory();
    }
    away.ask({Question::Kind::Extend, 2, "elm", "slot/000"});

    pollfd readable{away.descriptor(), POLLIN, 0};
    ASSERT_EQ(::poll(&readable, 1, 10'000), 1);
    const auto answer = away.next();
    ASSERT_TRUE(answer);
    EXPECT_EQ(answer->number, 2U);
    EXPECT_EQ(later.requests().size(), 1U);
}

}  // namespace
}  // namespace memberd::failover
