// A program that is a member has its own connections and files. Neither strangers nor a lack of
// descriptors may harm it.
#include <algorithm>
#include <atomic>
#include <csignal>
#include <ctime>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <memory>
#include <netinet/in.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

#include <gtest/gtest.h>
#include <zmq.h>

#include "membership/cluster.hpp"
#include "membership/follow.hpp"
#include "tests/support/net/agent_process.hpp"
#include "tests/support/net/ports.hpp"
#include "tests/support/rounds.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

int connect_to(std::uint16_t port) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    static_cast<void>(::connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address));
    return fd;
}

class ScarcityTest : public ::testing::Test {
  protected:
    void SetUp() override {
        ASSERT_TRUE(agents.start_all());
        getrlimit(RLIMIT_NOFILE, &before);
        allow(1024);  // as most programs have
    }

    void TearDown() override { allow(before.rlim_cur); }

    void allow(rlim_t descriptors) const {
        const rlimit limit{descriptors, before.rlim_max};
        setrlimit(RLIMIT_NOFILE, &limit);
    }

    Cluster join_as_program() {
        return join({.name = "program",
                     .seeds = {agents[0].address()},
                     .listen = "127.0.0.1:" + std::to_string(port)});
    }

    bool is_alive() { return agents[1].state_of("program") == "alive"; }

    static auto open_files() {
        return std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {});
    }

    // Of this process.
    static double cpu_seconds() {
        timespec time{};
        clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time);
        return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
    }

    TestCluster agents{2};
    rlimit before{};
    const std::uint16_t port = free_port();
};

// Takes 8 s.
TEST_F(ScarcityTest, WithoutAFreeDescriptorAMemberStays) {
    Cluster program = join_as_program();
    ASSERT_TRUE(eventually(5s, [&] { return is_alive(); }));
    std::vector<int> files;
    for (int i = 0; i < 20; ++i) {
        files.push_back(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    }
    const std::vector<int> strangers = files;
    for (int fd = dup(0); fd >= 0; fd = dup(0)) {
        files.push_back(fd);
    }
    ASSERT_EQ(errno, EMFILE);
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    for (const int fd : strangers) {
        static_cast<void>(
            ::connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address));
    }

    const double used = cpu_seconds();
    std::this_thread::sleep_for(8s);

    EXPECT_LT(cpu_seconds() - used, 2.0) << "it tries again and again";
    EXPECT_TRUE(is_alive());
    EXPECT_EQ(program.problem().text, "");
    EXPECT_THROW(static_cast<void>(join({.name = "second", .listen = "127.0.0.1:1"})),
                 ClusterError);
    std::ranges::for_each(files, ::close);
    const Registration mine = program.serve("cache", 7000, {.listens = {"127.0.0.1:7000"}});
    EXPECT_EQ(mine.problem(), "");
}

TEST_F(ScarcityTest, WithoutAFreeDescriptorAMemberOutlivesAPeer) {
    // The member's descriptors lie above the limit, so a connection that ends frees none.
    constexpr int kLimit = 128;
    std::vector<int> files;
    while (files.empty() || files.back() < kLimit) {
        files.push_back(dup(0));
    }
    const Cluster program = join_as_program();
    ASSERT_TRUE(eventually(5s, [&] { return is_alive(); }));
    const auto is_dead = [&] { return program.view().find("a0")->state == MemberState::Dead; };
    allow(kLimit);

    agents[0].process().kill();

    std::this_thread::sleep_for(2s);
    allow(1024);
    EXPECT_TRUE(eventually(30s, [&] { return is_dead() && is_alive(); }));
    std::ranges::for_each(files, ::close);
}

TEST_F(ScarcityTest, WithFewFreeDescriptorsJoinThrowsOrWorks) {
    std::vector<int> files;
    for (int fd = dup(0); fd >= 0; fd = dup(0)) {
        files.push_back(fd);
    }
    bool has_joined = false;

    for (int free = 0; free < 100 && !has_joined; ++free) {
        try {
            has_joined = !join({.name = "few", .listen = "127.0.0.1:0"}).problem();
        } catch (const ClusterError&) {
            ::close(files.back());
            files.pop_back();
        }
    }

    std::ranges::for_each(files, ::close);
    EXPECT_TRUE(has_joined);
}

