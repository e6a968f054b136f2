#include "membership/client/balancer/instance_set.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "membership/local_api/reason_codes.hpp"

namespace memberd {
namespace {

PickTier tier_of(const InstanceInfo& instance) {
    if (instance.weight_milli == 0) {
        return PickTier::None;
    }
    if (instance.state == ServiceState::Ready) {
        return instance.is_reachable ? PickTier::Ready : PickTier::OnSuspect;
    }
    return instance.state == ServiceState::Unhealthy &&
                   reason_code(ReasonField::Instance, instance.reason) == ReasonCode::Starting
               ? PickTier::Starting
               : PickTier::None;
}

}  // namespace

InstanceSet::InstanceSet(const InstanceSet& before,
                         std::vector<InstanceRecords::Record> put,
                         std::span<const std::string> remove)
    : records_(before.records_),
      traits_(before.traits_),
      zones_(before.zones_),
      outlier_count_(before.outlier_count_) {
    update_traits(records_.change(std::move(put), remove));
    if (before.ring_.is_used()) {
        ring_.ring([&] {
            return with_instances(before.ring(), before.records_, before.records_.slots(), records_,
                                  records_.slots());
        });
    }
}

void InstanceSet::update_traits(const std::vector<InstanceRecords::Change>& changes) {
    traits_.reserve(records_.slot_count());
    traits_.resize(records_.slot_count());
    bool has_new_zone = false;
    for (const auto& [slot, before, after] : changes) {
        outlier_count_ -= before != nullptr && before->rests ? 1U : 0U;
        outlier_count_ += after != nullptr && after->rests ? 1U : 0U;
        traits_[slot] = after == nullptr ? PickTraits() : traits_of(*after);
        has_new_zone |= after != nullptr && !std::ranges::binary_search(zones_, after->zone);
    }
    // A new zone is rare. Numbering all zones anew then also drops those that are no longer used.
    if (has_new_zone) {
        std::set<std::string> zones;
        for (const std::uint32_t slot : records_.slots()) {
            zones.insert(records_.in_slot(slot)->zone);
        }
        zones_.assign(zones.begin(), zones.end());
        for (const std::uint32_t slot : records_.slots()) {
            traits_[slot] = traits_of(*records_.in_slot(slot));
        }
    }
}

PickTraits InstanceSet::traits_of(const InstanceRecord& record) const {
    const auto zone = std::ranges::lower_bound(zones_, record.zone);
    return {.load = record.load.get(),
            .weight_milli = record.weight_milli,
            .zone = static_cast<std::uint32_t>(zone - zones_.begin()),
            .tier = tier_of(record),
            .has_broken_link = record.has_broken_link,
            .rests = record.rests};
}

Ring InstanceSet::built_ring() const {
    return with_instances(Ring(), records_, {}, records_, records_.slots());
}

const std::vector<std::shared_ptr<const InstanceInfo>>& InstanceSet::entries() const {
    return entries_.value([this] {
        std::vector<std::shared_ptr<const InstanceInfo>> entries;
        entries.reserve(records_.size());
        for (const std::uint32_t slot : records_.slots()) {
            entries.push_back(records_.in_slot(slot));
        }
        return entries;
    });
}

Ring with_instances(const Ring& ring,
                    const InstanceRecords& before,
                    std::span<const std::uint32_t> had,
                    const InstanceRecords& after,
                    std::span<const std::uint32_t> have) {
    // For each slot: what the ring has of it.
    enum class Held : std::uint8_t {
        Nothing,
        Same,
        Other
    };
    std::vector<Held> held(after.slot_count(), Held::Nothing);
    for (const std::uint32_t slot : had) {
        held[slot] = Held::Same;
    }
    for (const std::uint32_t slot : after.slots_not_in(before)) {
        if (held[slot] == Held::Same &&
            before.in_slot(slot)->on_ring != after.in_slot(slot)->on_ring) {
            held[slot] = Held::Other;
        }
    }
    std::vector<RingMember> put;
    for (const std::uint32_t slot : have) {
        if (held[slot] == Held::Same) {
            held[slot] = Held::Nothing;  // What is left in `held` gets removed.
        } else {
            put.push_back(after.in_slot(slot)->on_ring);
        }
    }
    std::vector<std::string> remove;
    for (const std::uint32_t slot : had) {
        if (held[slot] != Held::Nothing) {
            remove.push_back(before.in_slot(slot)->name);
        }
    }
    return put.empty() && remove.empty() ? ring : ring.change(put, remove);
}

}  // namespace memberd
