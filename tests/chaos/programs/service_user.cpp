// The program of chaos/live/scale. It offers an instance of the service "web", and picks one every
// second. It prints the number of instances whenever that has changed.
//
//     service_user RUNTIME_DIR
#include <atomic>
#include <chrono>
#include <cstdio>
#include <thread>

#include "membership/cluster.hpp"

int main(int count, char** arguments) {  // NOLINT(bugprone-exception-escape)
    if (count != 2) {
        std::fputs("usage: service_user RUNTIME_DIR\n", stderr);
        return 2;
    }
    auto cluster = memberd::connect(arguments[1], std::chrono::seconds(60));
    const auto me = cluster.serve("web", 0);
    const auto web = cluster.service("web");
    std::atomic<int> instance_count = 0;
    const auto counting =
        web.subscribe_instances([&instance_count](const memberd::InstanceChange& change) {
            instance_count += (change.after ? 1 : 0) - (change.before ? 1 : 0);
        });
    for (int printed = 0;; std::this_thread::sleep_for(std::chrono::seconds(1))) {
        static_cast<void>(web.pick());
        if (printed != instance_count) {
            printed = instance_count;
            std::printf("%d\n", printed);
            std::fflush(stdout);
        }
    }
}
