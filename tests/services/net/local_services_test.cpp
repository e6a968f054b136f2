// Registrations on services.sock: their life, refusals, drains, and what survives a restart.
#include "membership/addons/services/registry/local_services.hpp"

#include <algorithm>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "membership/local_api/local_stream.hpp"
#include "tests/support/net/agent_process.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

// A process that has sent one line to the socket, and waits.
pid_t start_program(const std::string& path, const std::string& line) {
    const pid_t pid = fork();
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);  // Also if the test fails.
        sockaddr_un address{};
        address.sun_family = AF_UNIX;
        path.copy(address.sun_path, sizeof address.sun_path - 1);
        const int fd = socket(AF_UNIX, SOCK_STREAM, 0);
        const bool is_sent =
            connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0 &&
            write(fd, line.data(), line.size()) == static_cast<ssize_t>(line.size());
        while (is_sent) {  // NOLINT(bugprone-infinite-loop): until it is killed
            pause();
        }
        _exit(1);
    }
    return pid;
}

// Lets the process open no more files while it exists.
class NoFreeDescriptor {
  public:
    NoFreeDescriptor() {
        getrlimit(RLIMIT_NOFILE, &before_);
        const int next = open("/dev/null", O_RDONLY | O_CLOEXEC);
        close(next);
        const rlimit limit{static_cast<rlim_t>(next), before_.rlim_max};
        setrlimit(RLIMIT_NOFILE, &limit);
    }

    NoFreeDescriptor(const NoFreeDescriptor&) = delete;
    NoFreeDescriptor& operator=(const NoFreeDescriptor&) = delete;

    ~NoFreeDescriptor() { setrlimit(RLIMIT_NOFILE, &before_); }

  private:
    rlimit before_{};
};

TEST(LocalServices, StayAsLongAsTheirProcessEvenIfTheKernelDoesNotTellItsEnd) {
    const TemporaryDirectory directory;
    const std::string path = directory.path() + "/services.sock";
    auto services = LocalServices::create(path, "ash");
    ASSERT_TRUE(services) << services.error().text;
    const pid_t program = start_program(path, R"({"op": "serve", "service": "web"})"
                                              "\n");
    ServiceChanges changes;
    Instant now{};
    ASSERT_TRUE(eventually(10s, [&] {
        services->advance(now, changes);
        return services->connection_count() == 1;
    }));
    {
        const NoFreeDescriptor full;
        ASSERT_TRUE(eventually(10s, [&] {
            services->advance(now, changes);
            return !changes.empty();
        }));
        now += 2s;
        services->advance(now, changes);
    }
    now += 2s;
    services->advance(now, changes);
    ASSERT_EQ(changes.size(), 1U);
    EXPECT_EQ(changes.front().state, ServiceState::Ready);

    kill(program, SIGKILL);

    EXPECT_TRUE(eventually(10s, [&] {
        now += 1s;
        services->advance(now, changes);
        return changes.back().state == ServiceState::Ended;
    }));
    waitpid(program, nullptr, 0);
}

TEST(LocalServices, OnePortAtTwoAddressesIsTwoInstancesAlsoOnClosedConnections) {
    const TemporaryDirectory directory;
    const std::string path = directory.path() + "/services.sock";
    auto services = LocalServices::create(path, "ash");
    ASSERT_TRUE(services) << services.error().text;
    ServiceChanges changes;
    const auto advance_until = [&](const std::function<bool()>& is_done) {
        EXPECT_TRUE(eventually(10s, [&] {
            services->advance(Instant{}, changes);
            return is_done();
        }));
    };
    const auto number_for = [&](const std::string& listens) {
        LocalStream stream(path);
        stream.connect();
        stream.send(R"({"op": "serve", "service": "web", "port": 80, "listens": [)" + listens +
                    "]}\n");
        advance_until([&] {
            stream.run_once();
            return !stream.received().empty();
        });
        const int number = Document::parse(stream.received()).at("number");
        stream.disconnect();
        advance_until([&] { return services->connection_count() == 0; });
        return number;
    };

    EXPECT_EQ(number_for(R"("127.0.0.1:80")"), 1);
    EXPECT_EQ(number_for(R"("127.0.0.2:80")"), 2);
    EXPECT_EQ(number_for(R"("127.0.0.2:80")"), 2) << "as after exec()";
    EXPECT_EQ(number_for(""), 1) << "a program may tell its address later";
}

