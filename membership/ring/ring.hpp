// The consistent-hash ring: which member owns a key, and which members keep its replicas.
//
//     const std::vector<memberd::RingMember> members{{"a", "10.0.0.1:1"}, {"b", "10.0.0.2:1"}};
//     const memberd::Ring ring = memberd::Ring::build(members);
//     const memberd::RingMember* owner = ring.owner(memberd::ring_key_hash("user:4711"));
//
// Each member has points on a circle of 64-bit hashes, 160 for each unit of weight. A key belongs
// to the member of the first point clockwise from the key's hash (Karger et al. 1997, with the
// virtual nodes of Dynamo, DeCandia et al. 2007). A member's points depend only on its name and
// weight, so a restart or a new address moves no key. The same members give the same ring on every
// machine. RING.md specifies every byte, for implementations in other languages.
//
// Part of the client package, so it includes only standard headers and the client's own.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/members/ring_digest.hpp"
#include "membership/base/abi.hpp"
#include "membership/base/borrowed.hpp"

namespace memberd {

struct RingMember {
    std::string name;     // unique in a ring; compared as bytes
    std::string address;  // "host:port"; changes the digest, but moves no key
    // Weight in thousandths, at most kRingWeightMilliMax. A member of weight 0 owns no keys.
    std::uint32_t weight_milli = kRingWeightMilliOne;
    // Replicas of a key are spread over zones. Members without a zone share the zone "".
    std::string zone = {};
    // Only on the ring of a service: the member that this instance runs on. Replicas of a key never
    // run on the same one. Empty: this ring member is alone on its machine.
    std::string runs_on = {};
    // The configured weight, if the member announces another one to even out the shares (RING.md).
    // 0: it announces the configured one.
    std::uint32_t set_weight_milli = 0;

    bool operator==(const RingMember&) const = default;

    // The weight that determines the member's fair share of the keys. 0 if it owns none.
    [[nodiscard]] std::uint32_t fair_weight() const {
        return set_weight_milli == 0 || weight_milli == 0 ? weight_milli : set_weight_milli;
    }
};

// One virtual node. It owns the hashes after the previous point, up to and including its own.
struct RingPoint {
    std::uint64_t hash;
    std::uint32_t member;  // index in Ring::members()

    bool operator==(const RingPoint&) const = default;
};

// How many requests each member is serving now. The caller counts them, for Ring::pick().
struct RingLoads {
    std::function<std::uint64_t(std::size_t)> of_member;  // by its index in Ring::members()
    std::uint64_t total = 0;                              // the sum over all members
};

// The position of a key on the circle.
std::uint64_t ring_key_hash(std::string_view key);

struct RingTable;

// An immutable ring. To change it, make a new one with change(), with() or without(). Any number of
// threads may read it.
//
// Copies share one table, so copying is cheap. Returned pointers and spans are valid as long as any
// copy of the ring exists. A changed ring shares the unchanged members and points with the old one.
//
// Complexities below use m members, p points in total and s zones. A ring takes 16 bytes for each
// point, plus the members themselves. Returned pointers point into members(), which the first
// lookup on each ring makes, in O(m).
class Ring {
  public:
    // An empty ring: no key has an owner.
    Ring();

    // No move operations: they would leave a ring without a table.
    Ring(const Ring&) = default;
    Ring& operator=(const Ring&) = default;
    ~Ring() = default;

    // If several members have the same name, the last one is used. O(m log m + p log p).
    MEMBERD_ABI static Ring build(std::span<const RingMember> members);

    // Returns a ring that also has the members in `put`, and lacks those named in `remove`. A
    // member in `put` replaces the one with the same name. Unknown names in `remove` are ignored. A
    // name in both is put. O(q log q) for q points that come or go, plus a copy of some 30 bytes
    // for each member. O(p) once, when the number of points has changed by a factor of 2 to 4.
    [[nodiscard]] MEMBERD_ABI Ring change(std::span<const RingMember> put,
                                          std::span<const std::string> remove) const;

    // Adds or replaces one member. Costs as change().
    [[nodiscard]] MEMBERD_ABI Ring with(const RingMember& member) const;

    // Removes one member. Returns the same ring if there is none of that name. Costs as change().
    [[nodiscard]] Ring without(std::string_view name) const;

    // All members, including those of weight 0, sorted by name.
    [[nodiscard]] MEMBERD_ABI std::span<const RingMember> members() const MEMBERD_BORROWED;

    // All points, sorted by hash, then by the member's name. The first call on each ring is O(p),
    // and adds 16 bytes for each point.
    [[nodiscard]] std::span<const RingPoint> points() const MEMBERD_BORROWED;

    // Nullptr if no member has this name. O(log m).
    [[nodiscard]] MEMBERD_ABI const RingMember* find(std::string_view name) const MEMBERD_BORROWED;

    // A number that is equal for equal rings. Members compare it to see whether they agree. O(1).
    [[nodiscard]] std::uint64_t digest() const;

    // The owner of a key. Nullptr if no member has points. Expected O(1).
    [[nodiscard]] MEMBERD_ABI const RingMember* owner(std::uint64_t key_hash) const
        MEMBERD_BORROWED;

    // The members that should keep the replicas of a key, the owner first. The list is shorter than
    // `replicas` only if fewer members have points; those with the same `runs_on` count as one.
    //
    // Replicas are spread over zones: no zone has a second member in the list while another zone
    // has none. No two of them run on the same member (RingMember::runs_on). If one member leaves,
    // at most one new member enters the list. A shorter list is the beginning of a longer one.
    // RING.md has the exact rule.
    //
    // Usually visits O(replicas * s) points, at worst all.
    [[nodiscard]] MEMBERD_ABI std::vector<const RingMember*> preference(
        std::uint64_t key_hash, std::size_t replicas) const MEMBERD_BORROWED;

    // Chooses the member for the next request for a key, so that no member serves more than `bound`
    // times its fair share. It is the first member clockwise from the key whose load is below
    // ceil(bound * (total + 1) * weight / sum of weights). (Mirrokni, Thorup, Zadimoghaddam 2018,
    // "Consistent hashing with bounded loads", extended by weights.)
    //
    // `bound` must be above 1; 1.25 is usual. A smaller bound balances better, but sends more
    // requests to members other than the owner. Expected O(1 / (bound - 1)^2) points visited.
    // Nullptr if no member has points.
    [[nodiscard]] MEMBERD_ABI const RingMember* pick(std::uint64_t key_hash,
                                                     const RingLoads& loads,
                                                     double bound) const MEMBERD_BORROWED;

    // The fraction of all hashes that each member owns, in the order of members(). The sum is 1, or
    // 0 if no member has points. O(p).
    [[nodiscard]] std::vector<double> shares() const;

    // How unevenly keys are spread: the largest ratio of a member's share to the share that its
    // RingMember::fair_weight() entitles it to. 1 is perfect, 1.2 means that one member has 20 %
    // too much. 0 if no member has points. O(p).
    [[nodiscard]] double balance() const;

  private:
    friend const RingTable& table_of(const Ring& ring);

    explicit Ring(std::shared_ptr<const RingTable> table);

    std::shared_ptr<const RingTable> table_;
};

}  // namespace memberd
