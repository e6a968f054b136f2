// Prints who owns keys, for ring/system/same_owners_test.py: `print_owners SERVICE`.
//
// Each line of input has keys. The line of output has two words for each key, one for the ring of
// the members and one for that of the service: "OWNER:REPLICA,REPLICA,REPLICA,".
#include <iostream>
#include <sstream>
#include <string>

#include "membership/cluster.hpp"
#include "membership/ring/ring.hpp"
#include "membership/view.hpp"

int main(int argc, char** argv) {
    if (argc != 2) {
        return 2;
    }
    memberd::Cluster cluster = memberd::connect();
    const memberd::Service service = cluster.service(argv[1]);
    for (std::string line; std::getline(std::cin, line);) {
        const memberd::Ring ring = cluster.view().build_ring();
        std::istringstream keys(line);
        for (std::string key; keys >> key;) {
            const auto hash = memberd::ring_key_hash(key);
            const memberd::RingMember* const owner = ring.owner(hash);
            std::cout << (owner == nullptr ? "" : owner->name) << ':';
            for (const memberd::RingMember* replica : ring.preference(hash, 3)) {
                std::cout << replica->name << ',';
            }
            const memberd::Instance instance = service.owner(key);
            std::cout << ' ' << (instance ? instance.name() : "") << ':';
            for (const memberd::Instance& replica : service.owners(key, 3)) {
                std::cout << replica.name() << ',';
            }
            std::cout << ' ';
        }
        std::cout << '\n' << std::flush;
    }
}
