// A sharded cache. Each process keeps the keys that it owns, and knows who has the others. No agent
// is needed.
//
//     memberctl keys generate keys; export KEYS=keys   each machine needs a copy of that folder
//     cache ash 0.0.0.0:7748 7000                      the first
//     cache birch 0.0.0.0:7748 7000 ash.example:7748   knows any member of the cluster "example"
//
// Then type `set KEY VALUE` and `get KEY`.
#include <cstdlib>
#include <iostream>
#include <membership/cluster.hpp>
#include <mutex>

int main(int count, char** arguments) {
    const std::vector<std::string> words(arguments + 1, arguments + count);
    std::mutex mutex;
    std::map<std::string, std::string> data;
    const auto forget = [&](const memberd::Keys& keys) {
        const std::lock_guard lock(mutex);
        std::erase_if(data, [&](const auto& entry) { return keys.contains(entry.first); });
    };
    const char* const key_folder = std::getenv("KEYS");  // NOLINT(concurrency-mt-unsafe)
    auto cluster = memberd::join({.name = words.at(0),
                                  .seeds = {words.begin() + 3, words.end()},
                                  .listen = words.at(1),
                                  .cluster = "example",
                                  .keys = key_folder != nullptr ? key_folder : ""});
    // This example has no clients, so it only says that it listens on its port.
    const auto port = static_cast<std::uint16_t>(std::stoi(words.at(2)));
    const auto me =
        cluster.keep("cache", port, {.forget = forget, .listens = {"0.0.0.0:" + words.at(2)}});
    const auto caches = cluster.service("cache");
    std::cout << "ready" << std::endl;
    for (std::string command, key, value; std::cin >> command >> key;) {
        if (command == "set") {
            std::cin >> value;
        }
        if (const auto held = me.hold(key)) {
            const std::lock_guard lock(mutex);
            if (command == "set") {
                data[key] = value;
            }
            std::cout << key << "=" << data[key] << std::endl;
        } else {
            std::cout << "ask " << caches.owner(key).address() << std::endl;
        }
    }
}
