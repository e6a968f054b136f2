#include <membership/ring/ring.hpp>

bool membership_ring_ring() {
    const memberd::RingMember members[] = {{"ash", "10.0.0.1:7747"},
                                           {"birch", "10.0.0.2:7747", 2000, "eu-1"}};
    const auto ring = memberd::Ring::build(members);
    const memberd::RingLoads loads{[](std::size_t member) { return std::uint64_t{member}; }, 1};
    return ring.pick(1, loads, 1.25) != nullptr && ring.preference(1, 2).size() == 2 &&
           ring.find("ash") != nullptr;
}
