// The instances of a service that the pickers choose from. ServiceTable states the rules.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "membership/client/balancer/instance_set.hpp"
#include "membership/client/balancer/lazy_ring.hpp"

namespace memberd {

// Slots of an InstanceSet, in the order of the instances' names.
using InstanceSlots = std::vector<std::uint32_t>;

// The eligible instances, without the ejected ones. `ejecting_at` is the present time, or nothing
// if this process is known to have ejected no instance; that saves reading each instance's load.
InstanceSlots find_ready(const InstanceSet& instances,
                         std::optional<InstanceLoad::Clock::time_point> ejecting_at);

// Those of `ready` that are in the zone. Nothing if they are all, or too few to carry the zone's
// load; see eligibility.hpp.
std::optional<InstanceSlots> find_near(const InstanceSet& instances,
                                       const InstanceSlots& ready,
                                       std::string_view zone);

// Immutable, so any number of threads may read it.
class InstanceChoice {
  public:
    // Chooses none of the instances.
    explicit InstanceChoice(std::shared_ptr<const InstanceSet> instances)
        : instances_(std::move(instances)) {}

    // `instances` are those of `before`, or derive from them.
    InstanceChoice(std::shared_ptr<const InstanceSet> instances,
                   InstanceSlots slots,
                   const InstanceChoice& before);

    [[nodiscard]] const InstanceSlots& slots() const { return slots_; }

    // Of the chosen instances, up to and including each.
    [[nodiscard]] const std::vector<std::uint64_t>& weight_sums() const { return weight_sums_; }

    // The ring of the chosen instances. Its members are in the order of slots().
    [[nodiscard]] const Ring& ring() const {
        return ring_.ring([this] { return from_whole_ring(); });
    }

    // Requires that both choose from instances with the same names.
    [[nodiscard]] bool is_same(const InstanceChoice& other) const;

  private:
    [[nodiscard]] Ring from_whole_ring() const;

    std::shared_ptr<const InstanceSet> instances_;  // shared with the table and its other choice
    InstanceSlots slots_;
    std::vector<std::uint64_t> weight_sums_;
    LazyRing ring_;
};

}  // namespace memberd
