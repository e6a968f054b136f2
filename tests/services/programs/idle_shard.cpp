// An instance of shard() that gets no requests, for tests/services/system/hangs_test.py.
//
//     idle_shard RUNTIME_DIR SERVICE
#include <cstdint>
#include <string>
#include <unistd.h>
#include <utility>

#include "membership/cluster.hpp"
#include "membership/shard.hpp"

int main(int argc, char** argv) {  // NOLINT(bugprone-exception-escape)
    if (argc != 3) {
        return 2;
    }
    memberd::Cluster cluster = memberd::connect(argv[1]);
    const auto shard = cluster.shard<int>(
        argv[2], 0,
        {.load = [](const std::string&) { return std::pair<int, std::int64_t>(); },
         .save = [](const std::string&, const int&, std::int64_t, std::int64_t) {}});
    ::pause();
}
