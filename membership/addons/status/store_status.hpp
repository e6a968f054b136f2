// Whether the lease store works, as its machines and its users report it. Pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "membership/addons/status/fault.hpp"
#include "membership/addons/status/status.hpp"

namespace memberd {

// The lease store that the cluster runs itself. It has no members if there is none.
struct StoreStatus {
    enum class MemberHealth : std::uint8_t {
        Down,     // The member is absent, or etcd doesn't run there.
        Failing,  // etcd runs, and its health check fails.
        Well,
    };

    std::map<std::string, MemberHealth> machines;  // by member

    [[nodiscard]] std::size_t count(MemberHealth state) const;

    // An odd number of the store's members vote. With an even number, one is a learner.
    [[nodiscard]] std::size_t voters() const {
        return machines.empty() ? 0 : machines.size() - (machines.size() + 1) % 2;
    }

    [[nodiscard]] std::size_t quorum() const { return machines.empty() ? 0 : voters() / 2 + 1; }

    [[nodiscard]] bool may_work() const {
        return machines.size() - count(MemberHealth::Down) >= quorum();
    }
};

StoreStatus store_status(const SharedMembers& members,
                         const LostServices& lost,
                         const Declarations& declared);

// The worst first.
std::vector<Fault> find_store_faults(const StatusSources& sources);
// How badly the store fails, by those faults. A store that is only slow doesn't fail.
FaultLevel failure_level(const std::vector<Fault>& faults);

}  // namespace memberd
