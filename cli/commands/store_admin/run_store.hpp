// Finds the lease store, for all commands that need one.
#pragma once

#include <memory>
#include <string>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "membership/addons/failover/store/store_address.hpp"
#include "membership/addons/failover/store/store_client.hpp"

namespace memberd::ctl {

class Session;

struct StoreChoice {
    Result<failover::StoreAddress> address;
    std::string member;       // the name of this machine's agent; empty: no agent answers
    bool may_come = false;    // There is no address yet, but it is worth waiting for one.
    bool is_setting = false;  // The address is the agent's setting, which a reload may change.
    bool is_named = false;    // A flag, setting or variable names it, so there is no other.
    Duration clock_behind = Duration::zero();  // this machine's, against those of the other members
    // The cluster that must own the names in the store. Empty: no agent answers, or the address
    // names a prefix, which clusters may share.
    std::string cluster = {};
    // See StoreUse::address. The cluster's own store has that of the empty text.
    std::string address_digest = {};

    // Fails if these are the records of another cluster's lock or service.
    [[nodiscard]] Status check_owner(const failover::Entries& entries) const;
};

// From --store, else the agent's setting `store`, else the environment variable MEMBERD_STORE, else
// the cluster's own store. If the agent is silent and no flag or variable names a store, the error
// says that: the cluster may well have one.
StoreChoice find_store(Session& session);

// Lets a long-running command adopt new endpoints from the agent's setting `store`, but only those
// of the same etcd cluster. With two lease stores, two machines could hold the same lease.
void follow_setting(Session& session, StoreChoice& choice);

// If the lease store has no watch (S3), the returned client notifies the agents of the holder and
// the candidates of each write. `session` must outlive the client.
std::unique_ptr<failover::StoreClient> open_store(Session& session,
                                                  const failover::StoreAddress& address,
                                                  const std::string& service);

}  // namespace memberd::ctl
