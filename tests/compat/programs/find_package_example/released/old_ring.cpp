#include <membership/ring.hpp>
#include <vector>

bool old_ring() {
    const memberd::RingMember members[] = {{"ash", "10.0.0.1:7747"},
                                           {"birch", "10.0.0.2:7747", 2000, "eu-1"}};
    const auto ring = memberd::Ring::build(members);
    std::vector<std::uint64_t> loads(ring.members().size());
    const auto* owner = ring.owner(memberd::ring_key_hash("user:4711"));
    const auto* chosen =
        ring.pick(memberd::ring_key_hash("user:4711"), memberd::RingLoads{loads, 0}, 1.25);
    memberd::RingLoads full;
    loads = {9, 9};
    loads[static_cast<std::size_t>(owner - ring.members().data())] = 100;
    full.by_member = loads;
    full.total = 109;
    return chosen == owner && ring.pick(memberd::ring_key_hash("user:4711"), full, 1.25) != owner;
}
