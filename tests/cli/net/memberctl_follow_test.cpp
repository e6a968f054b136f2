// memberctl follows the cluster: events, watch, and the table that redraws itself.
#include <csignal>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/net/answering_agent.hpp"
#include "tests/support/net/program.hpp"
#include "tests/support/paths.hpp"

namespace memberd {
namespace {

TEST_F(Memberctl, PrintsEventsUntilItIsInterrupted) {
    Program events(setup({"events", "--snapshot", "--format", "json"}));
    ASSERT_TRUE(events.wait_for("\"elm\""));
    agent_.publish(member_event("fir", MemberState::Alive));
    ASSERT_TRUE(events.wait_for("\"fir\""));
    agent_.publish(member_event("fir", MemberState::Suspect));
    ASSERT_TRUE(events.wait_for("\"type\":\"suspect\""));
    events.send(SIGINT);
    EXPECT_EQ(events.wait(), 0);

    std::vector<Document> lines;
    for (std::size_t begin = 0; begin < events.out().size();) {
        const std::size_t end = events.out().find('\n', begin);
        lines.push_back(Document::parse(events.out().substr(begin, end - begin)));
        begin = end + 1;
    }
    ASSERT_EQ(lines.size(), 4U);
    EXPECT_EQ(lines[0]["snapshot"], true);
    EXPECT_EQ(lines[0]["member"]["name"], "ash");
    EXPECT_EQ(lines[0]["seq"], 0);
    EXPECT_EQ(lines[1]["type"], "dead");
    EXPECT_FALSE(lines[2].contains("snapshot"));
    EXPECT_EQ(lines[2]["seq"], 1);
    EXPECT_EQ(lines[3]["seq"], 2);
    EXPECT_EQ(lines[3]["member"]["state"], "suspect");
    EXPECT_EQ(events.err(), "");
}

TEST_F(Memberctl, PrintsTheEventsOfTheLibrariesOnlyAsJson) {
    Program as_json(setup({"events", "--snapshot", "--format", "json"}));
    Program as_text(setup({"events", "--snapshot"}));
    ASSERT_TRUE(as_json.wait_for("elm"));
    ASSERT_TRUE(as_text.wait_for("elm"));
    const char* const time = "2026-01-02T03:04:05.000000Z";
    const Document seeds = Document::array({"10.0.0.9:7747"});
    agent_.publish({{"time", time}, {"type", "silence"}, {"silence", {{"seeds", seeds}}}});
    agent_.publish(
        {{"time", time}, {"type", "keys"}, {"name", "ash/kv/1"}, {"keys", {{"run", 7}}}});
    agent_.publish(member_event("fir", MemberState::Alive));
    ASSERT_TRUE(as_json.wait_for("fir"));
    ASSERT_TRUE(as_text.wait_for("fir"));

    for (const char* const part :
         {"{\"seq\":1,", "10.0.0.9:7747", "{\"seq\":2,", "ash/kv/1", "{\"seq\":3,"}) {
        EXPECT_NE(as_json.out().find(part), std::string::npos) << part << '\n' << as_json.out();
    }
    as_text.send(SIGTERM);
    EXPECT_EQ(as_text.wait(), 0);
    EXPECT_EQ(lines_of(as_text.out()), 3U) << as_text.out();  // ash, elm and fir
}

TEST_F(Memberctl, PrintsOnlyTheTypesAskedFor) {
    Program events(setup({"events", "--snapshot", "--type", "dead"}));
    ASSERT_TRUE(events.wait_for("elm"));
    agent_.publish(member_event("fir", MemberState::Alive));
    agent_.publish(member_event("fir", MemberState::Dead));
    ASSERT_TRUE(events.wait_for("fir"));
    events.send(SIGTERM);
    EXPECT_EQ(events.wait(), 0);
    EXPECT_EQ(lines_of(events.out()), 2U);
    EXPECT_EQ(events.out().find("alive"), std::string::npos);
}

TEST_F(Memberctl, ReportsLostEventsAndThePresentState) {
    Program events(setup({"events", "--format", "json"}));
    // Without --snapshot, memberctl prints nothing when it starts to listen.
    while (agent_.requests().empty()) {
        ASSERT_FALSE(events.wait(Program::Seconds{0}));
    }
    agent_.publish(member_event("fir", MemberState::Alive));
    ASSERT_TRUE(events.wait_for("\"fir\""));
    agent_.lose_one();
    agent_.lose_one();
    agent_.answer_members({member("oak", MemberState::Alive)});
    ASSERT_TRUE(events.wait_for("\"oak\""));
    EXPECT_NE(events.out().find("\"seq\":3,"), std::string::npos);
    EXPECT_NE(events.out().find("\"type\":\"gap\",\"after\":1,\"restarted\":false}\n"),
              std::string::npos)
        << events.out();

    agent_.restart(40);
    agent_.answer_members({member("yew", MemberState::Alive)});
    ASSERT_TRUE(events.wait_for("\"yew\""));
    EXPECT_NE(events.out().find("\"type\":\"gap\",\"after\":3,\"restarted\":true}\n"),
              std::string::npos);
    events.send(SIGINT);
    EXPECT_EQ(events.wait(), 0);
}

TEST_F(Memberctl, WaitsWhileTheAgentIsGone) {
    Program events(setup({"events", "--snapshot", "--timeout", "0.5"}));
    ASSERT_TRUE(events.wait_for("elm"));
    agent_.stop();
    for (int i = 0; i < 300 && events.err().empty(); ++i) {
        EXPECT_FALSE(events.wait(Program::Seconds{1}));
    }
    EXPECT_NE(events.err().find("waiting until it is back"), std::string::npos) << events.err();
    events.send(SIGINT);
    EXPECT_EQ(events.wait(), 0);
}

// Prints the names in the document that `memberctl watch` gives it.
const std::vector<std::string> kPrintNames{
    tests::python_path(), "-c",
    "import json, sys; print([each['name'] for each in json.load(sys.stdin)])"};

class MemberctlWatch : public Memberctl {
  protected:
    [[nodiscard]] ProgramSetup watch(const Words& command, const Words& options = {}) const {
        Words words{"watch"};
        words.append_range(options);
        words.emplace_back("--");
        words.append_range(command);
        return setup(words);
    }
};

TEST_F(MemberctlWatch, RunsACommandAtTheStartAndAfterEachChange) {
    Program program(watch(kPrintNames));
    ASSERT_TRUE(program.wait_for("['ash', 'elm']\n"));
    agent_.publish(member_event("fir", MemberState::Alive));
    ASSERT_TRUE(program.wait_for("['ash', 'elm', 'fir']\n"));
    program.send(SIGINT);
    EXPECT_EQ(program.wait(), 0);
    EXPECT_EQ(lines_of(program.out()), 2U) << program.out();
}

TEST_F(MemberctlWatch, RunsOnlyIfTheServiceHasChanged) {
    Program program(watch(kPrintNames, {"--service", "web"}));
    ASSERT_TRUE(program.wait_for("['ash/web/1']\n"));
    agent_.publish(member_event("ivy", MemberState::Dead));  // It offers nothing.
    agent_.publish(member_event("fir", MemberState::Alive));
    ASSERT_TRUE(program.wait_for("['ash/web/1', 'fir/web/1']\n"));
    program.send(SIGTERM);
    EXPECT_EQ(program.wait(), 0);
}

TEST_F(MemberctlWatch, StopsACommandThatTakesTooLongAndTriesAgain) {
    Program program(watch({"sh", "-c", "echo begins; sleep 100"}, {"--limit", "200ms"}));
    ASSERT_TRUE(program.wait_for("begins\nbegins\n"));
    program.send(SIGINT);  // It ends at once, with the command that runs.
    EXPECT_EQ(program.wait(), 0);
    EXPECT_NE(program.err().find("sh was stopped after 0.2 s; it runs again in 1 s"),
              std::string::npos)
        << program.err();
}

// What the command configures may have forgotten everything.
TEST_F(MemberctlWatch, RunsNowAndThenWithoutAChange) {
    Program every(watch({"echo", "run"}, {"--every", "100ms"}));
    Program asked(watch({"sh", "-c", "echo run; exit 75"}));
    EXPECT_TRUE(every.wait_for("run\nrun\nrun\n"));
    EXPECT_TRUE(asked.wait_for("run\nrun\n"));
    EXPECT_EQ(asked.err(), "");
}

TEST_F(Memberctl, PrintsChangesOfMembersLineByLineWithoutATerminal) {
    Program watch(setup({"members", "--watch"}));
    ASSERT_TRUE(watch.wait_for("elm   dead"));
    agent_.publish(member_event("ash", MemberState::Suspect));
    ASSERT_TRUE(watch.wait_for("03:04:05.678  suspect    ash  127.0.0.1:7751\n"));
    watch.send(SIGINT);
    EXPECT_EQ(watch.wait(), 0);

    Program json(setup({"members", "--watch", "--format", "json", "--state", "dead"}));
    ASSERT_TRUE(json.wait_for("]\n"));
    EXPECT_EQ(Document::parse(json.out()).size(), 1U);
    json.send(SIGINT);
    EXPECT_EQ(json.wait(), 0);
}

TEST_F(Memberctl, RedrawsTheTableOnATerminal) {
    ProgramSetup terminal = setup({"members", "--watch"});
    terminal.terminal = true;
    Program watch(terminal);
    ASSERT_TRUE(watch.wait_for("elm "));
    agent_.answer_members({member("oak", MemberState::Alive)});
    ASSERT_TRUE(watch.wait_for("oak"));
    EXPECT_NE(watch.out().find("\x1b[H"), std::string::npos);
    watch.send(SIGINT);
    EXPECT_EQ(watch.wait(), 0);
}

}  // namespace
}  // namespace memberd
