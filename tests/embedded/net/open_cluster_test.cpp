// What join() says about keys: to who lacks them, and to who lets everybody in.
#include <atomic>
#include <chrono>
#include <mutex>

#include <gtest/gtest.h>

#include "membership/addons/keys/files/key_files.hpp"
#include "membership/cluster.hpp"
#include "membership/os/own_addresses.hpp"
#include "membership/world.hpp"
#include "tests/support/net/agent_process.hpp"
#include "tests/support/net/ports.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

std::string refusal_of(const JoinOptions& options) {
    try {
        const Cluster joined = join(options);
        return "it joins; problem: " + joined.problem().text;
    } catch (const ClusterError& error) {
        return error.what();
    }
}

// A cluster that was made as README.md says: with keys, and a name.
class ClosedClusterTest : public ::testing::Test {
  protected:
    void SetUp() override {
        keys = agents.directory() + "/keys";
        ASSERT_TRUE(generate_key(keys));
        for (int i = 0; i < agents.size(); ++i) {
            agents[i].more_arguments = {"--keys", keys, "--cluster", "prod"};
        }
        ASSERT_TRUE(agents.start_all());
        options = {.name = "program",
                   .seeds = {agents[0].address()},
                   .listen = "127.0.0.1:" + std::to_string(free_port())};
    }

    TestCluster agents{2};
    std::string keys;
    JoinOptions options;
};

// An exception comes before join() has waited for 3 s.
TEST_F(ClosedClusterTest, WhoLacksKeysIsToldAtOnceWhatIsMissing) {
    const std::string said = refusal_of(options);

    EXPECT_NE(said.find(agents[0].address() + " uses keys: set .keys"), std::string::npos) << said;
    EXPECT_NE(said.find(".cluster"), std::string::npos) << said;
}

TEST_F(ClosedClusterTest, AWrongClusterNameIsNamed) {
    options.keys = keys;

    const std::string said = refusal_of(options);

    EXPECT_NE(said.find("'prod'"), std::string::npos) << said;
    EXPECT_NE(said.find("set cluster"), std::string::npos) << said;
}

TEST_F(ClosedClusterTest, AProgramLogsAStrangerThatItRefuses) {
    std::atomic<bool> is_logged = false;
    options.keys = keys;
    options.cluster = "prod";
    options.on_log = [&](LogLevel /*level*/, std::string_view line) {
        is_logged = is_logged || line.starts_with("refused a connection from");
    };
    const Cluster joined = join(options);

    const JoinOptions stranger{.name = "stranger",
                               .seeds = {options.listen},
                               .listen = "127.0.0.1:" + std::to_string(free_port())};

    // The stranger may notice the mismatch first, and close before the program can refuse it.
    EXPECT_TRUE(eventually(15s, [&] {
        refusal_of(stranger);
        return is_logged.load();
    }));
}

TEST_F(ClosedClusterTest, WithBothTheProgramIsAMember) {
    options.keys = keys;
    options.cluster = "prod";

    const Cluster joined = join(options);

    EXPECT_EQ(joined.problem().text, "");
    EXPECT_TRUE(eventually(5s, [&] { return agents[1].state_of("program") == "alive"; }));
}

// Another seed may still let it in, so this is no reason to give up.
TEST_F(ClosedClusterTest, WhileASeedMayComeTheProblemNamesTheKeys) {
    options.seeds.push_back("127.0.0.1:" + std::to_string(free_port()));
    std::mutex mutex;
    std::string log;
    options.on_log = [&](LogLevel /*level*/, std::string_view line) {
        const std::lock_guard lock(mutex);
        log += std::string(line) + '\n';
    };

    const Cluster joined = join(options);

    EXPECT_EQ(joined.problem().kind, ProblemKind::Alone);
    EXPECT_TRUE(eventually(5s, [&] { return joined.problem().text.contains("uses keys"); }))
        << joined.problem().text;
    const std::lock_guard lock(mutex);
    EXPECT_NE(log.find("uses keys"), std::string::npos) << log;
    EXPECT_EQ(log.find("agent"), std::string::npos) << log;
}

TEST_F(ClosedClusterTest, OtherKeysAreAProblem) {
    options.keys = agents.directory() + "/other";
    ASSERT_TRUE(generate_key(options.keys));
    options.cluster = "prod";

    const Cluster joined = join(options);

    EXPECT_TRUE(eventually(5s, [&] { return joined.problem().text.contains("accepts no key"); }))
        << joined.problem().text;
}

TEST(Join, AnAddressBeyondLoopbackNeedsKeysOrInsecure) {
    for (const char* const listen : {"", ":0", "0.0.0.0:0", "[::]:0", "192.0.2.1:7748"}) {
        const std::string said = refusal_of({.listen = listen, .cluster = "prod"});

        EXPECT_NE(said.find("this program needs the cluster's keys"), std::string::npos) << said;
        EXPECT_NE(said.find("memberctl keys generate"), std::string::npos) << said;
        EXPECT_EQ(said.find("--"), std::string::npos) << said;
    }
    EXPECT_EQ(refusal_of({.keys = "keys", .insecure = true}),
              "keys and insecure exclude each other; leave one out");
}

