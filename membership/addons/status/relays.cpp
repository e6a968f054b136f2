#include "membership/addons/status/relays.hpp"

#include <algorithm>
#include <bit>

#include "membership/addons/status/declarations.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {
namespace {

// An agent computes its turn to relay news of absent members for at most this many items a second:
// each costs O(members), and would stall the event loop.
constexpr std::size_t kRankedAtOnceMax = 32;

std::vector<std::uint64_t> hashes_of_live_names(const SharedMembers& members) {
    std::vector<std::uint64_t> hashes;
    for (const auto& [name, member] : members) {
        if (member.is_on_ring()) {
            hashes.push_back(ring_key_hash(name));
        }
    }
    return hashes;
}

}  // namespace

Document Relays::choose(Instant now,
                        const Wanted& wanted,
                        const Carriers& carriers,
                        const SharedMembers& members) {
    std::erase_if(waiting_, [&wanted](const auto& entry) { return !wanted.contains(entry.first); });
    Document items = Document::array();
    std::size_t bytes = 0;
    std::size_t ranked = 0;
    std::vector<std::uint64_t> live;
    const auto carry = [&](const Item& item) {
        const std::size_t size = compact_text(item.document).size() + 1;
        if (bytes + size > kBytesMax) {
            return false;
        }
        bytes += size;
        items.push_back(item.document);
        return true;
    };
    for (const auto& [key, item] : wanted) {
        if (item.is_urgent) {
            carry(item);
        }
    }
    for (const auto& [key, item] : wanted) {
        Waiting& own = waiting_.try_emplace(key, Waiting{now}).first->second;
        const auto other = carriers.find(key);
        if (item.is_urgent ||
            (other != carriers.end() && !(own.is_carried && self_ < other->second))) {
            own = {now};
            continue;
        }
        if (own.due_at == kNever && now >= own.wanted_at + kFirstWait &&
            ++ranked <= kRankedAtOnceMax) {
            if (ranked == 1) {
                live = hashes_of_live_names(members);
            }
            own.due_at = now + wait_for(key, live);
        }
        own.is_carried = now >= own.due_at && carry(item);
    }
    return items;
}

Duration Relays::wait_for(const std::string& key, const std::vector<std::uint64_t>& live) const {
    const std::uint64_t salt = ring_key_hash(key);
    const std::uint64_t own = ring_key_hash(self_) ^ salt;
    const auto rank = static_cast<std::size_t>(
        std::ranges::count_if(live, [&](std::uint64_t hash) { return (hash ^ salt) < own; }));
    // Agents take turns by rank to relay an item about an absent member, so that usually only one
    // does. Turns are 2 s apart: 1 s for the earlier agent's next tick, and 1 s for gossip.
    return std::chrono::seconds(2 * std::bit_width(rank));
}

}  // namespace memberd
