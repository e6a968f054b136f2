// Programs that are members themselves, in one cluster with real agents.
#include <algorithm>
#include <atomic>
#include <csignal>
#include <filesystem>
#include <iterator>
#include <set>
#include <sstream>
#include <sys/resource.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

#include <gtest/gtest.h>

#include "membership/addons/keys/files/key_files.hpp"
#include "membership/addons/keys/files/rotation_files.hpp"
#include "membership/cluster.hpp"
#include "membership/follow.hpp"
#include "tests/support/net/agent_process.hpp"
#include "tests/support/net/ports.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

constexpr const char* kCluster = "example";  // as in the examples

std::string local(std::uint16_t port) {
    return "127.0.0.1:" + std::to_string(port);
}

// A cluster of two agents, and programs that join it.
class JoinTest : public ::testing::Test {
  protected:
    void SetUp() override {
        for (int i = 0; i < agents.size(); ++i) {
            agents[i].more_arguments = {"--cluster", kCluster};
        }
        ASSERT_TRUE(agents.start_all());
    }

    JoinOptions options(const std::string& name, std::uint16_t port = free_port()) {
        return {.name = name,
                .seeds = {agents[0].address()},
                .listen = local(port),
                .cluster = kCluster};
    }

    // Runs an example in a process of its own, so that it can be killed.
    std::unique_ptr<ChildProcess> start(const std::string& name, std::uint16_t port) {
        const std::string files = agents.directory() + "/" + name + std::to_string(++starts);
        // Its standard input never ends, because it could write there itself.
        const std::string command = "mkfifo " + files + " && exec " +
                                    program_path("example_cache") + " " + name + " " + local(port) +
                                    " 7000 " + agents[0].address() + " 0<> " + files;
        auto process =
            std::make_unique<ChildProcess>(std::vector<std::string>{"bash", "-c", command}, files);
        eventually(20s, [&] { return process->output().contains("ready"); });
        return process;
    }

    // The state of a member as the agent a1 sees it.
    std::string state(const std::string& member) { return agents[1].state_of(member); }

    TestCluster agents{2};
    int starts = 0;
};

TEST_F(JoinTest, ProgramsAndAgentsAreOneCluster) {
    Cluster joined = join(options("program"));
    Registration mine = joined.serve("cache", 7000);
    Cluster connected = connect(agents[1].runtime_dir());
    const Registration other = connected.serve("cache", 7001);

    EXPECT_TRUE(joined.is_current());
    EXPECT_TRUE(eventually(5s, [&] { return joined.view().members().size() == 3; }));
    for (const Service& caches : {joined.service("cache"), connected.service("cache")}) {
        ASSERT_TRUE(eventually(5s, [&] { return caches.instances().size() == 2; }));
        EXPECT_TRUE(caches.instances()[0] == other);
        EXPECT_TRUE(caches.instances()[1] == mine);
    }
    for (const char* key : {"a", "b", "c", "d"}) {
        EXPECT_EQ(joined.service("cache").owner(key).name(),
                  connected.service("cache").owner(key).name());
    }
    EXPECT_EQ(joined.problem().text, "");
    EXPECT_THROW(static_cast<void>(joined.lease("x")), ClusterError);

    mine.set_tags({{"version", "2"}});
    EXPECT_TRUE(eventually(5s, [&] {
        return connected.service("cache").instances().at(1).tags().contains("version");
    }));
    mine.stop();
    EXPECT_TRUE(eventually(5s, [&] { return connected.service("cache").instances().size() == 1; }));
}

TEST_F(JoinTest, ASeedMayEndInANewline) {
    JoinOptions from_file = options("program");
    from_file.seeds[0] += "\r\n";

    const Cluster joined = join(from_file);

    EXPECT_TRUE(eventually(5s, [&] { return state("program") == "alive"; }));
}

TEST_F(JoinTest, TheSeedHasTheTagsOfAMemberWhenItHasJoined) {
    const std::map<std::string, std::string> tags{{"http", "8080"}, {"v", std::string(512, 'x')}};
    JoinOptions logged = options("program");
    logged.on_log = [](LogLevel, std::string_view line) {
        EXPECT_EQ(line.find("[tags]"), std::string::npos) << "a program has no such file: " << line;
    };

    const Cluster joined = JoinBuilder(logged).tags(tags).join();

    EXPECT_EQ(connect(agents[0].runtime_dir()).members().back().tags(), tags);
    EXPECT_EQ(joined.local_member().tags(), tags);
}