TEST(Join, SeveralProgramsOfAMachineNeedNoPorts) {
    const Cluster first = join({.insecure = true});
    const Cluster second = join({.insecure = true});
    const Cluster third = join({.name = "third", .insecure = true});

    const std::string name = second.view().agent();
    EXPECT_NE(first.view().agent(), name);
    const std::string address = second.view().find(name)->address;
    EXPECT_EQ(name.substr(name.rfind('-') + 1), address.substr(address.rfind(':') + 1));
    EXPECT_EQ(third.problem().text, "");
}

TEST(Join, WhoNamesAPortGetsNoOther) {
    const std::string port = std::to_string(free_port());
    const Cluster first = join({.listen = "127.0.0.1:" + port});

    const std::string said = refusal_of({.listen = "127.0.0.1:" + port});

    EXPECT_NE(said.find(port + ": Address already in use"), std::string::npos) << said;
}

// The warnings of a program whose peer has this address.
std::string warnings_about(const std::string& peer, const std::string& keys) {
    World world;
    std::string warnings;
    JoinOptions options{.name = "m0", .keys = keys, .world = &world};
    options.on_log = [&](LogLevel level, std::string_view line) {
        warnings += level == LogLevel::Warning ? std::string(line) + '\n' : "";
    };
    const Cluster first = join(options);
    const Cluster other =
        join({.name = "m1", .seeds = {"m0:7748"}, .advertise = peer, .world = &world});
    world.run_for(2s);
    EXPECT_EQ(first.view().members().size(), 2U);
    return warnings;
}

TEST(Join, WithoutKeysAPeerFromTheInternetIsAWarning) {
    const std::string said = warnings_about("203.0.113.5:7748", "");

    EXPECT_NE(said.find("m1 has joined from 203.0.113.5, a public address"), std::string::npos)
        << said;
    EXPECT_NE(said.find("any host that reaches its port 7748 can join"), std::string::npos) << said;
    EXPECT_NE(said.find("set keys"), std::string::npos) << said;
    EXPECT_EQ(warnings_about("203.0.113.5:7748", "/etc/memberd/keys"), "");
    EXPECT_EQ(warnings_about("10.1.2.3:7748", ""), "");
}

// Such a cluster merges with another one that gets the address of a dead member.
TEST(Join, ADefaultClusterNameWithoutKeysIsAWarning) {
    const auto is_warned = [](JoinOptions options) {
        std::atomic<bool> warned = false;
        options.on_log = [&warned](LogLevel level, std::string_view line) {
            warned = warned || (level == LogLevel::Warning && line.starts_with("join() without"));
        };
        join(options);
        return warned.load();
    };

    EXPECT_TRUE(is_warned({.insecure = true}));
    EXPECT_FALSE(is_warned({.cluster = "blue", .insecure = true}));
    EXPECT_FALSE(is_warned({.listen = "127.0.0.1:" + std::to_string(free_port())}));
}

TEST(Join, ErrorsNameItsOptionsAndQuoteTheirValuesUnchanged) {
    const std::string rule = " must be HOST:PORT (IPv6 as [HOST]:PORT), not ";

    EXPECT_EQ(refusal_of({.listen = "this agent --x"}), "listen" + rule + "\"this agent --x\"");
    EXPECT_EQ(refusal_of({.seeds = {"--join"}, .insecure = true}),
              "a seed must be HOST or HOST:PORT (IPv6 as [HOST]:PORT), with commas between "
              "several, not \"--join\"");
}

TEST(Join, TheLogAndTheProblemSpeakOfAProgramAndLeaveNamesUnchanged) {
    World world;
    std::string log;
    JoinOptions options{.name = "m0--bind", .world = &world};
    options.on_log = [&](LogLevel /*level*/, std::string_view line) {
        log += std::string(line) + '\n';
    };
    const Cluster first = join(options);
    const Cluster other = join({.name = "m1--join", .seeds = {"m0--bind:7748"}, .world = &world});
    world.run_for(5s);

    world.cut("m0--bind", "m1--join");
    world.run_for(60s);

    EXPECT_NE(log.find("m1--join"), std::string::npos) << log;
    EXPECT_NE(log.find("this program"), std::string::npos) << log;
    EXPECT_EQ(log.find("this agent"), std::string::npos) << log;
    EXPECT_NE(first.problem().text.find("m0--bind"), std::string::npos) << first.problem().text;
}

TEST(Join, PrivateNetworksAreNotPublic) {
    for (const char* const address :
         {"10.1.2.3:1", "172.16.0.1:1", "172.31.255.1:1", "192.168.1.1:1", "100.64.0.1:1",
          "240.1.2.3:1", "127.0.0.1:1", "169.254.1.1:1", "[fd00::1]:1", "[fe80::1]:1", "[::1]:1"}) {
        EXPECT_FALSE(is_public(*parse_endpoint(address))) << address;
    }
    for (const char* const address :
         {"203.0.113.5:1", "172.32.0.1:1", "100.128.0.1:1", "11.0.0.1:1", "[2001:db8::1]:1"}) {
        EXPECT_TRUE(is_public(*parse_endpoint(address))) << address;
    }
}

}  // namespace
}  // namespace memberd::tests
