// Agents that start before their machine is ready, crash again and again, or see only a few
// members. And what people set by command.
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <thread>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "membership/agent/state/state_file.hpp"
#include "membership/os/os_clock.hpp"
#include "tests/support/net/agent_process.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

class AgentLife : public ::testing::Test {
  protected:
    std::string path(const std::string& name) { return directory_.path() + "/" + name; }

    // Starts memberd without waiting until it is ready.
    std::unique_ptr<ChildProcess> launch(const std::vector<std::string>& more) {
        std::vector<std::string> command{program_path("memberd"), "--name", "x"};
        command.append_range(more);
        return std::make_unique<ChildProcess>(command, path("run"));
    }

    TemporaryDirectory directory_;
};

bool says(const ChildProcess& process, const std::string& text) {
    return eventually(10s, [&] { return process.errors().contains(text); });
}

TEST_F(AgentLife, WaitsUntilItsStateCanBeRead) {
    const std::string unreadable = path("data/state");
    std::filesystem::create_directories(unreadable);
    const auto agent =
        launch({"--bind", "127.0.0.1:0", "--runtime-dir", path("r"), "--data-dir", path("data")});
    EXPECT_TRUE(says(*agent, "can't start yet")) << agent->errors();
    EXPECT_TRUE(says(*agent, unreadable + " can't be read")) << agent->errors();
}

TEST_F(AgentLife, WaitsForAPortThatIsInUse) {
    TestAgent first(directory_.path(), "first");
    ASSERT_TRUE(first.start());
    const auto second = launch({"--bind", first.address(), "--runtime-dir", path("r")});
    EXPECT_TRUE(says(*second, "can't start yet")) << second->errors();
    EXPECT_THAT(second->errors(), HasSubstr(first.address()));

    first.kill();

    EXPECT_TRUE(eventually(10s, [&] { return second->output().contains("memberd ready"); }));
}

// systemd removes the directory of a user who logs out.
TEST_F(AgentLife, MakesItsDirectoryAgainIfSomebodyRemovesIt) {
    TestAgent agent(directory_.path(), "agent");
    ASSERT_TRUE(agent.start());
    // The group's programs must be able to connect afterwards too.
    const auto mode = std::filesystem::perms{0710};
    std::filesystem::permissions(agent.runtime_dir(), mode);

    // In one step: the agent may be writing a file there.
    std::filesystem::rename(agent.runtime_dir(), directory_.path() + "/gone");
    std::filesystem::remove_all(directory_.path() + "/gone");

    EXPECT_TRUE(eventually(20s, [&] {
        auto client = Client::open(agent.runtime_dir());
        return client && (*client).request("info", Document::object(), 1000ms);
    })) << agent.log();
    EXPECT_EQ(std::filesystem::status(agent.runtime_dir()).permissions(), mode);
    EXPECT_EQ(agent.terminate(), 0);
}

// After a boot, programs that follow the cluster may start before the agent.
TEST_F(AgentLife, MayBeginAfterItsFollowers) {
    const std::vector<std::string> follow{
        program_path("memberctl"), "--runtime-dir", path("late"), "watch", "--wait", "--", "cat"};
    ChildProcess watch(follow, path("watch"));
    EXPECT_TRUE(says(watch, "waiting until it is there")) << watch.errors();
    ChildProcess other(follow, path("other"));
    EXPECT_TRUE(says(other, "waiting until it is there")) << other.errors();
    other.signal(SIGTERM);
    EXPECT_EQ(other.wait(10s), 0);

    TestAgent agent(directory_.path(), "late");
    ASSERT_TRUE(agent.start());

    EXPECT_TRUE(eventually(20s, [&] { return watch.output().contains("\"name\": \"late\""); }))
        << watch.errors();
}

TEST_F(AgentLife, StopsAtOnceWhileItWaits) {
    const auto agent = launch({"--bind", "no-such-host.invalid:21000", "--insecure", "--cluster",
                               "x", "--runtime-dir", path("r")});
    EXPECT_TRUE(says(*agent, "no-such-host.invalid")) << agent->errors();

    agent->signal(SIGTERM);

    EXPECT_EQ(agent->wait(10s), 0);
}