TEST(JoinPorts, EachMemberOnPortZeroHasItsOwnAddressAndName) {
    const Cluster first = join({.listen = local(0)});
    const JoinBuilder further({.seeds = {first.local_member().address()}, .listen = local(0)});

    const Cluster second = further.join();
    const Cluster third = further.join();

    EXPECT_TRUE(eventually(20s, [&] { return third.owners("key", 9).size() == 3; }));
    EXPECT_THROW(join({.seeds = {"127.0.0.1"}, .listen = local(0)}), ClusterError);
}

TEST(JoinPorts, ASeedWithoutAPortGetsThatOfThisMember) {
    const std::uint16_t port = free_port();
    const Cluster ash = join({.name = "ash", .listen = local(port)});

    const Cluster elm = join(
        {.name = "elm", .seeds = {"127.0.0.1\n"}, .listen = "127.0.0.2:" + std::to_string(port)});

    EXPECT_TRUE(eventually(20s, [&] { return ash.members().size() == 2; }));
}

TEST_F(JoinTest, RefusedTagsAreThrownAndAreNoProblemOfTheInstance) {
    Cluster cluster = connect(agents[0].runtime_dir());
    const auto fail = [](const std::string& problem) { ADD_FAILURE() << problem; };
    Registration mine = cluster.serve("cache", 0, {.tags = {{"a", "é"}}, .on_problem = fail});

    for (const char* const text : {"x\ny", "x\ty"}) {
        EXPECT_THROW(mine.set_tags({{"a", text}}), ClusterError);
        EXPECT_THROW(mine.set_tags({{text, "a"}}), ClusterError);
        EXPECT_EQ(mine.problem(), "");
    }

    EXPECT_EQ(cluster.service("cache").instances().at(0).tags().at("a"), "é");
}

TEST_F(JoinTest, AnInstanceStartsWithATagThatIsNoUtf8AndSaysSo) {
    std::atomic<bool> is_reported = false;
    Cluster cluster = connect(agents[0].runtime_dir());
    const auto note = [&](const std::string& text) { is_reported = text.ends_with("isn't UTF-8"); };

    const Registration mine =
        cluster.serve("web", 0, {.tags = {{"a", "\xff"}}, .on_problem = note});

    EXPECT_TRUE(eventually(20s, [&] { return is_reported.load(); }));
}

TEST_F(JoinTest, ATagThatIsCutInsideALetterIsSetWithOneWarning) {
    std::atomic<int> warning_count = 0;
    Cluster cluster = connect(agents[0].runtime_dir());
    const Service workers = cluster.service("worker");
    const auto count = [&](const std::string& text) { warning_count += text.ends_with("UTF-8"); };
    Registration mine = cluster.serve("worker", 0, {.on_problem = count});
    const std::string cut = std::string("Café").substr(0, 4);

    for (const char* const load : {"1", "2", "3"}) {
        mine.set_tags({{"job", cut}, {"load", load}});
    }

    const std::map<std::string, std::string> shown{{"job", "Caf\uFFFD"}, {"load", "3"}};
    EXPECT_TRUE(eventually(20s, [&] { return workers.owner("k").tags() == shown; }));
    EXPECT_TRUE(eventually(20s, [&] { return warning_count > 0; }));
    EXPECT_EQ(warning_count, 1);
}

TEST_F(JoinTest, TagsAreCheckedWithoutWaitingWhileTheAgentIsAwayAndArriveLater) {
    using Tags = std::map<std::string, std::string>;
    Cluster cluster = connect(agents[1].runtime_dir());
    const Service workers = cluster.service("worker");
    Registration mine = cluster.serve("worker", 0);
    const Tags largest{{std::string(64, 'k'), std::string(512, 'v')}};
    Tags many;
    for (int i = 0; i < 65; ++i) {
        many[std::to_string(i)] = "";
    }
    agents[1].kill();

    const auto began = Clock::now();
    for (const char* const load : {"1", "2", "3", "4"}) {
        mine.set_tags({{"load", load}});
    }
    mine.set_tags(largest);

    EXPECT_LT(Clock::now() - began, 5s) << "what a single call waits for a silent agent";
    for (const Tags& tags : {Tags{{"k", "a\n"}}, Tags{{"", "v"}}, Tags{{std::string(65, 'k'), ""}},
                             Tags{{"k", std::string(513, 'v')}}, many}) {
        EXPECT_THROW(mine.set_tags(tags), ClusterError);
    }
    ASSERT_TRUE(agents[1].start());
    EXPECT_TRUE(eventually(20s, [&] { return workers.owner("k").tags() == largest; }));
}

