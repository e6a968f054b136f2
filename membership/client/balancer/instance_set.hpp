// The instances of one service at one moment, and their ring. It is immutable, so any number of
// threads may read it. The next version shares the records of the instances that have not changed.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "membership/base/lazy.hpp"
#include "membership/base/named_records.hpp"
#include "membership/client/balancer/lazy_ring.hpp"
#include "membership/instance.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {

struct InstanceRecord : InstanceInfo {
    RingMember on_ring;

    // Compares the ring member too: an instance's ring weight can change while its request weight
    // stays.
    [[nodiscard]] bool is_same_record(const InstanceRecord& other) const {
        return is_same(other) && on_ring == other.on_ring;
    }
};

using InstanceRecords = NamedRecords<InstanceRecord>;

// Pickers choose among the instances of the best tier that has any.
enum class PickTier : std::uint8_t {
    Ready,
    OnSuspect,  // ready, but its member may have failed
    Starting,   // doesn't listen yet
    None,
};

// What the pickers need to know of an instance. An array of these is small, so a pass over 10,000
// instances takes microseconds, where a pass over the records would miss the cache at each.
struct PickTraits {
    InstanceLoad* load = nullptr;  // belongs to the record
    std::uint32_t weight_milli = 0;
    std::uint32_t zone = 0;  // index in InstanceSet::zones()
    PickTier tier = PickTier::None;
    bool has_broken_link = false;
    bool rests = false;
};

class InstanceSet {
  public:
    InstanceSet() = default;
    // `before`, changed as by NamedRecords::change().
    InstanceSet(const InstanceSet& before,
                std::vector<InstanceRecords::Record> put,
                std::span<const std::string> remove);

    [[nodiscard]] const InstanceRecords& records() const { return records_; }

    [[nodiscard]] const PickTraits& traits(std::uint32_t slot) const { return traits_[slot]; }

    // Sorted. May include zones that have lost their instances.
    [[nodiscard]] const std::vector<std::string>& zones() const { return zones_; }

    // True if the agent has ejected an instance as an outlier.
    [[nodiscard]] bool has_outliers() const { return outlier_count_ > 0; }

    // Its members have the same indices as the records.
    [[nodiscard]] const Ring& ring() const {
        return ring_.ring([this] { return built_ring(); });
    }

    // The records as one array. The first call is O(n).
    [[nodiscard]] const std::vector<std::shared_ptr<const InstanceInfo>>& entries() const;

  private:
    [[nodiscard]] Ring built_ring() const;
    [[nodiscard]] PickTraits traits_of(const InstanceRecord& record) const;
    void update_traits(const std::vector<InstanceRecords::Change>& changes);

    InstanceRecords records_;
    std::vector<PickTraits> traits_;  // by slot
    std::vector<std::string> zones_;
    std::size_t outlier_count_ = 0;
    LazyRing ring_;
    Lazy<std::vector<std::shared_ptr<const InstanceInfo>>> entries_;
};

// `ring`, which has the instances `had` of `before`, changed to have the instances `have` of
// `after`. `after` is `before` or derives from it. Both lists are slots.
Ring with_instances(const Ring& ring,
                    const InstanceRecords& before,
                    std::span<const std::uint32_t> had,
                    const InstanceRecords& after,
                    std::span<const std::uint32_t> have);

}  // namespace memberd
