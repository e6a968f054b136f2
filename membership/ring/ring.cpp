#include "membership/ring/ring.hpp"

#include <algorithm>
#include <utility>

#include <xxhash.h>

#include "membership/ring/table.hpp"

namespace memberd {
namespace {

constexpr double kHashSpace = 18446744073709551616.0;  // 2^64

const std::vector<RingMember>& member_array(const RingTable& table) {
    return table.member_array.value([&table] {
        std::vector<RingMember> members;
        members.reserve(table.members.size());
        for (const std::uint32_t slot : table.members.slots()) {
            members.push_back(*table.members.in_slot(slot));
        }
        return members;
    });
}

// Programs subtract members().data() from the result, to get the member's index.
const RingMember* in_member_array(const RingTable& table, std::uint32_t slot) {
    return slot == kNoRecord ? nullptr : &member_array(table)[table.members.index_of(slot)];
}

}  // namespace

std::uint64_t ring_key_hash(std::string_view key) {
    return XXH3_64bits_withSeed(key.data(), key.size(), kRingKeySeed);
}

Ring::Ring() : table_(std::make_shared<RingTable>()) {}

Ring::Ring(std::shared_ptr<const RingTable> table) : table_(std::move(table)) {}

Ring Ring::build(std::span<const RingMember> members) {
    return Ring().change(members, {});
}

Ring Ring::change(std::span<const RingMember> put, std::span<const std::string> remove) const {
    std::vector<RingMembers::Record> records;
    records.reserve(put.size());
    for (const RingMember& member : put) {
        records.push_back(std::make_shared<const RingMember>(member));
    }
    return Ring(std::make_shared<const RingTable>(*table_, std::move(records), remove));
}

Ring Ring::with(const RingMember& member) const {
    return change({&member, 1}, {});
}

Ring Ring::without(std::string_view name) const {
    if (table_->members.find(name) == nullptr) {
        return *this;
    }
    const std::string removed(name);
    return change({}, {&removed, 1});
}

std::span<const RingMember> Ring::members() const {
    return member_array(*table_);
}

std::span<const RingPoint> Ring::points() const {
    return table_->point_array.value([&table = *table_] {
        std::vector<RingPoint> points;
        points.reserve(table.circle.size());
        for (const CirclePoint& point : table.circle) {
            points.push_back({point.hash(), table.members.index_of(point.slot())});
        }
        return points;
    });
}

const RingMember* Ring::find(std::string_view name) const {
    const auto& members = member_array(*table_);
    const auto found = std::ranges::lower_bound(
        members, name, {}, [](const RingMember& one) -> std::string_view { return one.name; });
    return found != members.end() && found->name == name ? &*found : nullptr;
}

std::uint64_t Ring::digest() const {
    return table_->digest.value();
}

const RingMember* Ring::owner(std::uint64_t key_hash) const {
    return in_member_array(*table_, table_->owner(key_hash));
}

std::vector<const RingMember*> Ring::preference(std::uint64_t key_hash,
                                                std::size_t replicas) const {
    const std::vector<std::uint32_t> slots = table_->preference(key_hash, replicas);
    std::vector<const RingMember*> list(slots.size());
    std::ranges::transform(slots, list.begin(),
                           [this](std::uint32_t slot) { return in_member_array(*table_, slot); });
    return list;
}

const RingMember* Ring::pick(std::uint64_t key_hash, const RingLoads& loads, double bound) const {
    return in_member_array(*table_, table_->pick(key_hash, loads, bound));
}

std::vector<double> Ring::shares() const {
    const Circle& circle = table_->circle;
    const RingMembers& members = table_->members;
    std::vector<double> owned(members.size(), 0.0);
    std::uint64_t before = circle.empty() ? 0 : circle.previous(Circle::end())->hash();
    for (const CirclePoint& point : circle) {
        // Unsigned subtraction wraps around, as the circle does. A single point owns everything,
        // but its distance to itself is 0.
        const std::uint64_t distance = point.hash() - std::exchange(before, point.hash());
        owned[members.index_of(point.slot())] +=
            circle.size() == 1 ? 1.0 : static_cast<double>(distance) / kHashSpace;
    }
    return owned;
}

double Ring::balance() const {
    const auto owned = shares();
    double weight_sum = 0;
    double worst = 0;  // share for each unit of weight
    for (std::size_t i = 0; i < owned.size(); ++i) {
        const double weight = std::min(table_->members.at(i)->fair_weight(), kRingWeightMilliMax);
        weight_sum += weight;
        worst = std::max(worst, owned[i] > 0 ? owned[i] / weight : 0);
    }
    return worst * weight_sum;
}

}  // namespace memberd
