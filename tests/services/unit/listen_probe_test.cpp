// Programs that listen somewhere, not yet, or never, and what other members see of them.
#include "membership/addons/services/registry/listen_probe.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <chrono>
#include <csignal>
#include <cstring>
#include <netinet/in.h>
#include <optional>
#include <string>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <vector>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "gossip/zmq/socket_address.hpp"
#include "membership/os/bound_socket.hpp"
#include "membership/os/own_addresses.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// Port 0: the system chooses one.
OwnedFd listener_at(const std::string& ip, std::uint16_t port = 0) {
    Endpoint endpoint = parse_endpoint(ip + ":1").value();
    endpoint.port = port;
    OwnedFd listener(open_listener(endpoint, false));
    EXPECT_GE(listener.get(), 0) << ip;
    return listener;
}

std::uint16_t port_of(const OwnedFd& listener) {
    return bound_endpoint(listener.get()).port;
}

// Listens at an address that this machine needn't have. Only root can give it to another `user`.
OwnedFd foreign_listener(const std::string& ip, std::uint16_t port, uid_t user = ::getuid()) {
    OwnedFd listener(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    const int yes = 1;
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = ::inet_addr(ip.c_str());
    EXPECT_EQ(::setsockopt(listener.get(), IPPROTO_IP, IP_FREEBIND, &yes, sizeof yes), 0);
    EXPECT_EQ(::fchown(listener.get(), user, static_cast<gid_t>(-1)), 0);
    EXPECT_EQ(::bind(listener.get(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    EXPECT_EQ(::listen(listener.get(), 1), 0);
    return listener;
}

// Returns a Unix socket whose unread message keeps `file` open.
OwnedFd in_flight(const OwnedFd& file) {
    std::array<int, 2> ends{};
    EXPECT_EQ(::socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0, ends.data()), 0);
    const OwnedFd sender(ends[0]);
    alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int))> control{};
    msghdr message{};
    message.msg_control = control.data();
    message.msg_controllen = control.size();
    auto* const part = reinterpret_cast<cmsghdr*>(control.data());
    part->cmsg_level = SOL_SOCKET;
    part->cmsg_type = SCM_RIGHTS;
    part->cmsg_len = CMSG_LEN(sizeof(int));
    const int fd = file.get();
    std::memcpy(CMSG_DATA(part), &fd, sizeof fd);
    EXPECT_EQ(::sendmsg(sender.get(), &message, 0), 0);
    return OwnedFd(ends[1]);
}

// A process of this user that has the sockets which are open when it starts, and does nothing.
class IdleProgram {
  public:
    explicit IdleProgram(uid_t user = ::getuid()) : pid(fork()) {
        if (pid == 0) {
            if (::setuid(user) != 0) {
                _exit(1);
            }
            prctl(PR_SET_PDEATHSIG, SIGKILL);
            raise(SIGSTOP);
            _exit(0);
        }
        int status = 0;
        EXPECT_TRUE(waitpid(pid, &status, WUNTRACED) == pid && WIFSTOPPED(status));
    }

    IdleProgram(const IdleProgram&) = delete;
    IdleProgram& operator=(const IdleProgram&) = delete;

    ~IdleProgram() {
        if (pid > 0) {
            kill(pid, SIGKILL);
            waitpid(pid, nullptr, 0);
        }
    }

    const pid_t pid;
};

constexpr uid_t kUnprivilegedUser = 65534;

class ListenProbeTest : public testing::Test {
  protected:
    // This process offers the port.
    void offer(std::uint16_t port, pid_t process = ::getpid()) {
        all.resize(1);
        all[0].offered.service = "web";
        all[0].offered.port = port;
        all[0].owner = owner_with(process);
        probe.begin(now, member, all[0]);
    }

    // What others see after this time.
    ServiceInstance after(Duration time) {
        now += time;
        probe.advance(now, member, all, [this](const auto&) { ++news; });
        return all[0].shown(member);
    }

    Instant now{1h};
    Endpoint member = parse_endpoint("127.0.0.1:7747").value();
    std::vector<RegisteredService> all;
    ListenProbe probe;
    int news = 0;
};

TEST_F(ListenProbeTest, AProgramIsReadyAsSoonAsItListens) {
    std::uint16_t port = port_of(listener_at("127.0.0.1"));
    offer(port);
    const ServiceInstance starting = after(0s);
    EXPECT_EQ(starting.state, ServiceState::Unhealthy);
    EXPECT_EQ(starting.reason,
              "it is starting: nothing listens on port " + std::to_string(port) + " yet");
    EXPECT_EQ(starting.port, port) << "whoever owns its keys is found there soon";
    EXPECT_EQ(starting.weight_milli, kRingWeightMilliOne);
    EXPECT_LE(probe.next_deadline(), now + 20ms);

    const OwnedFd listener = listener_at("0.0.0.0", port);
    EXPECT_EQ(after(20ms).state, ServiceState::Ready);
    EXPECT_EQ(news, 1);
    EXPECT_EQ(probe.next_deadline(), now + 2s);
}

TEST_F(ListenProbeTest, WhoeverListensAlreadyIsReadyAtOnce) {
    const OwnedFd listener = listener_at("0.0.0.0");
    offer(port_of(listener));
    EXPECT_EQ(all[0].shown(member).state, ServiceState::Ready);
}

TEST_F(ListenProbeTest, AProgramThatNeverListensIsReadyAfterTenSeconds) {
    const std::uint16_t port = port_of(listener_at("127.0.0.1"));
    offer(port);
    EXPECT_EQ(after(9999ms).state, ServiceState::Unhealthy);
    EXPECT_EQ(probe.next_deadline(), now + 1ms);
    EXPECT_EQ(after(1ms).state, ServiceState::Ready);
    EXPECT_EQ(after(1h).state, ServiceState::Ready);

    const OwnedFd listener = listener_at("127.0.0.2", port);
    EXPECT_EQ(after(2s).host, "127.0.0.2") << "it listens after all";
}

TEST_F(ListenProbeTest, ASlowStarterGetsNoRequestsBesideAnInstanceThatServes) {
    const std::uint16_t port = port_of(listener_at("127.0.0.1"));
    offer(port);
    all[0].status.has_serving_sibling = true;
    EXPECT_EQ(after(10s).state, ServiceState::Unhealthy);
    EXPECT_EQ(after(1h).state, ServiceState::Unhealthy);

    const OwnedFd redirected = listener_at("127.0.0.1");
    EXPECT_EQ(after(2s).state, ServiceState::Ready) << "a firewall may redirect its port";
    EXPECT_EQ(after(2s).reason, "");
}

TEST_F(ListenProbeTest, AProgramWithoutAnyPortIsReadyIfItsCheckPasses) {
    const std::uint16_t port = port_of(listener_at("127.0.0.1"));
    offer(port);
    all[0].status.has_serving_sibling = true;
    EXPECT_EQ(after(10s).state, ServiceState::Unhealthy);

    all[0].apply_check_result({{"problem", ""}});
    EXPECT_EQ(after(2s).state, ServiceState::Ready);
}

TEST_F(ListenProbeTest, AStartEndsAfterTenSecondsAlthoughTheSocketsCannotBeListed) {
    const std::uint16_t port = port_of(listener_at("127.0.0.1"));
    offer(port);
    rlimit usual{};
    ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &usual), 0);
    const rlimit no_descriptors{0, usual.rlim_max};
    ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &no_descriptors), 0);
    const bool is_listed = listening_sockets({port}).has_value();
    const ServiceState before = after(9s).state;
    const ServiceState afterwards = after(3s).state;
    ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &usual), 0);

    EXPECT_FALSE(is_listed);
    EXPECT_EQ(before, ServiceState::Unhealthy);
    EXPECT_EQ(afterwards, ServiceState::Ready);
    EXPECT_EQ(news, 1);
}