// The first machine of a cluster names no others, and its network may come later than the agent.
TEST_F(AgentLife, NoEmptyListIsHandedOutWhileTheFirstMachineFindsItsClusterAgain) {
    TestAgent first(directory_.path(), "first");
    TestAgent second(directory_.path(), "second");
    second.seeds = {first.address()};
    ASSERT_TRUE(first.start() && second.start());
    ASSERT_TRUE(eventually(10s, [&] { return first.state_of("second") == "alive"; }));
    first.terminate();
    second.terminate();
    ASSERT_TRUE(first.start());

    const ChildProcess watch({program_path("memberctl"), "--runtime-dir", first.runtime_dir(),
                              "watch", "--service", "web", "--", "echo", "called"},
                             path("watch"));

    std::this_thread::sleep_for(2s);
    EXPECT_EQ(watch.output(), "");
    ASSERT_TRUE(second.start());
    EXPECT_TRUE(eventually(10s, [&] { return watch.output() == "called\n"; })) << watch.errors();
}

TEST_F(AgentLife, DoesItsWorkWhileAnotherProgramHasThePortOfItsPage) {
    const std::string page = "127.0.0.1:" + std::to_string(free_port());
    TestAgent first(directory_.path(), "first");
    TestAgent second(directory_.path(), "second");
    first.more_arguments = second.more_arguments = {"--http", page};
    ASSERT_TRUE(first.start() && second.start());
    const std::string warning = page + " can't be used: Address already in use";
    EXPECT_TRUE(eventually(10s, [&] { return second.log().contains(warning); })) << second.log();

    first.kill();

    EXPECT_TRUE(says(second.process(), "http://" + page + "/ shows the cluster")) << second.log();
}

TEST_F(AgentLife, ASecondAgentIsRefusedEvenIfTheLockFileIsGone) {
    TestAgent first(directory_.path(), "first");
    ASSERT_TRUE(first.start());
    std::filesystem::remove(first.runtime_dir() + "/lock");

    const auto second = launch({"--bind", "127.0.0.1:0", "--runtime-dir", first.runtime_dir()});

    EXPECT_EQ(second->wait(10s), 1);
    EXPECT_THAT(second->errors(), HasSubstr("is in use by"));
    EXPECT_FALSE(first.ask("info").is_null());
}

TEST_F(AgentLife, TagsSetByCommandOutliveAReloadAndARestart) {
    const std::string file = path("agent.toml");
    std::ofstream(file) << "[tags]\nrole = \"store\"\ncolour = \"red\"\n";
    TestAgent agent(directory_.path(), "a");
    agent.more_arguments = {"--config", file};
    ASSERT_TRUE(agent.start());
    const Document wanted{{"role", "web"}};

    agent.ask("tags_set", {{"tags", wanted}});
    agent.process().signal(SIGHUP);
    EXPECT_TRUE(says(agent.process(), "reloaded")) << agent.log();
    EXPECT_EQ(agent.ask("info")["tags"], (Document{{"colour", "red"}, {"role", "web"}}));
    EXPECT_EQ(agent.ask("tags_unset", {{"keys", {"colour"}}})["tags"], wanted);
    agent.kill();  // The answer says that the disk has the change.
    ASSERT_TRUE(agent.start());

    const Document info = agent.ask("info");
    EXPECT_EQ(info["tags"], wanted);
    EXPECT_EQ(info["tag_sources"]["role"], "command");
    EXPECT_EQ(info["tags_hidden"], Document::array({"colour"}));
    EXPECT_EQ(agent.ask("tags_reset")["tags"], (Document{{"colour", "red"}, {"role", "store"}}));
}

TEST_F(AgentLife, SaysIfTheDiskDoesNotKeepAChange) {
    TestAgent agent(directory_.path(), "a");
    ASSERT_TRUE(agent.start());
    // The agent writes this file next. Right now it may be writing it.
    ASSERT_TRUE(eventually(10s, [&] {
        std::error_code error;
        return std::filesystem::create_directory(agent.data_dir() + "/state.new", error);
    }));
    auto client = Client::open(agent.runtime_dir());
    ASSERT_TRUE(client);

    const auto answer = client->request("tags_set", {{"tags", {{"role", "web"}}}}, 10s);

    ASSERT_TRUE(answer);
    EXPECT_EQ(answer->code, "not_saved");
    EXPECT_THAT(answer->message, HasSubstr("state can't be written: File exists"));
    EXPECT_EQ(agent.ask("info")["tags"]["role"], "web");  // Another tag may announce the fault.
}

