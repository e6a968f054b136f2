// Keeps versions before 0.3 from running a job at the same time as this version.
//
// For them, `invoices:17` and `invoices:42` are both the lock `invoices`; now each has its own
// keys. So each candidate or holder of such a lock puts a marker among the keys of `invoices`:
//
//     count      "1+"      not a number for older versions, so they acquire no lease
//     slot/+RUN  "held"    one per process; for them, a lease whose witnesses never grant
//     (empty)    "..."     the version barrier
//
// A marker needs no renewal. The marker of a killed process stays, and blocks older versions until
// they are upgraded.
#pragma once

#include <optional>
#include <string>

#include "membership/addons/leases/rules/store.hpp"

namespace memberd::failover {

struct LegacyMarker {
    std::string member;
    std::string run;            // as in LeaseMachineOptions
    bool needs_barrier = true;  // StoreProperties::has_legacy_clients
};

// `entries` are those under the lock's name for older versions; see older_lock_in_store().

// The transaction that adds the marker. Nothing while an older version holds the lock.
std::optional<Transaction> add_marker(const LegacyMarker& marker, const Entries& entries);

[[nodiscard]] bool has_marker(const LegacyMarker& marker, const Entries& entries);

// The transaction that removes the marker. Nothing if there is none.
std::optional<Transaction> remove_marker(const LegacyMarker& marker, const Entries& entries);

}  // namespace memberd::failover
