// Which server a replica follows. A full sync replaces the replica's data, so a server that has
// keys first looks at what has the virtual IP.
//
// Invariant: the driver lets no server that has keys copy a primary of another history that is
// empty, or was empty at its promotion, unless `move --force` has chosen that primary. An empty
// machine becomes the primary if it is the first to start with a new lease store, and its clients
// may write a key before the other servers look. FLUSHALL keeps the history, so replicas follow it.
//
// A former primary follows only a server that has been promoted. A successor has the address before
// it has fetched the last writes, and a copy of its data would erase those.
#pragma once

#include "membership/addons/failover/drivers/redis/server_state.hpp"
#include "membership/addons/failover/drivers/redis/setting.hpp"

namespace memberd::redis {

// Tells the other servers whether this promotion is forced, or that of an empty server. Call it
// before the server becomes the primary.
Status label_promotion(Server& own, const Setting& setting);

// The address for REPLICAOF. With kNoPort, the server keeps its data.
Address choose_source(const Setting& setting, const ServerState& state);

// Chooses again for a replica without a link: a primary may have appeared, or been replaced by one
// that the replica must not copy. Does nothing for any other server.
Status review_source(Server& own, const Setting& setting);

}  // namespace memberd::redis