TEST_F(ScarcityTest, StrangersTakeOnlyAShareOfTheDescriptors) {
    constexpr int kStrangers = 4000;
    const pid_t strangers = fork();  // so that its own connections don't count
    ASSERT_GE(strangers, 0);
    if (strangers == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        allow(before.rlim_max);
        while (access((agents.directory() + "/go").c_str(), F_OK) != 0) {
            usleep(10'000);
        }
        for (int i = 0; i < kStrangers; ++i) {
            static_cast<void>(write(connect_to(port), "GET / HTTP/1.1\r\n", 16) < 0);
        }
        std::ofstream(agents.directory() + "/there").put('x');
        pause();
    }
    Cluster program = join_as_program();
    ASSERT_TRUE(eventually(5s, [&] { return is_alive(); }));
    const auto files = open_files();
    const double used = cpu_seconds();

    std::ofstream(agents.directory() + "/go").put('x');
    ASSERT_TRUE(
        eventually(60s, [&] { return std::filesystem::exists(agents.directory() + "/there"); }));

    EXPECT_LT(open_files() - files, 1024 / 3);
    std::this_thread::sleep_for(3s);
    EXPECT_LT(open_files() - files, 1024 / 3);
    EXPECT_LT(cpu_seconds() - used, 5.0);
    EXPECT_TRUE(is_alive());
    const Cluster guest = join({.name = "guest",
                                .seeds = {"127.0.0.1:" + std::to_string(port)},
                                .listen = "127.0.0.1:" + std::to_string(free_port())});
    EXPECT_EQ(guest.problem().text, "") << "a member still finds its way in";
    kill(strangers, SIGKILL);
    waitpid(strangers, nullptr, 0);
}

TEST_F(ScarcityTest, TheProgramsOwnZeroMqSocketAcceptsOnlyThatShareToo) {
    constexpr int kStrangers = 450;
    const Cluster program = join_as_program();
    const std::uint16_t own_port = free_port();
    const std::unique_ptr<void, int (*)(void*)> context(zmq_ctx_new(), zmq_ctx_term);
    const std::unique_ptr<void, int (*)(void*)> router(zmq_socket(context.get(), ZMQ_ROUTER),
                                                       zmq_close);
    ASSERT_EQ(zmq_bind(router.get(), ("tcp://127.0.0.1:" + std::to_string(own_port)).c_str()), 0);
    const auto files = open_files();

    std::vector<int> strangers(kStrangers);
    for (int& stranger : strangers) {
        stranger = connect_to(own_port);
        pollfd greeted_or_closed{stranger, POLLIN, 0};
        ASSERT_EQ(poll(&greeted_or_closed, 1, 30'000), 1);
    }

    EXPECT_LT(open_files() - files - kStrangers, 1024 / 3);
    std::ranges::for_each(strangers, ::close);
}

// zyre: with 50 members on two machines, some leave and return all the time (zeromq/zyre#677).
// Takes 22 s.
TEST_F(ScarcityTest, FiftyMembersInOneProcess) {
    // With a sanitizer, so many would take all cores, and other tests would fail too.
    const int count = is_sanitized() ? 15 : 50;
    allow(before.rlim_max);
    std::atomic<int> failures = 0;
    std::vector<Cluster> members;
    for (int i = 0; i < count; ++i) {
        members.push_back(join({.name = "m" + std::to_string(i),
                                .seeds = {agents[0].address()},
                                .listen = "127.0.0.1:" + std::to_string(free_port())}));
    }
    const auto all_see_all = [&] {
        return std::ranges::all_of(members, [&](const Cluster& each) {
            const auto seen = each.view().members();
            return std::ranges::count_if(seen, [](const auto& entry) {
                       return entry.second.state == MemberState::Alive;
                   }) == count + 2;
        });
    };
    ASSERT_TRUE(eventually(20s, all_see_all));
    const auto events = members[7].subscribe_events([&](const Batch& batch) {
        for (const Event& event : batch.events) {
            failures += event.type == EventType::Dead || event.type == EventType::Left ? 1 : 0;
        }
    });

    std::this_thread::sleep_for(10s);

    EXPECT_EQ(failures, 0);
    EXPECT_TRUE(all_see_all());
}

}  // namespace
}  // namespace memberd::tests
