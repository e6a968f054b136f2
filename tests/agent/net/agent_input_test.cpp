// Mistakes by operators, seeds and local programs. They must give one clear sentence and the right
// exit code, and must not stop a running agent.
#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <random>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <zmq.h>

#include "gossip/wire/codec.hpp"
#include "gossip/zmq/transport.hpp"
#include "membership/os/os_clock.hpp"
#include "tests/support/net/agent_process.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

class AgentInput : public ::testing::Test {
  protected:
    // Runs memberd until it ends, and keeps its last line on stderr.
    std::optional<int> run(std::vector<std::string> arguments) {
        arguments.insert(arguments.begin(), program_path("memberd"));
        ChildProcess process(arguments, path("run"));
        const auto code = process.wait(20s);
        errors_ = process.errors();
        output_ = process.output();
        return code;
    }

    std::string path(const std::string& name) { return directory_.path() + "/" + name; }

    [[nodiscard]] long error_lines() const { return std::ranges::count(errors_, '\n'); }

    TemporaryDirectory directory_;
    std::string errors_;
    std::string output_;
};

TEST_F(AgentInput, AnUnknownFlagIsAUsageError) {
    EXPECT_EQ(run({"--nonsense"}), 2);
    EXPECT_THAT(errors_, HasSubstr("--nonsense"));
    EXPECT_EQ(error_lines(), 1);
}

TEST_F(AgentInput, AFlagKeepsAnEmptyValueAndBrackets) {
    EXPECT_EQ(run({"--check-config", "--keys", ""}), 2);
    EXPECT_THAT(errors_, HasSubstr("--keys must not be empty"));
    EXPECT_EQ(run({"--check-config", "--join", "[ash,birch]"}), 2);
    EXPECT_THAT(errors_, HasSubstr("not \"[ash\""));
}

TEST_F(AgentInput, AnUnknownKeyInTheFileIsReportedWithItsLine) {
    std::ofstream(path("bad.toml")) << "name = \"a\"\n\nnonsense = 1\n";

    EXPECT_EQ(run({"--config", path("bad.toml")}), 2);

    EXPECT_THAT(errors_, HasSubstr("bad.toml:3: unknown setting \"nonsense\""));
    EXPECT_EQ(error_lines(), 1);
}

TEST_F(AgentInput, CheckingTheConfigurationStartsNothing) {
    std::ofstream(path("good.toml")) << "name = \"a\"\njoin = [\"localhost:7747\"]\n";

    EXPECT_EQ(run({"--config", path("good.toml"), "--check-config"}), 0);

    EXPECT_EQ(errors_, "");
}

TEST_F(AgentInput, CheckingTheConfigurationRefusesAStoreThatNoCommandCouldUse) {
    std::ofstream(path("bad.toml")) << "store = \"http://localhost:2379\"\n";

    EXPECT_EQ(run({"--config", path("bad.toml"), "--check-config"}), 2);

    EXPECT_THAT(errors_, HasSubstr("the store must be etcd://HOST:PORT"));
}

TEST_F(AgentInput, AnAddressOutsideLoopbackNeedsKeysOrInsecure) {
    EXPECT_EQ(run({"--bind", "0.0.0.0:21000", "--runtime-dir", path("r")}), 2);
    EXPECT_THAT(errors_, HasSubstr("memberctl keys generate"));
    EXPECT_THAT(errors_, HasSubstr("--insecure"));
    EXPECT_EQ(error_lines(), 1);
}

TEST_F(AgentInput, AFolderWithoutKeysIsRefusedWithTheCommandThatMakesThem) {
    EXPECT_EQ(run({"--keys", path("none"), "--check-config"}), 2);
    EXPECT_THAT(errors_, HasSubstr("memberctl keys generate " + path("none")));
}

TEST_F(AgentInput, ARuntimeDirectoryInUseIsReportedWithItsProcess) {
    TestAgent first(directory_.path(), "first");
    ASSERT_TRUE(first.start());
    const std::string bind = "127.0.0.1:" + std::to_string(free_port());

    EXPECT_EQ(run({"--name", "x", "--bind", bind, "--runtime-dir", first.runtime_dir()}), 1);

    EXPECT_THAT(errors_,
                HasSubstr("is in use by process " + std::to_string(first.process().pid())));
    EXPECT_THAT(errors_, HasSubstr("--runtime-dir"));
    EXPECT_EQ(error_lines(), 1);
    EXPECT_FALSE(first.ask("info").is_null());
}

