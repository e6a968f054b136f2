// A server that released_libraries_test.py builds with the client library of the last release.
// old_library.py does the same in Python.
//
// Registers at the port that is its argument, and prints where a request would go. Then it reads
// commands, and after each prints the addresses that pick() chooses.
#include <iostream>
#include <membership/cluster.hpp>
#include <set>
#include <string>

int main(int /*count*/, char** arguments) {
    auto cluster = memberd::connect();
    auto me = cluster.serve("cache", static_cast<std::uint16_t>(std::stoi(arguments[1])));
    const auto caches = cluster.service("cache");
    std::string command;
    do {
        if (command == "drain") {
            me.drain("test");
        } else if (command == "ready") {
            me.ready();
        } else if (command == "stop") {
            me.stop();
        }
        std::set<std::string> addresses;
        for (int i = 0; i < 20; ++i) {
            if (const auto picked = caches.pick(memberd::By::RoundRobin)) {
                addresses.insert(picked->address());
            }
        }
        std::cout << (caches.owner("user:4711") == me ? "owner" : "other");
        for (const std::string& address : addresses) {
            std::cout << ' ' << address;
        }
        std::cout << std::endl;
    } while (std::cin >> command);
}
