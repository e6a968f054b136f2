#include <iostream>
#include <membership/cluster.hpp>

int main() {
    auto cluster = memberd::connect();
    auto me = cluster.serve("cache", 7000);  // ends with this process, however that ends
    auto owner = cluster.service("cache").owner("user:4711");
    std::cout << "user:4711 is kept by " << (owner == me ? "me" : owner.address()) << std::endl;
    auto next = cluster.service("cache").pick();  // ready, and less busy than another
    std::cout << "the next request goes to " << next->address() << std::endl;
}
