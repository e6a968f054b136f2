// Whether the lease store works, as its machines and its users report it. Pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "membership/agent/status/fault.hpp"
#include "membership/agent/status/status.hpp"

namespace memberd {

// The cluster's own store. Without places if it has none.
struct StoreStatus {
    enum class Place : std::uint8_t {
        Down,     // The member is absent, or etcd doesn't run there.
        Failing,  // etcd runs, and its health check fails.
        Well,
    };

    std::map<std::string, Place> places;  // by member

    [[nodiscard]] std::size_t count(Place state) const;

    // An odd number of machines vote. One more only has a copy.
    [[nodiscard]] std::size_t voters() const {
        return places.empty() ? 0 : places.size() - (places.size() + 1) % 2;
    }

    [[nodiscard]] std::size_t quorum() const { return places.empty() ? 0 : voters() / 2 + 1; }

    // Enough of its machines run.
    [[nodiscard]] bool may_work() const { return places.size() - count(Place::Down) >= quorum(); }
};

StoreStatus store_status(const Members& members,
                         const LostServices& lost,
                         const Declarations& declared);

std::optional<Fault> find_store_fault(const StatusSources& sources);

}  // namespace memberd
