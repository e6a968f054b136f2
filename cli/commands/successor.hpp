// Finds the machine that runs a service after `maintenance on` has moved it away. That need not be
// the target of the move: if its start fails, another standby takes over.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "cli/terminal/member_list.hpp"
#include "detector/base/result.hpp"
#include "membership/addons/failover/lease_client/switchover.hpp"
#include "membership/addons/failover/store/store_client.hpp"

namespace memberd::ctl {

class Session;

class Successor {
  public:
    // `former` is the member in maintenance, by its name in the store. Sentences call its machine
    // `place`, such as "here". `session` must outlive this object.
    Successor(Session& session, std::string service, std::string former, std::string place);

    // Returns the member that runs the service. The name is empty if no start is needed: the
    // service is switched off, or is a job that has finished. The error says what is missing.
    // A new result must last for a second, because a program may crash at its start.
    Result<std::string> find(failover::StoreClient& store, failover::Holders& holders);

  private:
    struct Sighting {
        std::string member;
        std::uint64_t token = 0;  // of its lease

        bool operator==(const Sighting&) const = default;
    };

    Result<Sighting> look(failover::StoreClient& store, failover::Holders& holders);
    Result<bool> detect_finish(const MemberList& members, const failover::Entries& entries);

    Session& session_;
    std::string service_;
    std::string former_;
    std::string place_;
    std::optional<Sighting> confirmed_;
    // The history is large, so it is searched once for each release of the lease.
    std::uint64_t searched_revision_ = 0;
    std::string end_in_history_;
};

}  // namespace memberd::ctl
