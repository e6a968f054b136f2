// Tells one etcd from another, whatever their addresses are: see leases/rules/store_claims.hpp.
//
// etcd derives its cluster id from its peer URLs, so all servers with the default settings have the
// same. Therefore the first holder or candidate also writes a random number into the key PREFIX/id.
// The cluster id still counts, because a restored store has the old one's keys.
#pragma once

#include <string>

#include "membership/addons/failover/store/etcd_age.hpp"
#include "membership/addons/failover/store/store_address.hpp"

namespace memberd::failover {

// Leaves out what the store doesn't tell, such as the number if it refuses that key.
std::string find_etcd_identity(const AskEtcd& ask,
                               const StoreAddress& address,
                               const std::string& cluster_id);

}  // namespace memberd::failover
