#include "membership/ring/placement.hpp"

#include <algorithm>
#include <functional>
#include <numeric>
#include <string_view>
#include <tuple>
#include <unordered_map>

namespace memberd {
namespace {

// The positions [next, end) of a preference list that one round fills. A round takes one member
// from each zone.
struct Round {
    std::size_t next;
    std::size_t end;
};

// Divides `wanted` positions into rounds. Each round has one position for every zone that still has
// a member left.
std::vector<Round> deal_rounds(const std::vector<std::uint32_t>& zone_sizes_descending,
                               std::size_t wanted) {
    std::vector<Round> rounds;
    std::size_t zones = zone_sizes_descending.size();
    std::size_t dealt = 0;
    while (dealt < wanted) {
        while (zones > 0 && zone_sizes_descending[zones - 1] <= rounds.size()) {
            --zones;
        }
        const std::size_t taken = std::min(zones, wanted - dealt);
        rounds.push_back({dealt, dealt + taken});
        dealt += taken;
    }
    return rounds;
}

std::string_view machine_of(const RingMembers::Record& member) {
    return member == nullptr ? std::string_view() : member->runs_on;
}

}  // namespace

Placement Placement::changed(const RingMembers& before,
                             const RingMembers& after,
                             std::span<const RingMembers::Change> changes) const {
    Placement next = *this;
    for (const Machine machine : machines_with_points(before, changes)) {
        --next.zones_[places_[machine.front()].zone].size;
    }
    next.sort_by_machine(after, changes);
    next.place(after, next.machines_with_points(after, changes));
    next.zone_sizes_.clear();
    for (const Zone& zone : next.zones_) {
        if (zone.size > 0) {
            next.zone_sizes_.push_back(zone.size);
        }
    }
    std::ranges::sort(next.zone_sizes_, std::greater<>());
    return next;
}

std::vector<Placement::Machine> Placement::machines_with_points(
    const RingMembers& members, std::span<const RingMembers::Change> changes) const {
    std::vector<Machine> machines;
    std::vector<std::string_view> names;
    for (const RingMembers::Change& change : changes) {
        names.insert(names.end(), {machine_of(change.before), machine_of(change.after)});
        if (change.slot < members.slot_count() && members.in_slot(change.slot) != nullptr &&
            members.in_slot(change.slot)->runs_on.empty()) {
            machines.emplace_back(&change.slot, 1);
        }
    }
    std::ranges::sort(names);
    names.erase(std::unique(names.begin(), names.end()), names.end());
    for (const std::string_view name : names) {
        const auto first = std::ranges::partition_point(
            by_machine_, [&](auto slot) { return members.in_slot(slot)->runs_on < name; });
        machines.emplace_back(first, std::find_if(first, by_machine_.end(), [&](auto slot) {
                                  return members.in_slot(slot)->runs_on != name;
                              }));
    }
    std::erase_if(machines, [&](Machine machine) {
        return std::ranges::none_of(
            machine, [&](auto slot) { return members.in_slot(slot)->weight_milli > 0; });
    });
    return machines;
}

void Placement::sort_by_machine(const RingMembers& after,
                                std::span<const RingMembers::Change> changes) {
    std::vector<bool> has_moved(after.slot_count());
    std::vector<std::uint32_t> arrived;
    for (const RingMembers::Change& change : changes) {
        has_moved[change.slot] = machine_of(change.before) != machine_of(change.after);
        if (has_moved[change.slot] && !machine_of(change.after).empty()) {
            arrived.push_back(change.slot);
        }
    }
    std::erase_if(by_machine_, [&](auto slot) { return has_moved[slot]; });
    const auto precedes = [&](std::uint32_t a, std::uint32_t b) {
        return std::tie(after.in_slot(a)->runs_on, after.in_slot(a)->name) <
               std::tie(after.in_slot(b)->runs_on, after.in_slot(b)->name);
    };
    std::ranges::sort(arrived, precedes);
    insert_sorted<std::uint32_t>(by_machine_, arrived, precedes);
}

void Placement::place(const RingMembers& members, const std::vector<Machine>& machines) {
    places_.reserve(members.slot_count());
    places_.resize(members.slot_count());
    std::unordered_map<std::string, std::uint32_t> numbers;  // by zone; never iterated
    std::vector<std::uint32_t> unused;
    for (std::uint32_t number = 0; number < zones_.size(); ++number) {
        if (zones_[number].size > 0) {
            numbers.emplace(zones_[number].name, number);
        } else {
            unused.push_back(number);
        }
    }
    for (const Machine machine : machines) {
        const std::string& zone = members.in_slot(machine.front())->zone;
        const auto [number, is_new] = numbers.try_emplace(zone, 0);
        if (is_new) {
            if (unused.empty()) {
                unused.push_back(static_cast<std::uint32_t>(zones_.size()));
                zones_.emplace_back();
            }
            number->second = unused.back();
            unused.pop_back();
            zones_[number->second].name = zone;
        }
        ++zones_[number->second].size;
        for (const std::uint32_t slot : machine) {
            places_[slot] = {machine.front(), number->second};
        }
    }
}

std::vector<std::uint32_t> Placement::preference(const Circle& circle,
                                                 std::uint64_t key_hash,
                                                 std::size_t replicas) const {
    const auto eligible = std::accumulate(zone_sizes_.begin(), zone_sizes_.end(), std::size_t{0});
    std::vector<std::uint32_t> list(std::min(replicas, eligible));
    if (list.empty()) {
        return list;
    }
    std::vector<Round> rounds = deal_rounds(zone_sizes_, list.size());
    // One allocation for two tables: how many machines of each zone the walk has met, and a bit for
    // each machine that it has met.
    std::vector<std::uint32_t> met(zones_.size() + places_.size() / 32 + 1);
    std::uint32_t* const seen = met.data() + zones_.size();

    std::size_t missing = list.size();
    for (auto point = circle.successor(key_hash); missing > 0; circle.step_clockwise(point)) {
        const Place place = places_[point->slot()];
        const std::uint32_t bit = 1U << (place.machine % 32);
        if ((seen[place.machine / 32] & bit) != 0) {
            continue;
        }
        seen[place.machine / 32] |= bit;
        const std::uint32_t round = met[place.zone]++;
        if (round < rounds.size() && rounds[round].next < rounds[round].end) {
            list[rounds[round].next++] = point->slot();
            --missing;
        }
    }
    return list;
}

}  // namespace memberd
