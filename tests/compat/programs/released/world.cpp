// A test of a program that joins a cluster: 20 caches in one process, and one of them dies. It
// takes no port, and less than a second.
#include <algorithm>
#include <iostream>
#include <membership/world.hpp>

using namespace std::chrono_literals;

// What the test is about.
struct CacheServer {
    explicit CacheServer(const memberd::JoinOptions& options)
        : cluster(memberd::join(options)),
          me(cluster.keep("cache", 7000, {})),
          caches(cluster.service("cache")) {}

    memberd::Cluster cluster;
    memberd::Keeping me;
    memberd::Service caches;
};

int main() {
    memberd::World world;
    std::map<std::string, CacheServer> servers;
    for (int i = 0; i < 20; ++i) {
        const std::string name = "m" + std::to_string(i);
        servers.try_emplace(
            name, memberd::JoinOptions{.name = name, .seeds = {"m0:7748"}, .world = &world});
    }
    const auto owner_count = [&](const std::string& key) {
        return std::count_if(servers.begin(), servers.end(),
                             [&](auto& each) { return each.second.me.has(key); });
    };
    if (!world.run_until([&] { return owner_count("user:4711") == 1; }, 5s)) {
        return 1;  // Not all have found each other.
    }
    world.kill("m7");
    const auto knows = [](auto& each) { return each.second.caches.instances().size() == 19; };
    servers.erase("m7");
    const bool all_know =
        world.run_until([&] { return std::all_of(servers.begin(), servers.end(), knows); }, 3s);
    std::cout << (all_know ? "all know that m7 is dead" : "some don't know") << std::endl;
    return all_know ? 0 : 1;
}
