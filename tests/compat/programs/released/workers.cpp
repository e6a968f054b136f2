// Workers without a leader: no two do the same job, also while others come and go. When a worker
// fails, the others take over its jobs within a second or two. While a network is cut in two, a job
// may run on both sides.
//
//     KEYS=DIR workers NAME LISTEN [SEED...]
//
// DIR is a copy of the folder from `memberctl keys generate DIR`. A loopback address needs none.
#include <array>
#include <chrono>
#include <cstdlib>
#include <iostream>
#include <membership/cluster.hpp>
#include <thread>

int main(int count, char** arguments) {
    const std::vector<std::string> words(arguments + 1, arguments + count);
    const char* const key_folder = std::getenv("KEYS");  // NOLINT(concurrency-mt-unsafe)
    auto cluster = memberd::join({.name = words.at(0),
                                  .seeds = {words.begin() + 2, words.end()},
                                  .listen = words.at(1),
                                  .cluster = "example",
                                  .keys = key_folder != nullptr ? key_folder : ""});
    const auto me = cluster.keep("worker", 0, {});
    const std::array jobs{"mail", "backup", "report", "cleanup", "billing", "search"};
    for (std::string before; std::cout;) {
        std::string mine;
        for (const std::string job : jobs) {
            if (const auto held = me.hold(job, std::chrono::seconds(0))) {
                mine += " " + job;  // Do a part of the job here.
            }
        }
        if (std::exchange(before, mine) != mine) {
            std::cout << words.at(0) << " does" << mine << std::endl;
        }
        std::this_thread::sleep_for(std::chrono::milliseconds(100));
    }
}