TEST_F(JoinTest, OneStringMayListSeveralSeeds) {
    JoinOptions listed = options("program");
    listed.seeds = {local(free_port()) + ", " + agents[0].address() + ",\n"};

    const Cluster cluster = join(listed);

    EXPECT_TRUE(eventually(20s, [&] { return cluster.members().size() == 3; }));
    listed.seeds = {","};
    EXPECT_THROW(join(listed), ClusterError);
}

// Takes 10 s.
TEST_F(JoinTest, AgentsSeeHowAProgramEnds) {
    const std::uint16_t port = free_port();
    auto program = start("program", port);
    ASSERT_TRUE(eventually(5s, [&] { return state("program") == "alive"; }));

    const auto killed = Clock::now();
    program->kill();
    ASSERT_TRUE(eventually(5s, [&] { return state("program") == "dead"; }));
    RecordProperty("killed_ms", static_cast<int>((Clock::now() - killed) / 1ms));

    program = start("program", port);  // back within a second or two
    ASSERT_TRUE(eventually(5s, [&] { return state("program") == "alive"; }));
    program->signal(SIGSTOP);
    ASSERT_TRUE(eventually(13s, [&] { return state("program") == "dead"; }));
    program->signal(SIGCONT);
    ASSERT_TRUE(eventually(10s, [&] { return state("program") == "alive"; }));
}

// The example: each job has one worker, and the others take over those of one that is killed.
TEST_F(JoinTest, WorkersDoEachJobOnce) {
    std::map<std::string, std::unique_ptr<ChildProcess>> workers;
    for (const std::string name : {"w0", "w1", "w2"}) {
        workers[name] =
            std::make_unique<ChildProcess>(std::vector{program_path("example_workers"), name,
                                                       local(free_port()), agents[1].address()},
                                           agents.directory() + "/" + name);
    }
    // What a worker says that it does at present.
    const auto jobs_of = [&](const std::string& name) {
        std::string text = workers.at(name)->output();
        text.erase(text.find_last_not_of('\n') + 1);
        std::istringstream line(text.substr(text.rfind('\n') + 1));
        std::string word;
        line >> word >> word;  // "w0 does"
        return std::multiset<std::string>(std::istream_iterator<std::string>(line), {});
    };
    const auto done = [&] {
        std::multiset<std::string> jobs;
        for (const auto& [name, worker] : workers) {
            jobs.merge(jobs_of(name));
        }
        return jobs;
    };
    const std::multiset<std::string> all{"backup", "billing", "cleanup",
                                         "mail",   "report",  "search"};
    Cluster seen = connect(agents[1].runtime_dir());
    const Service service = seen.service("worker");
    ASSERT_TRUE(eventually(20s, [&] { return service.instances().size() == 3 && done() == all; }))
        << ::testing::PrintToString(done());

    // The owner on the ring may still wait for the handoff of the job.
    const std::string victim = service.owner("mail").member();
    ASSERT_TRUE(eventually(20s, [&] { return jobs_of(victim).contains("mail") && done() == all; }));
    workers.at(victim)->kill();
    workers.erase(victim);

    EXPECT_TRUE(eventually(5s, [&] { return done() == all; })) << ::testing::PrintToString(done());
    EXPECT_EQ(state(victim), "dead");
}

// hazelcast-wm: a server that was out of reach returns with its old sessions
// (hazelcast/hazelcast-wm#50). Here only its agent dies, and the program goes on.
// Takes 6 s.
TEST_F(JoinTest, AProgramWhoseAgentDiesServesNoKeyThatAnotherHas) {
    Cluster left = connect(agents[0].runtime_dir());
    Cluster right = connect(agents[1].runtime_dir());
    const Keeping first = left.keep("kv", 0, {});
    const Keeping second = right.keep("kv", 0, {});
    const auto are_settled = [&] { return first.is_settled() && second.is_settled(); };
    ASSERT_TRUE(eventually(20s, are_settled));
    // Returns how many the second program has.
    const auto check = [&] {
        int count = 0;
        for (int i = 0; i < 20; ++i) {
            const std::string key = "key-" + std::to_string(i);
            if (const Held held = second.hold(key, 0ms)) {
                ++count;
                EXPECT_FALSE(first.hold(key, 0ms)) << key;
            }
        }
        return count;
    };
    ASSERT_LT(check(), 20);

    agents[0].kill();
    EXPECT_TRUE(eventually(20s, [&] { return check() == 20; }));
    ASSERT_TRUE(agents[0].start());
    EXPECT_TRUE(eventually(20s, [&] { return check() < 20 && are_settled(); }));
}

