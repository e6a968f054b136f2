// Processes that the C++ library is a guest in: one that forks, one without file descriptors, and
// so on. host_process_test.py has the same programs in Python, and says what must happen.
#include <algorithm>
#include <atomic>
#include <csignal>
#include <cstdlib>
#include <fcntl.h>
#include <functional>
#include <grp.h>
#include <iostream>
#include <map>
#include <string>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>
#include <vector>

#include "membership/cluster.hpp"

namespace {

using namespace std::chrono_literals;

void require(bool condition, const std::string& sentence) {
    if (!condition) {
        std::cerr << "FAILED: " << sentence << std::endl;
        std::_Exit(1);
    }
}

void require_soon(const std::function<bool()>& condition, const std::string& sentence) {
    const auto deadline = std::chrono::steady_clock::now() + 20s;
    while (!condition()) {
        require(std::chrono::steady_clock::now() < deadline, sentence);
        std::this_thread::sleep_for(10ms);
    }
}

void wait_for_line() {
    std::string line;
    std::getline(std::cin, line);
}

void be_child(memberd::Cluster& cluster, memberd::Registration& parents, int number) {
    if (number % 3 == 0) {
        return;  // It never uses the cluster.
    }
    require(cluster.service("fork").owner("x") == parents, "the child knows its parent's instance");
    require_soon([&] { return cluster.is_current(); }, "the child has a connection of its own");
    require(cluster.owner("x") && cluster.local_member(), "the child knows the members");
    auto mine = cluster.serve("worker", static_cast<std::uint16_t>(7100 + number));
    require_soon(
        [&] {
            const auto workers = cluster.service("worker").instances();
            return std::ranges::any_of(workers, [&](const auto& one) { return one == mine; });
        },
        "it follows the cluster itself");
    parents.stop();
    try {
        parents.drain();
        require(false, "the parent's instance can't be changed");
    } catch (const memberd::ClusterError& error) {
        require(std::string(error.what()).find("belongs to process") != std::string::npos,
                error.what());
    }
    if (number % 3 == 1) {
        mine.stop();
        std::_Exit(0);
    }
}

void fork_often() {
    std::atomic<bool> is_ending = false;
    std::atomic<bool> has_moved = false;
    std::atomic<bool> has_asked = false;
    auto cluster = memberd::connect();
    auto me = cluster.serve("fork", 7001);
    require_soon([&] { return !cluster.service("fork").instances().empty(); }, "it is listed");
    auto moves = cluster.service("fork").subscribe_moves([&](const auto&) { has_moved = true; });
    std::thread asking([&] {
        while (!is_ending) {
            // Takes a lock, which a child then has too.
            static_cast<void>(cluster.is_current());
            static_cast<void>(cluster.service("fork").pick());
            static_cast<void>(cluster.owner("x"));
            has_asked = true;
        }
    });
    // No thread may take memory during fork(): AddressSanitizer has locks for that, and a child
    // would find them locked. These threads take memory only when they begin.
    do {
        std::this_thread::sleep_for(100ms);
    } while (!has_moved || !has_asked);
    std::this_thread::sleep_for(100ms);
    std::cout << "serves" << std::endl;
    wait_for_line();
    for (int number = 0; number < 12; ++number) {
        const pid_t child = ::fork();
        if (child == 0) {
            ::alarm(30);  // A child that hangs must not keep the test waiting.
            be_child(cluster, me, number);
            moves.cancel();  // It must not wait for the parent's thread.
            {
                const memberd::Cluster ends = std::move(cluster);
            }
            std::_Exit(0);
        }
        int status = 0;
        ::waitpid(child, &status, 0);
        require(status == 0, "child " + std::to_string(number) + " ends well");
    }
    std::cout << "forked" << std::endl;
    wait_for_line();
    is_ending = true;
    asking.join();
}

void use_up_descriptors() {
    auto cluster = memberd::connect();
    auto me = cluster.serve("poor", 7004, {.listens = {"127.0.0.1:7004"}});
    const rlimit limit{50, 50};
    ::setrlimit(RLIMIT_NOFILE, &limit);
    std::vector<int> taken;
    for (int fd = ::open("/dev/null", O_RDONLY); fd >= 0; fd = ::open("/dev/null", O_RDONLY)) {
        taken.push_back(fd);
    }
    std::cout << "poor" << std::endl;
    wait_for_line();
    for (const int fd : taken) {
        ::close(fd);
    }
    me.drain("still here");
    while (cluster.service("poor").owner("x").reason().empty()) {
        std::this_thread::sleep_for(10ms);
    }
    std::cout << cluster.service("poor").owner("x").reason() << std::endl;
}

void wait_for_signal() {
    auto cluster = memberd::connect();
    auto me = cluster.serve("polite", 7007);
    const auto instances =
        cluster.service("polite").subscribe_instances([](const memberd::InstanceChange&) {});
    sigset_t wanted;
    sigemptyset(&wanted);
    sigaddset(&wanted, SIGTERM);
    ::pthread_sigmask(SIG_BLOCK, &wanted, nullptr);
    std::cout << "ready" << std::endl;
    signalfd_siginfo info{};
    require(::read(::signalfd(-1, &wanted, SFD_CLOEXEC), &info, sizeof info) > 0, "it arrives");
    std::cout << "ends in order" << std::endl;
}

// The instance stays with the parent, which daemon() ends. As daemons do, the child closes all
// descriptors, so its own files get the numbers that the library had.
void become_daemon() {
    std::vector<int> files;
    {
        auto cluster = memberd::connect();
        const auto me = cluster.serve("daemon", 0);
        require(::daemon(1, 1) == 0, "daemon() works");
        ::alarm(30);
        for (int fd = 3; fd < 32; ++fd) {
            ::close(fd);
            files.push_back(::memfd_create("own", 0));
        }
        require_soon([&] { return !me.problem().empty(); }, "it learns that the instance is gone");
        std::cout << me.problem() << std::endl;
        require(cluster.serve("daemon", 0).problem().empty(), "the daemon can register");
    }
    for (const int fd : files) {
        require(::lseek(fd, 0, SEEK_END) == 0, "the library neither closes nor writes its files");
    }
    std::cout << "serves" << std::endl;
    std::_Exit(0);
}

// A thread of the library calls exit(), and so destroys the static Cluster that owns the thread.
void exit_in(const std::string& callback) {
    static std::atomic<bool> is_main_done = false;
    static memberd::Subscription outlives_cluster;
    static memberd::Cluster cluster = memberd::connect();
    static memberd::Subscription subscription;
    const auto end = [](const auto&) {
        require_soon([] { return is_main_done.load(); }, "the main thread is done");
        std::exit(0);  // NOLINT(concurrency-mt-unsafe)
    };
    if (callback == "on_problem") {
        static_cast<void>(cluster.serve("exit", 0, {.tags = {{"a", "\xff"}}, .on_problem = end}));
    } else if (callback == "subscription") {
        subscription = cluster.subscribe_members(end);
    } else {
        outlives_cluster = cluster.subscribe_members(end);
    }
    is_main_done = true;
    std::this_thread::sleep_for(30s);
    require(false, "the callback ends the program");
}

void be_stranger() {
    if (::geteuid() == 0) {
        require(::setgroups(0, nullptr) == 0 && ::setgid(65534) == 0 && ::setuid(65534) == 0,
                "root can become nobody");
    }
    const auto began = std::chrono::steady_clock::now();
    try {
        static_cast<void>(memberd::connect());
    } catch (const memberd::ClusterError& error) {
        const bool is_quick = std::chrono::steady_clock::now() - began < 5s;
        std::cout << error.what() << (is_quick ? " True" : " False") << std::endl;
    }
}

}  // namespace

int main(int /*count*/, char** words) {
    const std::map<std::string, std::function<void()>> programs{
        {"fork", fork_often},         {"descriptors", use_up_descriptors},
        {"signals", wait_for_signal}, {"stranger", be_stranger},
        {"daemon", become_daemon},    {"exit", [words] { exit_in(words[2]); }}};
    programs.at(words[1])();
    return 0;
}