TEST_F(ListenProbeTest, AProgramThatListensNoMoreGetsNoRequests) {
    std::uint16_t port = 0;
    {
        const OwnedFd listener = listener_at("0.0.0.0");
        port = port_of(listener);
        offer(port);
    }
    EXPECT_EQ(after(2s).reason, "nothing listens on port " + std::to_string(port) + " any more");
    EXPECT_EQ(after(1h).state, ServiceState::Unhealthy);

    const OwnedFd listener = listener_at("0.0.0.0", port);
    EXPECT_EQ(after(2s).state, ServiceState::Ready);
}

TEST_F(ListenProbeTest, ItsOwnSocketsCountBeforeThoseOfOthersOnTheSamePort) {
    const OwnedFd own = listener_at("127.0.0.1");
    const pid_t program = fork();
    if (program == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        const std::uint16_t port = port_of(own);
        ::close(own.get());
        const OwnedFd listener = listener_at("127.0.0.3", port);
        while (true) {
            pause();
        }
    }
    ServiceInstance seen;
    for (int i = 0; i < 1000 && seen.host.empty(); ++i) {
        ::usleep(10'000);
        all.clear();
        probe = {};
        offer(port_of(own), program);
        seen = all[0].shown(member);
    }
    EXPECT_EQ(seen.host, "127.0.0.3");
    kill(program, SIGKILL);
    waitpid(program, nullptr, 0);
}

TEST_F(ListenProbeTest, TheSearchInManyFilesIsSpreadOverPassesAndFindsTheSocketOfAChild) {
    std::vector<OwnedFd> files;
    for (int i = 0; i < 800; ++i) {
        files.emplace_back(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
    }
    const std::vector<IdleProgram> workers(8);
    std::uint16_t port = 0;
    std::optional<IdleProgram> last;
    {
        const OwnedFd listener = listener_at("127.0.0.3");
        port = port_of(listener);
        last.emplace();
    }
    // A socket in flight on a Unix socket listens, but is no file of any process.
    const OwnedFd holder = in_flight(listener_at("127.0.0.1", port));

    offer(port);
    int passes = 1;
    for (; probe.next_deadline() == now + 20ms && passes < 1000; ++passes) {
        after(20ms);
    }

    EXPECT_GE(passes, 3);
    EXPECT_LT(passes, 1000);
    EXPECT_EQ(all[0].shown(member).host, "127.0.0.3");
}

TEST_F(ListenProbeTest, OthersMayWorkForAProgramThatGoesOn) {
    if (::getuid() != 0) {
        GTEST_SKIP() << "only root can start a program as another user";
    }
    const IdleProgram program(kUnprivilegedUser);
    const OwnedFd listener = listener_at("127.0.0.1");
    offer(port_of(listener), program.pid);
    EXPECT_EQ(after(0s).state, ServiceState::Unhealthy) << "this may be a stranger";
    EXPECT_EQ(after(1s).state, ServiceState::Ready);
}

TEST_F(ListenProbeTest, AProgramOnLocalhostIsReadyBehindAProxyOfItsUserOrOfRoot) {
    member = parse_endpoint("192.0.2.1:7747").value();
    for (const uid_t user : {::getuid(), ::getuid() == 0 ? kUnprivilegedUser : ::getuid()}) {
        const OwnedFd own = listener_at("127.0.0.1");
        const IdleProgram program(user);
        if (::access(("/proc/" + std::to_string(program.pid) + "/cwd").c_str(), F_OK) != 0) {
            GTEST_SKIP()
                << "root needs CAP_SYS_PTRACE to see the sockets of another user's program";
        }
        all.clear();
        offer(port_of(own), program.pid);
        EXPECT_EQ(after(2s).state, ServiceState::Unhealthy) << "there is no proxy yet";

        const OwnedFd proxy = foreign_listener("192.0.2.1", port_of(own));
        EXPECT_EQ(after(2s).state, ServiceState::Ready) << user;
        all.clear();
        offer(port_of(own), program.pid);
        const ServiceInstance at_once = all[0].shown(member);
        EXPECT_EQ(at_once.state, ServiceState::Ready) << user;
        EXPECT_EQ(at_once.port, port_of(own));
        EXPECT_EQ(at_once.host, "") << "that of the member";
    }
}

TEST_F(ListenProbeTest, SocketsOfAnotherUserChangeNothing) {
    if (::getuid() != 0) {
        GTEST_SKIP() << "only root can make a socket of another user";
    }
    member = parse_endpoint("192.0.2.1:7747").value();
    const std::uint16_t port = port_of(listener_at("127.0.0.1"));
    const IdleProgram program;
    offer(port, program.pid);
    ServiceInstance usual = after(10s);
    ASSERT_EQ(usual.state, ServiceState::Ready);

    for (const char* ip : {"127.0.0.1", "192.0.2.2"}) {
        const OwnedFd foreign = foreign_listener(ip, port, kUnprivilegedUser);
        EXPECT_TRUE(after(2s) == usual) << ip;
    }
    EXPECT_TRUE(after(2s) == usual) << "they are closed";

    const OwnedFd foreign = foreign_listener("192.0.2.2", port, kUnprivilegedUser);
    const IdleProgram with_socket;
    all.clear();
    offer(port, with_socket.pid);
    usual.reason.clear();  // This program has a port, so it isn't called starting.
    EXPECT_TRUE(after(10s) == usual) << "also in the program's own process tree";
}

TEST_F(ListenProbeTest, BehindAnAddressOfAnotherMachineAnyOwnAddressMayBeRight) {
    const std::vector<OwnAddress> own = own_addresses();
    const auto found = std::ranges::find_if(own, [](const OwnAddress& each) {
        return each.address.is_ipv4() && can_be_reached(each.address);
    });
    if (found == own.end()) {
        GTEST_SKIP() << "this machine has no network";
    }
    const std::string address = to_string(found->address);
    const OwnedFd listener = listener_at(address.substr(0, address.rfind(':')));
    member = parse_endpoint("192.0.2.1:7747").value();
    offer(port_of(listener));
    EXPECT_EQ(all[0].shown(member).state, ServiceState::Ready);
    EXPECT_EQ(all[0].shown(member).host, "") << "that of the member";
}

TEST_F(ListenProbeTest, ARestartOfTheAgentChangesNothing) {
    const std::uint16_t port = port_of(listener_at("127.0.0.1"));
    offer(port);
    const auto restart = [this](const auto& change) {
        Document saved = Document::parse(all[0].saved(Moment{now, {}}, "ash").dump());
        change(saved);
        probe = {};
        all.clear();
        all.push_back(RegisteredService::from_saved(Moment{now, {}}, saved).value());
        probe.resume(now, member, all[0]);
        return all[0].shown(member).state;
    };
    const auto nothing = [](Document&) {};
    EXPECT_EQ(restart(nothing), ServiceState::Unhealthy) << "it may still begin to listen";
    EXPECT_EQ(after(10s).state, ServiceState::Ready);
    EXPECT_EQ(restart(nothing), ServiceState::Ready) << "it never listens";

    all[0].status.has_listened = true;
    EXPECT_EQ(restart(nothing), ServiceState::Unhealthy) << "it no longer listens";
    EXPECT_EQ(restart([](Document& saved) {
                  saved.erase("has_listened");
                  saved.erase("is_starting");
              }),
              ServiceState::Ready)
        << "as an early release has saved it";
}

TEST_F(ListenProbeTest, WhatCannotBeSeenStaysAsItWas) {
    const std::uint16_t port = port_of(listener_at("127.0.0.1"));
    for (const pid_t unknown : {0, 99'999'999}) {
        all.clear();
        offer(port, unknown);
        EXPECT_EQ(after(0s).state, ServiceState::Ready);
        EXPECT_EQ(probe.next_deadline(), kNever);
    }
    offer(0);
    EXPECT_EQ(after(0s).state, ServiceState::Ready) << "it has no port";
}

}  // namespace
}  // namespace memberd
