#include "membership/client/balancer/choice.hpp"

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <utility>

#include "membership/client/balancer/eligibility.hpp"

namespace memberd {
namespace {

// The instances of the best tier. Of these, those behind a broken link count only if all are.
InstanceSlots find_eligible(const InstanceSet& instances) {
    const auto rank_of = [&](std::uint32_t slot) {
        const PickTraits& traits = instances.traits(slot);
        return 2 * static_cast<int>(traits.tier) + (traits.has_broken_link ? 1 : 0);
    };
    int best = 2 * static_cast<int>(PickTier::None) - 1;
    InstanceSlots eligible;
    eligible.reserve(instances.records().size());
    for (const std::uint32_t slot : instances.records().slots()) {
        const int rank = rank_of(slot);
        if (rank < best) {
            best = rank;
            eligible.clear();
        }
        if (rank == best) {
            eligible.push_back(slot);
        }
    }
    return eligible;
}

}  // namespace

InstanceSlots find_ready(const InstanceSet& instances,
                         std::optional<InstanceLoad::Clock::time_point> ejecting_at) {
    InstanceSlots ready = find_eligible(instances);
    if (!ejecting_at && !instances.has_outliers()) {
        return ready;
    }
    using Ejection = std::pair<InstanceLoad::Clock::time_point, std::size_t>;  // end, position
    std::vector<Ejection> ejected;
    for (std::size_t i = 0; i < ready.size(); ++i) {
        const PickTraits& traits = instances.traits(ready[i]);
        if (traits.rests) {
            ejected.emplace_back(InstanceLoad::Clock::time_point::max(), i);
        } else if (ejecting_at && traits.load->has_failed() &&
                   traits.load->rests_until() > *ejecting_at) {
            ejected.emplace_back(traits.load->rests_until(), i);
        }
    }
    // Of instances whose ejections end together, names decide, as in leave_out_ineligible().
    std::ranges::stable_sort(
        ejected, [](const Ejection& a, const Ejection& b) { return a.first > b.first; });
    ejected.resize(std::min(ejected.size(), ready.size() / 2));
    for (const Ejection& ejection : ejected) {
        ready[ejection.second] = kNoRecord;
    }
    std::erase(ready, kNoRecord);
    return ready;
}

std::optional<InstanceSlots> find_near(const InstanceSet& instances,
                                       const InstanceSlots& ready,
                                       std::string_view zone) {
    const std::vector<std::string>& zones = instances.zones();
    std::vector<std::uint64_t> sums(zones.size());
    for (const std::uint32_t slot : ready) {
        sums[instances.traits(slot).zone] += instances.traits(slot).weight_milli;
    }
    ZoneWeights weights;
    for (std::size_t i = 0; i < zones.size(); ++i) {
        if (sums[i] > 0) {
            weights.emplace_hint(weights.end(), zones[i], sums[i]);
        }
    }
    if (weights.size() < 2 || !can_serve_itself(weights, zone)) {
        return std::nullopt;
    }
    const auto here = std::ranges::lower_bound(zones, zone) - zones.begin();
    InstanceSlots near;
    std::ranges::copy_if(ready, std::back_inserter(near), [&](std::uint32_t slot) {
        return std::cmp_equal(instances.traits(slot).zone, here);
    });
    return near;
}

InstanceChoice::InstanceChoice(std::shared_ptr<const InstanceSet> instances,
                               InstanceSlots slots,
                               const InstanceChoice& before)
    : instances_(std::move(instances)),
      slots_(std::move(slots)),
      weight_sums_(slots_.size()) {
    std::uint64_t sum = 0;
    for (std::size_t i = 0; i < slots_.size(); ++i) {
        sum += instances_->traits(slots_[i]).weight_milli;
        weight_sums_[i] = sum;
    }
    if (before.ring_.is_used()) {
        ring_.ring([&] {
            return slots_.size() == instances_->records().size()
                       ? instances_->ring()
                       : with_instances(before.ring(), before.instances_->records(), before.slots_,
                                        instances_->records(), slots_);
        });
    }
}

// Shares the pieces of the whole ring in which no instance is left out.
Ring InstanceChoice::from_whole_ring() const {
    const InstanceRecords& records = instances_->records();
    return with_instances(instances_->ring(), records, records.slots(), records, slots_);
}

bool InstanceChoice::is_same(const InstanceChoice& other) const {
    return this == &other ||
           std::ranges::equal(slots_, other.slots_, [&](std::uint32_t ours, std::uint32_t theirs) {
               return instances_->records().index_of(ours) ==
                      other.instances_->records().index_of(theirs);
           });
}

}  // namespace memberd
