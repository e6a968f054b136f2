// Registers the service `web` at port 7000 until its standard input ends. The test listens there.
#include <iostream>
#include <limits>

#include "membership/cluster.hpp"

int main() {
    memberd::Cluster cluster = memberd::connect();
    const auto instance = cluster.serve("web", 7000);
    std::cin.ignore(std::numeric_limits<std::streamsize>::max());
}