// quickwit: a process that returns with another name revives the old one
// (quickwit-oss/quickwit#1018).
TEST_F(JoinTest, AnotherNameAtTheSameAddressIsAnotherMember) {
    const std::uint16_t port = free_port();
    const auto red = start("red", port);
    ASSERT_TRUE(eventually(5s, [&] { return state("red") == "alive"; }));
    red->kill();

    const auto blue = start("blue", port);

    // If its death was known before, it is dead, or forgotten since another has its address.
    const auto has_gone = [&] {
        const std::string now = state("red");
        return now == "left" || now == "dead" || (now.empty() && state("blue") == "alive");
    };
    ASSERT_TRUE(eventually(5s, [&] { return state("blue") == "alive" && has_gone(); }))
        << state("blue") << ", " << state("red");
    std::this_thread::sleep_for(3s);
    EXPECT_TRUE(has_gone()) << state("red");
}

// memberlist: Join() after Leave() does nothing (hashicorp/memberlist#140). serf: the port of the
// last run is still in use (hashicorp/serf#453). metallb: each run leaves goroutines
// (metallb/metallb#662).
TEST_F(JoinTest, AMemberThatLeavesReturnsAtOnceAndLeavesNothingBehind) {
    const auto count = [](const char* folder) {
        return std::distance(std::filesystem::directory_iterator(folder), {});
    };
    const std::uint16_t port = free_port();
    static_cast<void>(join(options("program", port)));
    const auto threads = count("/proc/self/task");
    const auto descriptors = count("/proc/self/fd");
    for (int i = 0; i < 5; ++i) {
        ASSERT_TRUE(eventually(2s, [&] { return state("program") != "alive"; })) << i;
        const Cluster again = join(options("program", port));
        ASSERT_TRUE(eventually(2s, [&] { return state("program") == "alive"; })) << i;
        EXPECT_EQ(again.problem().text, "");
    }
    EXPECT_TRUE(eventually(2s, [&] { return count("/proc/self/task") <= threads; }));
    EXPECT_LE(count("/proc/self/fd"), descriptors);
}

TEST_F(JoinTest, WhatPeopleMustMendIsThrown) {
    const std::uint16_t port = free_port();
    const Cluster first = join(options("program", port));

    const auto text_of = [](const JoinOptions& wrong) -> std::string {
        try {
            static_cast<void>(join(wrong));
        } catch (const ClusterError& error) {
            return error.what();
        }
        return "";
    };
    EXPECT_NE(text_of(options("other", port)).find("in use"), std::string::npos);
    EXPECT_NE(text_of(options("program")).find("name"), std::string::npos);
    EXPECT_NE(text_of({.seeds = {"no port"}, .listen = local(free_port())})
                  .find("must be HOST or HOST:PORT"),
              std::string::npos);
    EXPECT_NE(text_of({.listen = local(free_port()), .keys = "/nonexistent"}), "");
    EXPECT_EQ(state("program"), "alive");
}

TEST_F(JoinTest, AProgramJoinsWithATimingProfileAndAnUnknownOneIsNamed) {
    const Cluster joined = JoinBuilder(options("program")).profile("wan").join();
    EXPECT_TRUE(eventually(20s, [&] { return state("program") == "alive"; }));

    try {
        static_cast<void>(JoinBuilder(options("other")).profile("wide").join());
        ADD_FAILURE() << "an unknown profile was accepted";
    } catch (const ClusterError& error) {
        EXPECT_STREQ(error.what(), "profile must be lan, wan, local or pair, not \"wide\"");
    }
}

// olric: the program doesn't start, because the container has no private address
// (olric-data/olric#35).
TEST_F(JoinTest, WithoutSeedsThereIsANewClusterAtOnce) {
    const auto begun = Clock::now();

    const Cluster alone =
        join({.listen = "0.0.0.0:" + std::to_string(free_port()), .insecure = true});

    EXPECT_LT(Clock::now() - begun, 2s);
    EXPECT_EQ(alone.view().members().size(), 1U);
    EXPECT_EQ(alone.problem().text, "");
}

