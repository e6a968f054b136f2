// Changes a value of a shard with `save_after = 1s` for each line of input, and prints each save.
//
//     write_behind RUNTIME_DIR PORT
#include <chrono>
#include <cstdint>
#include <iostream>
#include <string>
#include <utility>

#include "membership/cluster.hpp"
#include "membership/shard.hpp"

int main(int, char** words) {  // NOLINT(bugprone-exception-escape)
    using namespace std::chrono_literals;
    auto cluster = memberd::connect(words[1], 30s);
    auto counts =
        cluster.shard<int>("count", static_cast<std::uint16_t>(std::stoi(words[2])),
                           {.load = [](auto&) { return std::pair<int, std::int64_t>(); },
                            .save = [](auto&&...) { std::cout << "saved\n"
                                                              << std::flush; },
                            .save_after = 1s});
    (void)counts.read("key", 30s);
    std::cout << "ready\n" << std::flush;
    for (std::string line; std::getline(std::cin, line);) {
        counts.hold("key", [](int& count) { ++count; });
    }
}