TEST_F(AgentLife, AJoinIsKeptOnlyIfItWorks) {
    TestAgent one(directory_.path(), "one");
    TestAgent other(directory_.path(), "other");
    TestAgent foreign(directory_.path(), "foreign");
    TestAgent same_name(path("elsewhere"), "one");
    std::filesystem::create_directory(path("elsewhere"));
    foreign.more_arguments = {"--cluster", "foreign"};
    ASSERT_TRUE(one.start() && other.start() && foreign.start() && same_name.start());
    const auto join = [&one](const std::string& address) {
        return one.ask("join", {{"addresses", {address}}});
    };

    // `one` is alone, with nobody to miss it, and still goes on.
    for (const std::string& wrong :
         {foreign.address(), same_name.address(), "127.0.0.1:" + std::to_string(free_port())}) {
        const Document answer = join(wrong);
        EXPECT_EQ(answer["joined"], false) << wrong;
        EXPECT_EQ(answer["refused"].size(), 1U) << answer;
        EXPECT_TRUE(one.ask("info")["seeds"].empty());
    }
    EXPECT_EQ(join(other.address())["joined"], true);
    one.kill();
    ASSERT_TRUE(one.start());

    const Document seeds = one.ask("info")["seeds"];
    ASSERT_EQ(seeds.size(), 1U);
    EXPECT_EQ(seeds[0]["address"], other.address());
    EXPECT_EQ(seeds[0]["source"], "command");
    one.ask("join_forget", {{"addresses", {other.address()}}});
    EXPECT_TRUE(one.ask("info")["seeds"].empty());
}

TEST_F(AgentLife, AMemberThatCrashesAgainAndAgainOwnsNoKeys) {
    TestAgent agent(directory_.path(), "a");
    SavedState state;
    const std::int64_t now = unix_seconds(os_wall_time());
    state.restarts.starts = {now - 4, now - 3, now - 2, now - 1};
    std::filesystem::create_directory(agent.data_dir());
    std::ofstream(agent.data_dir() + "/state") << encode_state(state);

    ASSERT_TRUE(agent.start());

    EXPECT_EQ(agent.ask("info")["weight"], 0.0);
    EXPECT_EQ(agent.ask("members")[0]["health"], "unhealthy");
    // Somebody has stopped and started it, so it gets another chance.
    EXPECT_EQ(agent.terminate(), 0);
    ASSERT_TRUE(agent.start());
    EXPECT_EQ(agent.ask("info")["weight"], 1.0);
}

TEST_F(AgentLife, AMinorityKnowsThatItIsOne) {
    const std::string file = path("agent.toml");
    std::ofstream(file) << "roster = [\"a\", \"b\", \"c\"]\n";
    TestAgent a(directory_.path(), "a");
    TestAgent b(directory_.path(), "b");
    a.more_arguments = {"--config", file};
    ASSERT_TRUE(a.start());
    EventLog log(a.runtime_dir());
    const auto sees = [&log](Majority majority) {
        return eventually(10s, [&] {
            log.collect();
            return log.view().majority() == majority;
        });
    };
    EXPECT_TRUE(sees(Majority::Minority));

    b.seeds = {a.address()};
    ASSERT_TRUE(b.start());
    EXPECT_TRUE(sees(Majority::Majority));
    EXPECT_EQ(a.ask("info")["majority"],
              (Document{{"state", "majority"}, {"alive", 2}, {"expected", 3}}));
    b.kill();
    EXPECT_TRUE(sees(Majority::Minority));
}

// The first agent of a cluster finds nobody, and the next ones find it.
TEST_F(AgentLife, ASeedThatHasComeLaterIsNoProblem) {
    TestCluster cluster(2);
    cluster[0].seeds = {cluster[1].address()};
    ASSERT_TRUE(cluster[0].start());
    const auto error = [&] { return cluster[0].ask("info")["seeds"][0]["error"]; };
    EXPECT_TRUE(eventually(5s, [&] { return error().is_string(); }));

    ASSERT_TRUE(cluster[1].start());

    EXPECT_TRUE(eventually(5s, [&] { return cluster[0].state_of("a1") == "alive"; }));
    EXPECT_EQ(error(), Document());
}

}  // namespace
}  // namespace memberd::tests
