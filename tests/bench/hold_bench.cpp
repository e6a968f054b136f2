// Measures a busy key beside std::mutex: the median time from a request's arrival to its end.
// Requests arrive at random, and hold the key for 1 ms. python_hold.py does the same in Python.
//
//     hold_bench    needs an agent, which it finds as memberd::connect() does
#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdio>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

#include "detector/base/random.hpp"
#include "membership/cluster.hpp"

namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

constexpr std::size_t kThreads = 64;
constexpr int kRounds = 5;

// Adds the times of one second of requests, in ms.
void measure(int rate, int seed, const std::function<void()>& request, std::vector<double>& times) {
    memberd::Random random(static_cast<std::uint64_t>(seed));
    std::vector<Clock::time_point> arrivals;
    auto at = Clock::now() + 50ms;
    for (int i = 0; i < rate; ++i) {
        at += std::chrono::nanoseconds(std::llround(-std::log(1 - random.unit()) * 1e9 / rate));
        arrivals.push_back(at);
    }
    const std::size_t before = times.size();
    times.resize(before + arrivals.size());
    std::vector<std::jthread> threads;
    for (std::size_t first = 0; first < kThreads; ++first) {
        threads.emplace_back([&, first] {
            for (std::size_t i = first; i < arrivals.size(); i += kThreads) {
                std::this_thread::sleep_until(arrivals[i]);
                const auto began = Clock::now();
                request();
                times[before + i] =
                    std::chrono::duration<double, std::milli>(Clock::now() - began).count();
            }
        });
    }
}

void print(const char* name, int rate, std::vector<double> times) {
    std::ranges::sort(times);
    std::printf("%-12s %d/s: median %.2f ms, 99 %% %.1f ms\n", name, rate, times[times.size() / 2],
                times[times.size() * 99 / 100]);
}

}  // namespace

int main() {  // NOLINT(bugprone-exception-escape)
    auto cluster = memberd::connect();
    const auto me = cluster.keep("hold-bench", 0, {});
    std::mutex mutex;
    const auto with_mutex = [&] {
        const std::lock_guard lock(mutex);
        std::this_thread::sleep_for(1ms);
    };
    const auto with_hold = [&] {
        const memberd::Held held = me.hold("room");
        if (!held) {
            std::puts("refused");
        }
        std::this_thread::sleep_for(1ms);
    };
    with_hold();
    for (const int rate : {200, 500}) {
        std::vector<double> of_mutex;
        std::vector<double> of_hold;
        for (int round = 0; round < kRounds; ++round) {  // Alternately, so both meet the same load.
            measure(rate, round, with_mutex, of_mutex);
            measure(rate, round, with_hold, of_hold);
        }
        print("std::mutex", rate, of_mutex);
        print("hold()", rate, of_hold);
    }
}