TEST_F(AgentInput, ADataDirectoryThatDoesNotExistIsRefused) {
    std::ofstream(path("file")) << "x";
    const std::string bind = "127.0.0.1:" + std::to_string(free_port());

    EXPECT_EQ(run({"--bind", bind, "--runtime-dir", path("r"), "--data-dir", path("file")}), 2);

    EXPECT_THAT(errors_, HasSubstr("--data-dir " + path("file")));
    EXPECT_EQ(error_lines(), 1);
}

TEST_F(AgentInput, ADamagedStateFileIsIgnoredWithAnError) {
    TestAgent agent(directory_.path(), "a");
    ASSERT_TRUE(agent.start());
    agent.kill();
    std::ofstream(agent.data_dir() + "/state") << "memberd-state 1\ngeneration 7\n";

    ASSERT_TRUE(agent.start());

    EXPECT_THAT(agent.log(), HasSubstr("damaged"));
    EXPECT_GT(agent.ask("info")["generation"], 7);
}

TEST_F(AgentInput, ARuntimeDirectoryWithALongPathIsRefused) {
    EXPECT_EQ(run({"--runtime-dir", path(std::string(100, 'x'))}), 2);
    EXPECT_THAT(errors_, HasSubstr("may have 107"));
}

TEST_F(AgentInput, ASeedThatCannotBeResolvedIsReportedAndTheAgentRunsAlone) {
    TestAgent agent(directory_.path(), "a");
    agent.seeds = {"no-such-host.invalid:7747"};

    ASSERT_TRUE(agent.start());

    EXPECT_TRUE(eventually(30s, [&] {
        return agent.log().contains("can't be resolved") && agent.log().contains("runs alone");
    })) << agent.log();
    EXPECT_EQ(agent.ask("info")["members"]["alive"], 1);
    EXPECT_EQ(agent.terminate(), 0);
}

TEST_F(AgentInput, AgentsOfDifferentClustersReportBothNames) {
    TestAgent first(directory_.path(), "first");
    first.more_arguments = {"--cluster", "red"};
    ASSERT_TRUE(first.start());
    const std::string bind = "127.0.0.1:" + std::to_string(free_port());

    EXPECT_EQ(run({"--name", "x", "--cluster", "blue", "--bind", bind, "--join", first.address(),
                   "--runtime-dir", path("r")}),
              1);

    EXPECT_THAT(errors_, HasSubstr("red"));
    EXPECT_THAT(errors_, HasSubstr("blue"));
    EXPECT_THAT(first.log(), HasSubstr("blue"));
    EXPECT_EQ(first.ask("info")["members"]["alive"], 1);
}

// A fake seed that answers every message with "another version".
TEST_F(AgentInput, AnotherVersionIsReportedAndEndsAnAgentThatNeverJoined) {
    auto context = ZmqContext::create();
    TransportConfig config;
    config.bind = *parse_endpoint("127.0.0.1:" + std::to_string(free_port()));
    auto transport = ZmqTransport::create(os_now(), *context, config);
    ASSERT_TRUE(transport);
    std::vector<std::uint8_t> refusal;
    Refuse body;
    body.version = kProtocolVersion + 1;
    body.code = RefuseCode::OtherVersion;
    body.cluster = "default";
    body.reason = "this member speaks another version";
    Encoder(refusal).refuse(body);
    const std::string bind = "127.0.0.1:" + std::to_string(free_port());
    ChildProcess agent({program_path("memberd"), "--name", "x", "--bind", bind, "--join",
                        to_string(config.bind), "--runtime-dir", path("r")},
                       path("run"));

    std::optional<int> code;
    eventually(20s, [&] {
        (*transport)->advance(os_now());
        while (const auto received = (*transport)->receive()) {
            (*transport)->reply(received->reply_token, refusal);
        }
        code = agent.wait(0s);
        return code.has_value();
    });

    EXPECT_EQ(code, 1);
    EXPECT_THAT(agent.errors(), HasSubstr("protocol version 2"));
}

TEST_F(AgentInput, TheNameOfALivingMemberIsRefused) {
    TestAgent first(directory_.path(), "first");
    ASSERT_TRUE(first.start());
    const std::string bind = "127.0.0.1:" + std::to_string(free_port());

    EXPECT_EQ(run({"--name", "first", "--bind", bind, "--join", first.address(), "--runtime-dir",
                   path("r")}),
              1);

    EXPECT_THAT(errors_, HasSubstr("name"));
    EXPECT_EQ(first.ask("info")["members"]["alive"], 1);
}

