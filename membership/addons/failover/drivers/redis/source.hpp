// Which server a replica follows. A full sync replaces the replica's data, so a server that has
// keys first looks at what has the virtual IP.
//
// Invariant: the driver lets no server that has keys copy a primary of another history that is
// empty, or whose data began empty without that server, unless `move --force` has chosen that
// primary. An empty machine becomes the primary if it is the first to start with a new lease store,
// and its clients may write a key before the other servers look. FLUSHALL keeps the history, so
// replicas follow it.
//
// Redis forgets a history after two promotions, so the driver names data that begins empty with a
// random Origin. The origin travels with the data: each replica in sync takes it from its primary,
// each watermark keeps it across restarts, and a promotion with keys leaves it as it is. So a
// server that has never had this data refuses it however late it looks, and one that has had it
// follows however long it was down. Two origins are equal by chance once in 65,534 times.
//
// A former primary follows only a server that has been promoted. A successor has the address before
// it has fetched the last writes, and a copy of its data would erase those.
#pragma once

#include <optional>

#include "membership/addons/failover/drivers/redis/server_state.hpp"
#include "membership/addons/failover/drivers/redis/setting.hpp"
#include "membership/addons/failover/drivers/redis/watermark.hpp"

namespace memberd::redis {

// The origin of a server that is about to be promoted. An empty one begins a new origin, because it
// may have lost the data that its watermark describes.
Origin origin_at_promotion(const std::optional<Watermark>& mark,
                           const ServerState& state,
                           const Setting& setting);
// The origin of a running primary. Data of unknown origin gets one when the primary is empty.
Origin origin_of_primary(const std::optional<Watermark>& mark, const ServerState& state);
// The origin of a replica that has a link: that of `primary`, if the replica has its data.
Result<Origin> origin_of_replica(const std::optional<Watermark>& mark,
                                 const ServerState& state,
                                 Server& primary);
// Shows the origin to the other servers. A successor calls this before it becomes the primary.
Status publish_origin(Connection& redis, Origin origin);

// Whether `own` has keys, and the data of `peer` began empty without them.
bool is_of_other_origin(const ServerState& own, const std::optional<Watermark>& mark, Server& peer);

// The address for REPLICAOF. With kNoPort, the server keeps its data.
Address choose_source(const Setting& setting, const ServerState& state);

// Chooses again for a replica without a link: a primary may have appeared, or been replaced by one
// that the replica must not copy. Does nothing for any other server.
Status review_source(Server& own, const Setting& setting);

}  // namespace memberd::redis
