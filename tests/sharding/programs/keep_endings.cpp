// A program with keep() that ends in the way that its argument names, for keep_end_test.py. It
// prints "give" when it has written its state, and "destroyed" when that state is gone.
#include <atomic>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <limits>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

#include "membership/world.hpp"

namespace {

using namespace std::chrono_literals;

void say(const char* line) {
    std::puts(line);
    std::fflush(stdout);
}

struct State {
    ~State() { say("destroyed"); }
};

void wait_until(const std::function<bool()>& condition) {
    while (!condition()) {
        std::this_thread::sleep_for(10ms);
    }
}

void give(const memberd::Keys& /*keys*/) {
    say("give");
}

void discard_handle() {
    const State state;
    std::atomic<bool> has_keys = false;
    auto cluster = memberd::connect();
    std::ignore = cluster.keep(
        "discards", 0,
        {.give = give, .take = [&](const auto&) { has_keys = true; }, .may_lose_writes = true});
    wait_until([&] { return has_keys.load(); });
    std::this_thread::sleep_for(500ms);
    say(cluster.service("discards").owner("key") ? "owner" : "no owner");
}

// As a replica that never gets a request.
void end_idle() {
    auto cluster = memberd::connect();
    const State state;
    const auto me = cluster.keep("idle", 0, {.give = give, .may_lose_writes = true});
    wait_until([&] { return me.is_settled(); });
    std::this_thread::sleep_for(1200ms);
}

// As a program that fails at start-up.
void end_at_once() {
    auto cluster = memberd::connect();
    const State state;
    const auto me = cluster.keep("at-once", 0, {.give = give, .may_lose_writes = true});
    wait_until([&] { return me.is_settled(); });
}

void keep_failing() {
    std::atomic<bool> fails = true;
    const auto fetch = [&](const memberd::Keys& /*keys*/) {
        if (fails) {
            throw std::runtime_error("no source");
        }
    };
    auto cluster = memberd::connect();
    const auto me = cluster.keep("failing", 0, {.take = fetch, .may_lose_writes = true});
    wait_until([&] { return me.problem().contains("take() of"); });
    say(cluster.service("failing").owner("key") ? "owner" : "no owner");
    fails = false;
    wait_until([&] { return me.problem().empty() && me.hold("key"); });
    say("recovered");
}

// A request holds a key of the old owner, and then the old owner's `give` hangs.
void be_slow_and_stuck() {
    std::atomic<bool> hangs = false;
    const auto flush = [&](const memberd::Keys& /*keys*/) { wait_until([&] { return !hangs; }); };
    auto cluster = memberd::connect();
    auto old_owner = cluster.keep("slow", 0, {.give = flush, .limit = 4s, .may_lose_writes = true});
    wait_until([&] { return old_owner.is_settled(); });
    auto held = old_owner.hold("slow");
    auto new_owner = cluster.keep("slow", 0, {});
    wait_until([&] {
        const auto all = cluster.service("slow").instances();
        return all.size() == 2 && all[1].weight() > 0;
    });
    old_owner.set_weight(0);
    wait_until([&] { return static_cast<bool>(new_owner.hold("other", 0ms)); });
    say(new_owner.hold("slow", 0ms) ? "both served" : "only the other key served");

    hangs = true;
    held = {};
    wait_until([&] { return old_owner.problem().contains("give() of"); });
    wait_until([&] { return static_cast<bool>(new_owner.hold("slow", 0ms)); });
    hangs = false;
    wait_until([&] { return old_owner.problem().empty(); });
    say("recovered");
}

void end_driven() {
    memberd::World world;
    auto cluster = memberd::join({.name = "m0", .world = &world});
    const State state;
    const auto me = cluster.keep("game", 7000, {.give = give, .may_lose_writes = true});
    world.run_until([&] { return static_cast<bool>(me.hold("key")); }, 60s);
}

void try_arguments() {
    auto cluster = memberd::connect();
    const auto attempt = [](const std::function<void()>& call) {
        try {
            call();
            say("accepted");
        } catch (const memberd::ClusterError& error) {
            say(error.what());
        }
    };
    attempt([&] { std::ignore = cluster.keep("wrong", 0, {.copies = 0}); });
    attempt([&] { std::ignore = cluster.keep("wrong", 0, {.limit = -1ms}); });
    attempt([&] { std::ignore = cluster.service("wrong").subscribe_moves([](const auto&) {}, 0); });
    // Its keys wait: nothing listens on its port, and the service has an owner.
    const auto first = cluster.keep("right", 0, {});
    auto waiting = cluster.keep("right", 7, {});
    attempt([&] { waiting.set_weight(std::numeric_limits<double>::quiet_NaN()); });
}

// The instance must end by itself, and flush all of its keys first.
void stop_from_inside(const std::string& way) {
    auto cluster = memberd::connect();
    std::atomic<memberd::Keeping*> handle = nullptr;
    std::atomic<bool> has_stopped = false;
    const auto stop_or_give = [&](const memberd::Keys& keys) {
        if (way == "stop-in-give" && !has_stopped.exchange(true)) {
            handle.load()->stop();
            say("stopped");
        } else if (way == "stop-in-give" || keys.contains("key")) {  // Other keys needn't wait.
            give(keys);
        }
    };
    auto me = cluster.keep(way, 0, {.give = stop_or_give, .limit = 600s, .may_lose_writes = true});
    handle = &me;
    wait_until([&] { return static_cast<bool>(me.hold("key")); });

    if (way == "stop-in-give") {
        std::ignore = cluster.keep(way, 0, {});
    } else if (way == "stop-after-moving-hold") {
        std::thread worker([held = me.hold("key")] { std::this_thread::sleep_for(100ms); });
        me.stop();
        say("stopped");
        worker.join();
    } else {
        const auto held = me.hold("key");
        me.stop();
        std::this_thread::sleep_for(500ms);
        say("stopped");
    }
    const std::size_t others = way == "stop-in-give" ? 1 : 0;
    wait_until([&] {
        return (others == 0 || has_stopped) && cluster.service(way).instances().size() == others;
    });
    say("ended");
}

void hold_in_child() {
    auto cluster = memberd::connect();
    const auto me = cluster.keep("forks", 0, {});
    wait_until([&] { return static_cast<bool>(me.hold("key", 0)); });
    if (::fork() == 0) {
        say(me.hold("key", 600s) || me.has("key") || me.is_settled() ? "has it" : "refused");
        ::_exit(0);
    }
    ::wait(nullptr);
}

// Nothing listens on the port. The service's first instance gets its keys nevertheless.
void stop_with_closed_port() {
    auto cluster = memberd::connect();
    auto me = cluster.keep("closed", 7, {.take = [](const auto&) {}, .may_lose_writes = true});
    wait_until([&] { return me.is_settled(); });
    const auto heir = cluster.keep("closed", 0, {});
    wait_until([&] { return heir.is_settled() && me.is_settled(); });
    me.stop();
}

void share_port() {
    auto cluster = memberd::connect();
    const memberd::KeepOptions options{.listens = {"127.0.0.1:7"}};
    const auto first = cluster.keep("workers", 7, options);
    say(first.problem().c_str());
    const auto second = cluster.keep("workers", 7, options);
    wait_until([&] { return second.is_settled(); });
    say(second.problem().c_str());
}

// The child must die, although its parent has a handler.
void terminate_child() {
    auto cluster = memberd::connect();
    const auto me = cluster.keep("terminates", 0, {});
    const pid_t child = ::fork();
    if (child == 0) {
        while (true) {
            ::pause();
        }
    }
    ::kill(child, SIGTERM);
    int status = 0;
    ::waitpid(child, &status, 0);
    say(WIFSIGNALED(status) ? "terminated" : "exited");
}

void end_by_exception() {
    try {
        auto cluster = memberd::connect();
        const auto me = cluster.serve("exception", 0);
        throw std::runtime_error("the database is gone");
    } catch (const std::runtime_error& error) {
        say(error.what());
    }
}

void return_at_sigusr1() {
    static std::atomic<bool> is_told = false;
    std::signal(SIGUSR1, [](int) { is_told = true; });
    auto cluster = memberd::connect();
    const auto me = cluster.serve("destructor", 0);
    wait_until([] { return is_told.load(); });
}

// The variables are in the order that people write them: the cluster, the state, the handle.
void serve_and_end(const std::string& way) {
    std::atomic<int> calls = 0;
    auto cluster = memberd::connect();
    const State state;
    memberd::KeepOptions options{.limit = std::chrono::milliseconds::max(),
                                 .may_lose_writes = true};
    options.give = [&](const memberd::Keys& keys) {
        if (++calls == 1 && way == "empty-exception") {
            throw std::runtime_error("");
        }
        std::this_thread::sleep_for(way == "late" ? 2s : way == "sigterm-twice" ? 600s : 0s);
        give(keys);
    };
    if (way == "late") {
        options.limit = 100ms;
    }
    auto me = cluster.keep(way, 0, options);
    wait_until([copy = me] { return static_cast<bool>(copy.hold("key")); });
    say(me.hold("key", std::chrono::milliseconds::max()) ? "held" : "not held");

    if (way == "late") {
        me.set_weight(0);
        wait_until([&] { return calls > 0; });
    } else if (way.starts_with("base-stop")) {
        memberd::Registration base = me;  // NOLINT(cppcoreguidelines-slicing): as programs may do
        way == "base-stop" ? base.stop() : base.stop(5s);
        say("stopped");
    } else if (way == "exit") {
        static const State constructed_after_keep;
        std::exit(0);  // NOLINT(concurrency-mt-unsafe)
    } else if (way == "exit-in-hold") {
        const auto held = me.hold("key");
        std::exit(0);  // NOLINT(concurrency-mt-unsafe)
    } else if (way == "exit-in-thread") {
        std::thread([] { std::exit(0); }).join();  // NOLINT(concurrency-mt-unsafe)
    } else if (way.starts_with("sigterm")) {
        ::kill(::getpid(), SIGTERM);
        if (way == "sigterm-twice") {
            wait_until([&] { return calls > 0; });
            ::kill(::getpid(), SIGTERM);
        }
        std::this_thread::sleep_for(600s);
    }
}

}  // namespace

int main(int /*count*/, char** arguments) {  // NOLINT(bugprone-exception-escape)
    const std::string way = arguments[1];
    if (way == "discard") {
        discard_handle();
    } else if (way == "idle") {
        end_idle();
    } else if (way == "at-once") {
        end_at_once();
    } else if (way == "failing") {
        keep_failing();
    } else if (way == "slow") {
        be_slow_and_stuck();
    } else if (way == "driven") {
        end_driven();
    } else if (way.starts_with("stop-")) {
        stop_from_inside(way);
    } else if (way == "fork") {
        hold_in_child();
    } else if (way == "terminate-child") {
        terminate_child();
    } else if (way == "exception") {
        end_by_exception();
    } else if (way == "sigusr1") {
        return_at_sigusr1();
    } else if (way == "closed-port") {
        stop_with_closed_port();
    } else if (way == "shared-port") {
        share_port();
    } else if (way == "arguments") {
        try_arguments();
    } else {
        serve_and_end(way);
    }
}