// Sends all kinds of garbage to the control socket.
TEST_F(AgentInput, GarbageOnTheControlSocketChangesNothing) {
    TestAgent agent(directory_.path(), "a");
    ASSERT_TRUE(agent.start());
    void* context = zmq_ctx_new();
    void* socket = zmq_socket(context, ZMQ_DEALER);
    const int zero = 0;
    zmq_setsockopt(socket, ZMQ_LINGER, &zero, sizeof zero);
    const std::string endpoint = local::endpoint_of_path(local::control_path(agent.runtime_dir()));
    ASSERT_EQ(zmq_connect(socket, endpoint.c_str()), 0);
    const unsigned seed = std::random_device{}();
    RecordProperty("seed", std::to_string(seed));
    std::minstd_rand random(seed);
    const auto send = [&](const local::MessageBytes& bytes) {
        zmq_send(socket, bytes.data(), bytes.size(), 0);
        std::uint8_t reply[4096];
        while (zmq_recv(socket, reply, sizeof reply, ZMQ_DONTWAIT) >= 0) {
        }
    };

    for (int i = 0; i < 2000; ++i) {
        local::MessageBytes bytes(random() % 200);
        for (auto& byte : bytes) {
            byte = static_cast<std::uint8_t>(random());
        }
        send(bytes);
    }
    send(local::MessageBytes(200'000, 0x91));  // deeply nested arrays
    send({0xdd, 0xff, 0xff, 0xff, 0xff});      // an array with four billion elements
    send({0x94, 0x01, 0x01, 0xa4});            // cut short
    send(local::encode(local::Request{1, std::string(100'000, 'x'), Document::object()}));
    const Document huge{{"keys", {std::string(200'000, 'k')}}};
    send(local::encode(local::Request{2, "ring_lookup", huge}));
    send(local::encode(local::Request{3, "why", {{"name", std::string(200'000, 'n')}}}));
    send(local::encode(local::Request{4, "tags_set", {{"tags", {{"", "x"}}}}}));
    send(local::encode(local::Request{5, "tags_set", {{"tags", 7}}}));
    send(local::encode(local::Request{6, "info", {{std::string(60'000, 'y'), 1}}}));
    zmq_send(socket, "a", 1, ZMQ_SNDMORE);
    zmq_send(socket, "b", 1, 0);

    EXPECT_TRUE(eventually(10s, [&] {
        return agent.ask("info")["local"]["rejected"].get<int>() >= 2003;
    })) << agent.ask("info")["local"];
    EXPECT_EQ(agent.ask("members").size(), 1U);
    const std::string own = "disconnected process " + std::to_string(getpid()) + " of user ";
    EXPECT_TRUE(eventually(10s, [&] { return agent.log().contains(own); }));
    // too long, which ends the connection
    zmq_send(socket, local::MessageBytes(300'000, 0xc0).data(), 300'000, 0);
    EXPECT_FALSE(agent.ask("info").is_null());
    zmq_close(socket);
    zmq_ctx_term(context);
    EXPECT_EQ(agent.terminate(), 0) << agent.log();
}

TEST_F(AgentInput, RefusedRequestsGetAReason) {
    TestAgent agent(directory_.path(), "a");
    ASSERT_TRUE(agent.start());
    auto client = Client::open(agent.runtime_dir());
    ASSERT_TRUE(client);
    const auto code = [&](const char* op, const Document& arguments) {
        const auto answer = client->request(op, arguments, 5s);
        return answer ? answer->code : "no answer";
    };

    EXPECT_EQ(code("nonsense", Document::object()), "unknown_op");
    EXPECT_EQ(code("ping", {{"name", "b"}}), "unknown_member");
    EXPECT_EQ(code("why", {{"name", "b"}}), "unknown_member");
    EXPECT_EQ(code("forget", {{"name", "b"}}), "unknown_member");
    EXPECT_EQ(code("forget", {{"name", "a"}}), "refused");
    EXPECT_EQ(code("ring_plan", {{"remove", {"b"}}}), "unknown_member");
    EXPECT_EQ(code("ring_lookup", Document::object()), "bad_request");
    EXPECT_EQ(code("ring_lookup", {{"keys", {"k"}}, {"replicas", 0}}), "bad_request");
    EXPECT_EQ(code("info", {{"verbose", true}}), "bad_request");
    EXPECT_EQ(code("join", {{"addresses", {"nonsense"}}}), "bad_request");
    EXPECT_EQ(code("tags_set", {{"tags", {{"k", std::string(600, 'v')}}}}), "limit");
}

TEST_F(AgentInput, AnAgentWhoseDataDirectoryFailsReportsItAndContinues) {
    TestAgent first(directory_.path(), "first");
    TestAgent second(directory_.path(), "second");
    ASSERT_TRUE(first.start());
    EXPECT_TRUE(first.ask("info")["data_dir"]["error"].is_null());
    std::filesystem::rename(first.data_dir(), path("gone"));  // in one step: the agent may write

    second.seeds = {first.address()};
    ASSERT_TRUE(second.start());

    EXPECT_TRUE(
        eventually(20s, [&] { return first.ask("info")["data_dir"]["error"].is_string(); }));
    EXPECT_THAT(first.log(), HasSubstr("goes on without saving"));
    EXPECT_TRUE(eventually(20s, [&] { return first.state_of("second") == "alive"; }));
    std::filesystem::create_directory(first.data_dir());
    EXPECT_TRUE(eventually(20s, [&] { return first.ask("info")["data_dir"]["error"].is_null(); }));
}

// Plays the part of systemd: a datagram socket that receives the messages of sd_notify. Programs
// that are started while it exists find it.
class ServiceManager {
  public:
    explicit ServiceManager(const std::string& socket_path) {
        sockaddr_un address{};
        address.sun_family = AF_UNIX;
        socket_path.copy(address.sun_path, sizeof address.sun_path - 1);
        EXPECT_EQ(bind(fd_, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
        setenv("NOTIFY_SOCKET", socket_path.c_str(), 1);  // NOLINT(concurrency-mt-unsafe)
    }

    ServiceManager(const ServiceManager&) = delete;
    ServiceManager& operator=(const ServiceManager&) = delete;

    ~ServiceManager() {
        unsetenv("NOTIFY_SOCKET");  // NOLINT(concurrency-mt-unsafe)
        close(fd_);
    }

    bool hears(const std::string& word) {
        return eventually(20s, [&] {
            char text[512];
            for (ssize_t size = 0; (size = recv(fd_, text, sizeof text, 0)) > 0;) {
                heard_.append(text, static_cast<std::size_t>(size)).append("\n");
            }
            return heard_.contains(word);
        });
    }

    [[nodiscard]] const std::string& heard() const { return heard_; }

  private:
    int fd_ = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    std::string heard_;
};

TEST_F(AgentInput, TheServiceManagerIsToldWhenTheAgentIsReadyReloadsAndStops) {
    ServiceManager manager(path("notify"));
    TestAgent agent(directory_.path(), "a");
    ASSERT_TRUE(agent.start());

    EXPECT_TRUE(manager.hears("READY=1")) << manager.heard();
    agent.process().signal(SIGHUP);
    EXPECT_TRUE(manager.hears("RELOADING=1")) << manager.heard();
    EXPECT_EQ(agent.terminate(), 0);
    EXPECT_TRUE(manager.hears("STOPPING=1")) << manager.heard();
}

// The boot and apt wait for the service manager.
// Takes 10 s.
TEST_F(AgentInput, AnAgentThatCannotStartYetKeepsNobodyWaitingAndStopsAtOnce) {
    TestAgent first(directory_.path(), "first");
    ASSERT_TRUE(first.start());
    ServiceManager manager(path("notify"));

    ChildProcess second({program_path("memberd"), "--name", "second", "--bind", first.address(),
                         "--runtime-dir", path("r")},
                        path("second"));

    EXPECT_TRUE(manager.hears("READY=1\nSTATUS=can't start yet: ")) << manager.heard();
    EXPECT_EQ(second.output(), "");
    second.signal(SIGTERM);
    EXPECT_EQ(second.wait(5s), 0);
}

TEST_F(AgentInput, ASecondSigtermEndsAnAgentAtOnce) {
    TestAgent first(directory_.path(), "first");
    TestAgent second(directory_.path(), "second");
    ASSERT_TRUE(first.start());
    second.seeds = {first.address()};
    ASSERT_TRUE(second.start());
    ASSERT_TRUE(eventually(10s, [&] { return second.state_of("first") == "alive"; }));
    first.process().signal(SIGSTOP);  // then it acknowledges nothing

    second.process().signal(SIGTERM);
    ASSERT_TRUE(eventually(10s, [&] { return second.log().contains("leaving the cluster"); }));
    second.process().signal(SIGTERM);

    EXPECT_EQ(second.process().wait(10s), 1);
    first.process().signal(SIGCONT);
}

}  // namespace
}  // namespace memberd::tests