TEST_F(JoinTest, ASeedMayComeLater) {
    const std::uint16_t port = free_port();
    JoinOptions early = options("early");
    early.seeds = {local(port)};

    Cluster first = join(early);

    EXPECT_EQ(first.problem().kind, ProblemKind::Alone);
    const Cluster seed = join(options("seed", port));
    EXPECT_TRUE(eventually(10s, [&] { return first.view().members().size() == 4; }));
    EXPECT_TRUE(eventually(10s, [&] { return !first.problem(); }));
}

TEST_F(JoinTest, AChildKeepsTheAnswersAndIsNoMember) {
    Cluster joined = join(options("program"));
    const Registration mine = joined.serve("cache", 7000);
    ASSERT_TRUE(eventually(5s, [&] { return state("program") == "alive"; }));
    const pid_t child = fork();
    if (child == 0) {
        alarm(20);  // It hangs if another thread had a lock of AddressSanitizer during fork().
        const bool is_right = joined.service("cache").owner("key") == mine &&
                              joined.view().members().size() == 3 && !joined.is_current() &&
                              joined.problem().text.contains("child");
        try {
            static_cast<void>(joined.serve("cache", 7001));
        } catch (const ClusterError&) {
            _exit(is_right ? 0 : 1);
        }
        _exit(2);
    }
    int status = 0;
    waitpid(child, &status, 0);
    EXPECT_EQ(status, 0);
    EXPECT_TRUE(joined.is_current());
    EXPECT_EQ(state("program"), "alive");
}

// The lines of the log come in a function that is slow, and calls the library.
// Takes 6 s.
TEST_F(JoinTest, SlowFunctionsDelayNoPing) {
    std::atomic<int> lines = 0;
    std::atomic<int> batches = 0;
    JoinOptions slow = options("program");
    slow.on_log = [&](LogLevel /*level*/, std::string_view line) {
        EXPECT_FALSE(line.empty());
        ++lines;
        std::this_thread::sleep_for(300ms);
    };
    Cluster joined = join(slow);
    const auto events = joined.subscribe_events([&](const Batch& /*batch*/) {
        ++batches;
        std::this_thread::sleep_for(5s);
    });

    std::this_thread::sleep_for(5s);

    EXPECT_GT(lines, 0);
    EXPECT_GT(batches, 0);
    EXPECT_EQ(state("program"), "alive");
}

TEST(JoinWithKeys, AProgramThatEndsSavesARosterWhoseTurnHasNotCome) {
    TestCluster peers{1};
    const std::string own = peers.directory() + "/own";
    const std::string copy = peers.directory() + "/copy";
    const std::uint32_t key = generate_key(own).value();
    ASSERT_TRUE(write_key_folder(copy, read_key_folder(own).value()));
    Roster large{{"peer", {.key = key, .accepted = {key}, .takes_keys = false}}};
    for (int i = 0; i < 15'000; ++i) {
        large[std::string(55, 'x') + std::to_string(i)] = {key, {key}};
    }
    ASSERT_TRUE(write_roster(own, large));
    const std::string unsaved = roster_stamp(own);
    {
        const std::string address = local(free_port());
        const Cluster first = join({.name = "first", .listen = address, .keys = own});
        ASSERT_TRUE(eventually(60s, [&] { return roster_stamp(own) != unsaved; }));
        const Cluster peer =
            join({.name = "peer", .seeds = {address}, .listen = local(free_port()), .keys = copy});
        std::this_thread::sleep_for(3s);  // A member reads its peers' keys once a second.
    }
    EXPECT_TRUE(eventually(
        20s, [&] { return read_roster(own).value().value_or(Roster())["peer"].takes_keys; }));
}

TEST(JoinDeathTest, AProgramMayExitInAFunction) {
    GTEST_FLAG_SET(death_test_style, "threadsafe");
    EXPECT_EXIT(
        {
            Cluster alone = join({.name = "alone", .listen = local(free_port())});
            // NOLINTNEXTLINE(concurrency-mt-unsafe)
            const auto exits = [](const Batch& /*batch*/) { std::exit(3); };
            const auto events = alone.subscribe_events(exits);
            std::this_thread::sleep_for(20s);
        },
        ::testing::ExitedWithCode(3), "");
    EXPECT_DEATH(
        {
            Cluster alone = join({.name = "alone", .listen = local(free_port())});
            const auto events = alone.subscribe_events(
                [](const Batch& /*batch*/) { throw std::runtime_error("mine"); });
            std::this_thread::sleep_for(20s);
        },
        "mine");
}

}  // namespace
}  // namespace memberd::tests