TEST(LocalServices, ACorrectedWeightMovesKeysButNoRequests) {
    const TemporaryDirectory directory;
    const std::string path = directory.path() + "/services.sock";
    auto services = LocalServices::create(path, "ash");
    ASSERT_TRUE(services) << services.error().text;
    const pid_t program = start_program(path, R"({"op": "serve", "service": "web"})"
                                              "\n");
    ServiceChanges changes;
    EXPECT_TRUE(eventually(10s, [&] {
        services->advance(Instant{}, changes);
        return !changes.empty();
    }));
    const auto with = [&](const WeightCorrections& corrections) {
        services->set_machine({}, std::nullopt, false, corrections, changes);
        return std::pair(changes.back().weight_milli, changes.back().request_weight());
    };
    EXPECT_EQ(with({{"ash/web/1", {1000, 1043}}}), std::pair(1043U, 1000U));
    EXPECT_EQ(with({{"ash/web/1", {2000, 1900}}}), std::pair(1000U, 1000U)) << "for another weight";
    kill(program, SIGKILL);
    waitpid(program, nullptr, 0);
}

// A program that is this process.
class Program {
  public:
    explicit Program(const std::string& path) : fd_(socket(AF_UNIX, SOCK_STREAM, 0)) {
        sockaddr_un address{};
        address.sun_family = AF_UNIX;
        path.copy(address.sun_path, sizeof address.sun_path - 1);
        EXPECT_EQ(connect(fd_, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    }

    Program(const Program&) = delete;
    Program& operator=(const Program&) = delete;

    ~Program() { close(fd_); }

    // Sends a line, and returns what other members are told then.
    ServiceInstance say(LocalServices& services, const std::string& line) {
        ServiceChanges changes;
        EXPECT_EQ(write(fd_, (line + '\n').data(), line.size() + 1),
                  static_cast<ssize_t>(line.size() + 1));
        EXPECT_TRUE(eventually(10s, [&] {
            services.advance(Instant{}, changes);
            return !changes.empty();
        }));
        return changes.empty() ? ServiceInstance{} : changes.back();
    }

    // Sends a line, and returns the agent's reply.
    std::string ask(LocalServices& services, const std::string& line) {
        ServiceChanges changes;
        std::string reply(4096, '\0');
        ssize_t size = -1;
        std::size_t sent = 0;
        EXPECT_TRUE(eventually(10s, [&] {
            sent += static_cast<std::size_t>(std::max<ssize_t>(
                send(fd_, line.data() + sent, line.size() - sent, MSG_DONTWAIT | MSG_NOSIGNAL), 0));
            services.advance(Instant{}, changes);
            size = recv(fd_, reply.data(), reply.size(), MSG_DONTWAIT);
            return size >= 0;
        }));
        reply.resize(static_cast<std::size_t>(std::max<ssize_t>(size, 0)));
        return reply;
    }

  private:
    int fd_;
};

TEST(LocalServices, AfterARestartAServiceWhoseFileIsGoneEndsAtOnce) {
    const TemporaryDirectory directory;
    const std::string path = directory.path() + "/services.sock";
    std::string saved;
    {
        auto services = LocalServices::create(path, "ash");
        ASSERT_TRUE(services) << services.error().text;
        Program helper(path);
        helper.ask(*services, R"({"op": "files", "services": []})"
                              "\n");
        for (const char* const service : {"web", "db"}) {
            helper.ask(*services, R"({"op": "serve", "port": 80, "process": 0, "service": ")" +
                                      std::string(service) + "\"}\n");
        }
        saved = services->saved(Moment{});
    }
    auto services = LocalServices::create(path, "ash");
    ASSERT_TRUE(services) << services.error().text;
    ServiceChanges changes;
    services->restore(Moment{}, saved, changes);
    EXPECT_EQ(changes.size(), 2U);

    const ServiceInstance ended =
        Program(path).say(*services, R"({"op": "files", "services": [["web", 80]]})");

    EXPECT_EQ(ended.service, "db");
    EXPECT_EQ(ended.state, ServiceState::Ended);
}

TEST(LocalServices, AWrongArgumentIsNamed) {
    const TemporaryDirectory directory;
    const std::string path = directory.path() + "/services.sock";
    auto services = LocalServices::create(path, "ash");
    ASSERT_TRUE(services) << services.error().text;
    Program program(path);

    for (const auto& [arguments, sentence] : std::vector<std::pair<std::string, std::string>>{
             {R"("service": "web", "port": "80")", "port must be a number from 0 to 65535"},
             {R"("service": "web", "port": 1, "weight": 101)", "weight must be a number from 0 to"},
             {R"("service": "web", "hold": -1)", "hold must be a number of seconds"},
             {R"("service": "web", "state": "ended")", "state must be ready, draining or"},
             {R"("service": "web", "tags": {"version": 7})", "tags must be an object"},
             {R"("service": "web", "tags": {"": "7"})", "tags must be plain text"},
             {R"("service": "a/b", "tags": {"a": "b"})", "the name of a service has"},
             {R"("port": 80)", "service must be a name"}}) {
        EXPECT_TRUE(program.ask(*services, R"({"op": "serve", )" + arguments + "}\n")
                        .starts_with(R"({"ok":false,"error":")" + sentence))
            << arguments;
    }
}

TEST(LocalServices, ALineThatIsTooLongIsRefusedAndTheNextOneWorks) {
    const TemporaryDirectory directory;
    const std::string path = directory.path() + "/services.sock";
    auto services = LocalServices::create(path, "ash");
    ASSERT_TRUE(services) << services.error().text;
    Program program(path);
    const std::string serve = R"({"op": "serve", "service": "web"})";
    const auto padded = [&serve](std::size_t size) {
        return serve + std::string(size - serve.size(), ' ') + '\n';
    };

    for (const std::size_t size : {65537U, 70'000U, 300'000U}) {
        EXPECT_EQ(program.ask(*services, padded(size)),
                  "{\"ok\":false,\"error\":\"the line is longer than 65536 bytes\"}\n")
            << size;
    }
    EXPECT_TRUE(program.ask(*services, padded(65536)).starts_with(R"({"ok":true)"));
    EXPECT_EQ(program.ask(*services, std::string(2'000'000, 'x')),
              "{\"ok\":false,\"error\":\"the line is longer than 65536 bytes\"}\n")
        << "a line without an end";
}

TEST(LocalServices, WhatTheAgentRefusesIsListedUntilItIsAccepted) {
    const TemporaryDirectory directory;
    const std::string path = directory.path() + "/services.sock";
    auto services = LocalServices::create(path, "ash");
    ASSERT_TRUE(services) << services.error().text;
    Program program(path);
    program.ask(*services, R"({"op": "report", "report": {"source": "web.toml"}})"
                           "\n");
    const auto serve = [&](const std::string& tag) {
        program.ask(*services, R"({"op": "serve", "service": "web", "port": 80, "tags": {"a": ")" +
                                   tag + "\"}}\n");
        return services->reports();
    };

    const Document refused = serve("two\\nlines");
    ASSERT_EQ(refused.size(), 1U) << refused;
    EXPECT_TRUE(refused[0]["problem"].get<std::string>().starts_with(
        "web.toml: web on port 80 isn't in the cluster: tags must be plain text"))
        << refused;
    EXPECT_FALSE(serve("one line")[0].contains("problem"));
}

TEST(LocalServices, AMachineOffersMoreThanADockerHostHas) {
    const TemporaryDirectory directory;
    const std::string path = directory.path() + "/services.sock";
    auto services = LocalServices::create(path, "ash");
    ASSERT_TRUE(services) << services.error().text;
    Program program(path);
    const auto serve = [&](std::size_t port) {
        return program.ask(
            *services,
            fmt::format(R"({{"op": "serve", "service": "web", "number": {0}, "port": {0}}})"
                        "\n",
                        port));
    };
    for (std::size_t port = 1; port <= kServiceInstancesMax; ++port) {
        ASSERT_TRUE(serve(port).starts_with(R"({"ok":true)")) << port;
    }
    EXPECT_TRUE(serve(257).find("a machine offers at most 256 instances") != std::string::npos);
}

TEST(LocalServices, ADrainThatAnOlderAgentSavedAlsoCountsForTheNextProcess) {
    const TemporaryDirectory directory;
    auto services = LocalServices::create(directory.path() + "/services.sock", "ash");
    ASSERT_TRUE(services) << services.error().text;
    const ServiceOwner self = owner_with(getpid());
    const std::string saved =
        R"([{"service": "web", "number": 1, "port": 80, "state": "draining", "weight": 1.0, )"
        R"("hold_s": 0.0, "reason": "new disk", "tags": {}, "pid": )" +
        std::to_string(self.pid) + R"(, "started": )" + std::to_string(self.started) + "}]";

    ServiceChanges changes;
    services->restore({}, saved, changes);

    ASSERT_EQ(changes.size(), 1U);
    EXPECT_EQ(changes.front().state, ServiceState::Draining);
    EXPECT_NE(services->saved({}).find(R"("operator_on":"web")"), std::string::npos);
}

TEST(LocalServices, ADrainSurvivesChecksAndARestartOfTheAgent) {
    const TemporaryDirectory directory;
    const std::string path = directory.path() + "/services.sock";
    const std::string serve = R"({"op": "serve", "service": "web", "number": 1, "state": )";
    std::string saved;
    {
        auto services = LocalServices::create(path, "ash");
        ASSERT_TRUE(services) << services.error().text;
        Program program(path);
        EXPECT_EQ(program.say(*services, serve + "\"ready\"}").state, ServiceState::Ready);
        ServiceChanges changes;
        services->set_all("web", ServiceState::Draining, "new disk", kNever, changes);
        EXPECT_EQ(changes.size(), 1U);
        EXPECT_EQ(program.say(*services, serve + "\"ready\"}").reason, "new disk");
        saved = services->saved({});
    }

    auto services = LocalServices::create(path, "ash");
    ASSERT_TRUE(services) << services.error().text;
    ServiceChanges changes;
    services->restore({}, saved, changes);
    ASSERT_EQ(changes.size(), 1U);
    EXPECT_EQ(changes.front().reason, "new disk");

    // The check has failed while the agent was away.
    Program program(path);
    const ServiceInstance now =
        program.say(*services, serve + R"("unhealthy", "reason": "its check fails"})");
    EXPECT_EQ(now.state, ServiceState::Draining);
    EXPECT_EQ(now.problem, "its check fails");
    services->set_all("web", ServiceState::Ready, "", kNever, changes);
    EXPECT_EQ(changes.back().state, ServiceState::Unhealthy);
}

// 0.14.0 requires `state`, and takes a drain and its end from `by_program` and `by_operator`.
TEST(LocalServices, ASavedInstanceHasWhatTheLastReleaseReadsAfterADowngrade) {
    const TemporaryDirectory directory;
    const std::string path = directory.path() + "/services.sock";
    auto services = LocalServices::create(path, "ash");
    ASSERT_TRUE(services) << services.error().text;
    Program program(path);
    program.say(*services, R"({"op": "serve", "service": "web", "state": "draining", "for": 5})");

    const Document saved = Document::parse(services->saved({})).at(0);

    EXPECT_EQ(saved.at("state"), "ready");
    EXPECT_EQ(saved.at("by_program").at("draining").at("ends"), Duration(5s).count());
    EXPECT_EQ(saved.at("by_operator"), Document::object());
}

TEST(LocalServices, ADrainThatAnAgentOf010HasSavedGoesOn) {
    const TemporaryDirectory directory;
    const std::string path = directory.path() + "/services.sock";
    auto services = LocalServices::create(path, "ash");
    ASSERT_TRUE(services) << services.error().text;
    Program program(path);
    program.say(*services, R"({"op": "serve", "service": "web", "port": 80})");
    const Document today = Document::parse(services->saved({}))[0];
    const Document saved = Document::array({{{"service", "web"},
                                             {"number", 1},
                                             {"name", "ash/web/1"},
                                             {"address", ""},
                                             {"port", 80},
                                             {"state", "draining"},
                                             {"weight", 1.0},
                                             {"hold_s", 0.0},
                                             {"reason", "new disk"},
                                             {"tags", Document::object()},
                                             {"pid", today["pid"]},
                                             {"started", today["started"]},
                                             {"state_ends", 5'000'000'000}}});

    auto next = LocalServices::create(path + "2", "ash");
    ASSERT_TRUE(next) << next.error().text;
    ServiceChanges changes;
    next->restore({}, saved.dump(), changes);

    ASSERT_EQ(changes.size(), 1U);
    EXPECT_EQ(changes.front().state, ServiceState::Draining);
    EXPECT_EQ(changes.front().reason, "new disk");
    Program again(path + "2");
    EXPECT_EQ(
        again.say(*next, R"({"op": "serve", "service": "web", "number": 1, "state": "ready"})")
            .state,
        ServiceState::Draining);
    next->advance(Instant{5s}, changes);
    EXPECT_EQ(changes.back().state, ServiceState::Ready);
}

}  // namespace
}  // namespace memberd::tests
