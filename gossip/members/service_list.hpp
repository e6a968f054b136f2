// The service instances of one member, as another member knows them, each with the number of its
// latest change.
//
// The offering member numbers its changes, which may arrive in any order, repeatedly, or not at
// all. A list's version is the number up to which it has all changes, so members compare only
// versions. Every function takes O(instances).
#pragma once

#include <cstdint>
#include <vector>

#include "gossip/members/service_instance.hpp"

namespace memberd {

inline bool is_gone(const ServiceInstance& instance) {
    return instance.state == ServiceState::Ended && instance.hold_ms == 0;
}

struct NumberedInstance {
    std::uint64_t number = 0;  // the sequence number of the instance's latest change
    ServiceInstance instance;
    // The encoded fields that have no room in the instance (wire/service.hpp). May be empty.
    std::vector<std::uint8_t> details{};
    // The hash of the details, if a service-news has omitted them for their size; else 0.
    std::uint32_t missing_details = 0;
    // The member's service instances that have no entry of their own, because a list has at most 64
    // entries. They travel in this entry's details (see changed_entries()).
    std::vector<ServiceInstance> more{};

    bool operator==(const NumberedInstance&) const = default;

    // True for a tombstone: the instance has ended, and retains no shard keys.
    [[nodiscard]] bool is_gone() const { return memberd::is_gone(instance) && more.empty(); }
};

// A member numbers its service changes above this value, so that the changes of a later generation
// always win over those of an earlier one (PROTOCOL.md, "Telling about services").
constexpr std::uint64_t first_service_version(std::uint64_t generation) {
    return generation << 15U;
}

// Invariant: the list includes every change up to `version_`, and all numbers in `ahead_` are
// higher. So `version_` never passes a change that is still missing.
class ServiceList {
  public:
    // All changes up to this number are included.
    [[nodiscard]] std::uint64_t version() const { return version_; }

    // Sorted by service and number. An ended instance keeps a tombstone while earlier changes are
    // missing, so that a late change can't revive the instance.
    [[nodiscard]] const std::vector<NumberedInstance>& entries() const { return entries_; }

    // Sorted by service and number, without tombstones.
    [[nodiscard]] std::vector<ServiceInstance> instances() const;

    // The instances that differ from `before`. A removed instance is Ended, with `hold_ms` 0.
    [[nodiscard]] std::vector<ServiceInstance> changes_since(const ServiceList& before) const;

    // Records that the member has restarted, and now numbers its changes above `first`. Its earlier
    // service instances stay listed until drop_old(), so that clients don't notice the restart.
    void begin_run(std::uint64_t first);

    // True if the list has a change from the member's run that numbers its changes above `first`.
    [[nodiscard]] bool has_news_of_run(std::uint64_t first) const;

    // True if the list has instances that drop_old() would drop.
    [[nodiscard]] bool has_old(std::uint64_t first) const;

    // Drops the instances that the restarted member hasn't announced again. True if there were any.
    bool drop_old(std::uint64_t first);

    // Applies one change. Returns true if the list differs now.
    bool apply(const NumberedInstance& change);

    // Applies the whole list as it was after the change `version`. Known changes that are newer
    // than `version` stay, so an old list can't undo them. Returns true if the list differs now.
    bool apply(std::uint64_t version, std::vector<NumberedInstance> whole);

  private:
    // At most this many changes are remembered while an earlier one is missing.
    static constexpr std::size_t kAheadMax = 64;

    bool put(const NumberedInstance& change);
    void advance();

    std::uint64_t version_ = 0;
    std::vector<NumberedInstance> entries_;
    std::vector<std::uint64_t> ahead_;  // numbers of the changes after version_ that have arrived
};

}  // namespace memberd
