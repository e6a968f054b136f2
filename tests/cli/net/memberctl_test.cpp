// The program memberctl with a fake agent, which gives the answers that a test needs.
#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>
#include <unistd.h>
#include <vector>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "cli/terminal/options.hpp"
#include "cli/terminal/text.hpp"
#include "membership/config/version.hpp"
#include "membership/view.hpp"
#include "tests/support/net/answering_agent.hpp"
#include "tests/support/net/fake_agent.hpp"
#include "tests/support/net/program.hpp"
#include "tests/support/paths.hpp"

namespace memberd {
namespace {

using Words = std::vector<std::string>;

// A command, and words that its table must contain.
struct Case {
    Words words;
    std::string table;
    std::string op;
};

std::vector<Case> every_command() {
    return {{{"members"}, "elm   dead   ", "overview"},
            {{"info"}, "agreement     100.0%", "info"},
            {{"ring"}, "ash      160       1  100.0%", "ring"},
            {{"ring", "lookup", "k"}, "k    00000000000000ff  ash    ash", "ring_lookup"},
            {{"ring", "plan", "--add", "new"}, "50.0% of the keys would move", "ring_plan"},
            {{"why", "elm"}, "declared dead by", "why"},
            {{"services"}, "web      1      0         0           ash:80", "overview"},
            {{"services", "web"}, "ash/web/1  ready  127.0.0.1:80", "overview"},
            {{"drain", "web", "--for", "10m"},
             "1 instance of web now draining for 10 min.",
             "service_set"},
            {{"ready", "web"}, "1 instance of web ready again.", "service_set"},
            {{"events", "--last", "5"}, "2026-01-02 03:04:05.678  dead       elm", "history"},
            {{"ping", "elm"}, "5 of 5 pings answered; round trip min 0.250 ms", "ping"},
            {{"join", "127.0.0.1:7751"}, "Joined; 4 members alive now.", "join"},
            {{"leave"}, "Left; 2 of 2 other members acknowledged it.", "leave"},
            {{"forget", "elm"}, "Forgot elm.", "forget"},
            {{"tags", "set", "a=b"}, "tags: a=b", "tags_set"},
            {{"tags", "unset", "a"}, "no tags", "tags_unset"},
            {{"version"}, "agent: memberd 0.13.0, protocol 1, local api 1, ring 1", "version"}};
}

// Takes 28 s.
TEST_F(Memberctl, AnswersEveryCommandAsATableAndAsJson) {
    for (const Case& command : every_command()) {
        const Finished table = run(command.words);
        EXPECT_EQ(table.exit_code, 0) << command.op << table.err;
        EXPECT_EQ(table.err, "") << command.op;
        EXPECT_NE(table.out.find(command.table), std::string::npos) << table.out;
        EXPECT_EQ(table.out.find('\x1b'), std::string::npos) << command.op;
        const auto requests = agent_.requests();
        EXPECT_TRUE(std::ranges::any_of(requests, [&](const auto& request) {
            return request.op == command.op;
        })) << command.op;

        Words words = command.words;
        words.insert(words.end(), {"--format", "json"});
        const Finished json = run(words);
        EXPECT_EQ(json.exit_code, 0) << command.op;
        EXPECT_TRUE(Document::accept(json.out)) << json.out;
    }
}

TEST_F(Memberctl, WarnsThatTheAgentMayBeWrongAboutServicesAndKeys) {
    const std::string problem = "ash may be cut off.";
    agent_.answer_info({{"problem", problem}, {"problem_kind", "doubt"}});
    for (const Words& words :
         {Words{"services"}, Words{"ring"}, Words{"ring", "lookup", "k"}, Words{"why", "elm"}}) {
        const Finished table = run(words);
        EXPECT_EQ(table.exit_code, 0) << words.front();
        EXPECT_EQ(table.err, "memberctl: " + problem + "\n") << words.front();
        EXPECT_EQ(table.out.find(problem), std::string::npos) << words.front();
    }
    EXPECT_EQ(run({"services", "--format", "json"}).err, "");
}

TEST_F(Memberctl, SaysWhereAQueryReachesFurtherBackThanTheHistory) {
    const std::string begins = "memberctl: this agent's history begins at 2026-01-02 03:04:05.\n";
    Document death = member_event("elm", MemberState::Dead);
    agent_.answer("info", {{"history", {{"begins", death["time"]}}}});

    const Finished longer = run({"events", "--since", "2026-01-01"});
    EXPECT_EQ(longer.exit_code, 0);
    EXPECT_EQ(lines_of(longer.out), 1U);
    EXPECT_EQ(longer.err, begins);
    EXPECT_EQ(run({"events", "--since", "2026-01-03"}).err, "");
    EXPECT_EQ(run({"events", "--last", "1"}).err, "");
    EXPECT_EQ(run({"events", "--last", "2", "--json"}).err, begins);

    death["seq"] = 1;
    const Document mark{{"seq", 9}, {"time", "2026-01-05T00:00:00.000000Z"}, {"type", "pruned"}};
    agent_.answer("history", Document::array({death, mark}));
    EXPECT_EQ(run({"events", "--since", "2026-01-01", "--type", "service", "--json"}).err,
              "memberctl: before 2026-01-05 00:00:00, the history lacks deploys and ephemeral "
              "members.\n");

    Document later = death;
    later["time"] = "2026-01-06T00:00:00.000000Z";  // of a later run, whose numbers begin anew
    agent_.answer("history", Document::array({death, mark, later}));
    EXPECT_EQ(run({"events", "--last", "1", "--type", "dead"}).err, "");
    EXPECT_EQ(lines_of(run({"events", "--last", "2", "--type", "dead"}).err), 1U);
}

TEST_F(Memberctl, PrintsEventsAsJsonWithTheFieldsAndTypesOfALaterVersion) {
    Document death = member_event("elm", MemberState::Dead);
    death["verdict"] = {{"votes", 3}};
    const Document later{{"type", "of-a-later-version"}, {"seq", "nine"}};
    agent_.answer("history", Document::array({death, later}));

    EXPECT_EQ(run({"events", "--last", "2", "--json"}).out,
              death.dump() + '\n' + later.dump() + '\n');
}

TEST_F(Memberctl, WaitsForAHistoryThatLoadsButNotForOneThatHangs) {
    const auto set_loading = [this](int lines_read) {
        agent_.answer("info", {{"history", {{"loading", true}, {"lines_read", lines_read}}}});
    };
    const Words query{"events", "--last", "1", "--timeout", "1"};
    set_loading(0);
    const Finished hung = run(query);
    EXPECT_EQ(hung.exit_code, 0);
    EXPECT_EQ(lines_of(hung.out), 1U);
    EXPECT_NE(hung.err.find("still loading"), std::string::npos) << hung.err;

    std::thread loader([&] {
        for (int lines_read = 1; lines_read <= 15; ++lines_read) {  // for longer than the timeout
            set_loading(lines_read);
            std::this_thread::sleep_for(std::chrono::milliseconds(100));
        }
        agent_.answer("history", Document::array({member_event("oak", MemberState::Dead)}));
        agent_.answer("info", {{"history", {{"loading", false}}}});
    });
    const Finished loaded = run(query);
    loader.join();
    EXPECT_EQ(loaded.err, "");
    EXPECT_NE(loaded.out.find("oak"), std::string::npos) << loaded.out;
}

TEST_F(Memberctl, ForgetWarnsOnlyWithoutAMajority) {
    const auto warns = [this](const char* info) {
        agent_.answer("info", Document::parse(info));
        const Finished done = run({"forget", "elm"});
        EXPECT_EQ(done.exit_code, 0) << info;
        EXPECT_EQ(done.out, "Forgot elm.\n") << info;
        return done.err.contains("no majority");
    };
    EXPECT_TRUE(warns(R"({"members": {"alive": 2, "dead": 3}})"));
    EXPECT_FALSE(warns(R"({"members": {"alive": 2, "suspect": 1, "dead": 3, "left": 9}})"));
    EXPECT_TRUE(warns(R"({"members": {"alive": 2, "dead": 2}, "lost": {"members": 2}})"));
    EXPECT_TRUE(warns(R"({"members": {"alive": 2}, "majority": {"state": "minority"}})"));
    EXPECT_FALSE(warns(R"({"members": {"dead": 9}, "majority": {"state": "majority"}})"));
}

TEST_F(Memberctl, PrintsTheAgentsDocumentsUnchangedAsJson) {
    const Document members = Document::parse(run({"--format", "json", "members"}).out);
    EXPECT_EQ(members, Document::array({to_document(member("ash", MemberState::Alive)),
                                        to_document(member("elm", MemberState::Dead))}));
    const Document dead =
        Document::parse(run({"--format", "json", "members", "--state", "dead"}).out);
    ASSERT_EQ(dead.size(), 1U);
    EXPECT_EQ(dead[0]["name"], "elm");
}

TEST_F(Memberctl, SendsTheArgumentsOfTheCommandLineToTheAgent) {
    (void)run({"ring", "plan", "--add", "a,weight=2,zone=z", "--remove", "b"});
    EXPECT_EQ(agent_.requests().back().arguments,
              Document({{"add", Document::array({{{"name", "a"}, {"weight", 2.0}, {"zone", "z"}}})},
                        {"remove", Document::array({"b"})}}));
    (void)run({"tags", "set", "a=b", "c=d"});
    EXPECT_EQ(agent_.requests().back().arguments, Document({{"tags", {{"a", "b"}, {"c", "d"}}}}));
    (void)run({"tags", "unset", "a"});
    EXPECT_EQ(agent_.requests().back().arguments, Document({{"keys", Document::array({"a"})}}));
    (void)run({"drain", "web", "--for", "10m", "--reason", "deploy"});
    EXPECT_EQ(
        agent_.requests().back().arguments,
        Document(
            {{"state", "draining"}, {"for_s", 600}, {"reason", "deploy"}, {"service", "web"}}));
    (void)run({"join", "127.0.0.1:1", "seed:2"});
    const auto requests = agent_.requests();  // The last one looks whether it has worked.
    EXPECT_EQ(requests.at(requests.size() - 2).arguments,
              Document({{"addresses", Document::array({"127.0.0.1:1", "seed:2"})}}));

    ProgramSetup from_stdin = setup({"ring", "lookup", "first", "-", "--replicas", "2"});
    from_stdin.input = "second\nthird key\n";
    run_program(from_stdin);
    EXPECT_EQ(
        agent_.requests().back().arguments,
        Document({{"keys", Document::array({"first", "second", "third key"})}, {"replicas", 2}}));
}

// Takes 23 s.
TEST_F(Memberctl, PrintsOneSentenceAndExitsWithOneIfTheAgentRefuses) {
    agent_.refuse("why", "unknown_member", "no member nobody is listed here");
    const Finished unknown = run({"why", "nobody"});
    EXPECT_EQ(unknown.exit_code, 1);
    EXPECT_EQ(unknown.out, "");
    EXPECT_EQ(unknown.err, "memberctl: no member nobody is listed here.\n");

    agent_.refuse("forget", "refused", "ash is alive.");
    EXPECT_EQ(run({"forget", "ash"}).exit_code, 1);
    EXPECT_EQ(run({"forget", "ash"}).err, "memberctl: ash is alive.\n");

    agent_.refuse("tags_set", "limit", "too many tags");
    EXPECT_EQ(run({"tags", "set", "a=b"}).exit_code, 1);

    agent_.answer(
        "join",
        {{"joined", false}, {"members", 1}, {"refused", Document::array({"other cluster"})}});
    const Finished join = run({"join", "127.0.0.1:1"});
    EXPECT_EQ(join.exit_code, 1);
    EXPECT_EQ(join.err, "memberctl: no member has accepted this agent: other cluster.\n");

    agent_.answer("ring_lookup", Document::array({{{"key", "k"},
                                                   {"hash", "0"},
                                                   {"owner", nullptr},
                                                   {"preference", Document::array()}}}));
    EXPECT_EQ(run({"ring", "lookup", "k"}).exit_code, 1);

    agent_.answer("ping",
                  {{"name", "elm"}, {"address", "a:1"}, {"answered", false}, {"rtt_ms", nullptr}});
    EXPECT_EQ(run({"ping", "elm"}).exit_code, 1);

    agent_.answer("leave", {{"acknowledged", 0}});
    const Finished leave = run({"leave"});
    EXPECT_EQ(leave.exit_code, 1);
    EXPECT_EQ(leave.err,
              "memberctl: left, but none of 2 other members acknowledged it; they will notice by "
              "themselves.\n");
    EXPECT_EQ(run({"ping", "elm", "--format", "json"}).exit_code, 1);

    agent_.refuse("info", "bad_request", "unknown argument x");
    EXPECT_EQ(run({"info"}).exit_code, 2);
    agent_.refuse("info", "unknown_op", "");
    EXPECT_EQ(run({"info"}).err,
              "memberctl: the agent is an older version that doesn't support this command.\n");
}

TEST_F(Memberctl, AsksForTheWholeOverviewOnlyIfTheAgentIsBusy) {
    agent_.refuse("overview", "bad_request", "an overview has no such key");
    EXPECT_EQ(run({"members"}).exit_code, 2);
    EXPECT_EQ(agent_.requests().size(), 1U);

    agent_.refuse("overview", "limit", "too many long questions wait");
    EXPECT_EQ(run({"members"}).exit_code, 1);
    const auto requests = agent_.requests();
    ASSERT_EQ(requests.size(), 3U);
    EXPECT_FALSE(requests[1].arguments.empty());
    EXPECT_TRUE(requests[2].arguments.empty());
}

TEST_F(Memberctl, PrintsNoTableWithoutTheVersionsOrTheHistoryThatItShows) {
    agent_.refuse("versions", "unavailable", "this agent is leaving");
    agent_.refuse("history", "unavailable", "this agent is leaving");
    for (const Words& words :
         {Words{"members", "--wide"}, Words{"services"}, Words{"why", "elm"}}) {
        const Finished refused = run(words);
        EXPECT_EQ(refused.exit_code, 1) << words.front();
        EXPECT_EQ(refused.out, "") << words.front();
        EXPECT_EQ(refused.err, "memberctl: this agent is leaving.\n") << words.front();
    }
}

TEST_F(Memberctl, ExitsWithTwoOnAWrongCommandLineWithoutContactingTheAgent) {
    const Finished wrong = run({"members", "--bogus"});
    EXPECT_EQ(wrong.exit_code, 2);
    EXPECT_EQ(wrong.out, "");
    EXPECT_EQ(lines_of(wrong.err), 1U);
    EXPECT_EQ(run({"keys", "use", "new"}).exit_code, 2);
    EXPECT_TRUE(agent_.requests().empty());
}

TEST_F(Memberctl, ExitsWithThreeWhenTheAgentCannotBeReached) {
    agent_.stop();
    const Finished gone = run({"members"});
    EXPECT_EQ(gone.exit_code, 3);
    EXPECT_EQ(gone.out, "");
    EXPECT_EQ(gone.err, "memberctl: the agent in " + agent_.directory() +
                            " has stopped: start memberd again.\n");
    EXPECT_EQ(run({"events"}).exit_code, 3);

    // An agent that was stopped cleanly leaves only its lock.
    const std::string stopped = agent_.directory() + "/stopped";
    std::filesystem::create_directory(stopped);
    std::ofstream(stopped + "/lock") << "1\n";
    EXPECT_EQ(run({"--runtime-dir", stopped, "members"}).err,
              "memberctl: the agent in " + stopped + " has stopped: start memberd again.\n");

    const std::string nowhere = agent_.directory() + "/nowhere";
    EXPECT_EQ(run({"--runtime-dir", nowhere, "members"}).exit_code, 3);
    ProgramSetup elsewhere = setup({"members"});
    elsewhere.command[2] = nowhere;
    EXPECT_EQ(run_program(elsewhere).exit_code, 3);
    elsewhere.command[2] = "/tmp/" + std::string(120, 'x');
    EXPECT_EQ(run_program(elsewhere).exit_code, 3);
}

TEST_F(Memberctl, ExitsWithThreeWhenNoAnswerComesInTime) {
    FakeAgent silent;
    for (const Words& words :
         {Words{"members"}, Words{"info", "--format", "json"}, Words{"ring", "lookup", "k"}}) {
        ProgramSetup patient = setup(words);
        patient.command[2] = silent.directory();
        patient.command.insert(patient.command.end(), {"--timeout", "0.2"});
        const Finished finished = run_program(patient);
        EXPECT_EQ(finished.exit_code, 3);
        EXPECT_EQ(finished.out, "");
        EXPECT_EQ(finished.err,
                  "memberctl: the agent in " + silent.directory() +
                      " did not answer within 0.2 s: it may be stopped or overloaded.\n");
    }
    // The socket for events exists, but a snapshot never comes.
    ProgramSetup follow = setup({"events", "--timeout", "0.2"});
    follow.command[2] = silent.directory();
    EXPECT_EQ(run_program(follow).exit_code, 3);
    // memberctl can print its own version even if the agent doesn't answer.
    ProgramSetup version = setup({"version", "--timeout", "0.2"});
    version.command[2] = silent.directory();
    EXPECT_EQ(run_program(version).out,
              fmt::format("memberctl {}\nagent: no answer\n", kProgramVersion));
}

TEST_F(Memberctl, FindsTheAgentOfItsUser) {
    ProgramSetup plain = setup({"members"});
    plain.command.erase(plain.command.begin() + 1, plain.command.begin() + 3);
    plain.environment.emplace_back("XDG_RUNTIME_DIR", "/nonexistent");
    const Finished finished = run_program(plain);
    EXPECT_EQ(finished.exit_code, 3);
    const std::string expected = ::geteuid() == 0 ? "/run/memberd" : "/nonexistent/memberd";
    EXPECT_NE(finished.err.find(expected), std::string::npos) << finished.err;
}

// Runs each command with an agent that answers it like this.
void run_all_with(local::ReplyStatus status, const Document& garbage) {
    for (const Case& command : every_command()) {
        AnsweringAgent agent;
        agent.reply(command.op, status, garbage);
        Words words = command.words;
        words.insert(words.end(), {"--runtime-dir", agent.directory()});
        const int exit_code = run_memberctl(words).exit_code;
        EXPECT_GE(exit_code, 0) << command.op << garbage;
        EXPECT_LT(exit_code, ctl::kExitUnreachable) << command.op << garbage;
    }
}

// All at the same time, because there are more than 200 runs.
// Takes 15 s.
TEST_F(Memberctl, DoesNotCrashOnGarbageFromTheAgent) {
    std::vector<std::thread> threads;
    for (const Document& garbage : {Document(), Document(1), Document("x"), Document::array(),
                                    Document::array({Document(), 1, "x"}), Document::object()}) {
        for (const auto status : {local::ReplyStatus::Ok, local::ReplyStatus::Error}) {
            threads.emplace_back(run_all_with, status, garbage);
        }
    }
    for (std::thread& thread : threads) {
        thread.join();
    }
}

TEST_F(Memberctl, IgnoresMessagesThatAreNotReplies) {
    for (const local::MessageBytes& bytes :
         {local::MessageBytes{}, local::MessageBytes{0xC1}, local::MessageBytes(1000, 0x91),
          local::MessageBytes{0xDD, 0xFF, 0xFF, 0xFF, 0xFF}, local::MessageBytes(300'000, 0x00)}) {
        agent_.reply_bytes("overview", bytes);
        EXPECT_EQ(run({"members", "--timeout", "0.3"}).exit_code, 3);
    }
}

TEST_F(Memberctl, EndsQuietlyWhenItsOutputIsClosed) {
    for (const Words& words : {Words{"members"}, Words{"events", "--snapshot"},
                               Words{"members", "--watch"}, Words{"help"}}) {
        ProgramSetup unread = setup(words);
        unread.closed_pipe = true;
        const Finished finished = run_program(unread);
        EXPECT_EQ(finished.exit_code, 0) << words.front();
        EXPECT_EQ(finished.err, "") << words.front();
    }
}

TEST_F(Memberctl, ReportsThatItsOutputCannotBeWritten) {
    ProgramSetup full = setup({});
    full.command = {"/bin/sh", "-c", tests::program_path("memberctl") + " help > /dev/full"};
    const Finished finished = run_program(full);
    EXPECT_EQ(finished.exit_code, 1);
    EXPECT_EQ(finished.err, "memberctl: stdout can't be written: No space left on device.\n");
}

TEST_F(Memberctl, UsesColoursOnlyOnATerminalAndNeverWithNoColor) {
    ProgramSetup terminal = setup({"members"});
    terminal.terminal = true;
    EXPECT_NE(run_program(terminal).out.find("\x1b[1;31mdead"), std::string::npos);

    terminal.environment.emplace_back("NO_COLOR", "1");
    EXPECT_EQ(run_program(terminal).out.find("\x1b[1;31m"), std::string::npos);
}

// Takes 16 s.
TEST_F(Memberctl, FitsTheTerminalAndNeverCutsWhatGoesToAProgram) {
    const std::string name(300, 'n');
    MemberInfo wide = member(name, MemberState::Suspect);
    wide.zone = name;
    wide.tags = {{name, name}};
    wide.address = "[2001:db8:1111:2222:3333:4444:5555:6666]:65535";
    wide.weight_milli = 99'999;
    agent_.answer_members({wide, wide});
    const Document place{
        {"name", name}, {"weight", 1.0}, {"zone", name}, {"vnodes", 160}, {"share", 1.0}};
    agent_.answer("ring", {{"digest", "0123456789abcdef"},
                           {"agreement", 1.0},
                           {"balance", 1.0},
                           {"members", Document::array({place})}});
    agent_.answer("ring_lookup",
                  Document::array({{{"key", name},
                                    {"hash", "0123456789abcdef"},
                                    {"owner", name},
                                    {"preference", Document::array({name, name})}}}));
    agent_.answer(
        "ring_plan",
        {{"moved_share", 1.0},
         {"transfers", Document::array({{{"from", name}, {"to", name}, {"share", 1.0}}})}});
    agent_.answer(
        "why",
        {{"name", name},
         {"state", "dead"},
         {"evidence", Document::array({{{"text", name + ' ' + name}, {"kind", "suspected"}}})}});
    agent_.answer_info(
        {{"name", name}, {"tags", {{name, name}}}, {"doubt", name}, {"local_health", 1}});
    agent_.answer("ping", {{"name", name}, {"address", name}, {"answered", true}, {"rtt_ms", 1.0}});
    agent_.answer("tags_set", {{"tags", {{name, name}}}});
    agent_.answer("join", {{"joined", true}, {"members", 4}, {"refused", Document::array({name})}});
    for (const Case& command : every_command()) {
        ProgramSetup terminal = setup(command.words);
        terminal.terminal = true;
        terminal.environment.emplace_back("COLUMNS", "90");
        terminal.environment.emplace_back("NO_COLOR", "1");
        std::string out = run_program(terminal).out;
        std::erase(out, '\r');
        for (std::size_t begin = 0; begin < out.size();) {
            const std::size_t end = std::min(out.find('\n', begin), out.size());
            const std::string line = out.substr(begin, end - begin);
            const bool is_progress = line.contains("\x1b[K");
            EXPECT_TRUE(is_progress || ctl::width(line) <= 90U) << command.op << '\n' << line;
            begin = end + 1;
        }
    }
    // Programs get whole names, and one line for each member.
    const std::string piped = run({"members", "--wide"}).out;
    EXPECT_NE(piped.find(name + '=' + name), std::string::npos) << piped;
    EXPECT_EQ(lines_of(piped), 6U) << piped;  // with the headline and what to do about it
}

}  // namespace
}  // namespace memberd
