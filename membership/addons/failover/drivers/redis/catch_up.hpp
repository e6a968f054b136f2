// Before a Redis is promoted, it fetches all writes that a reachable peer has and it lacks. A
// former primary that was fenced by its address has such writes: its replicas were cut off with its
// clients.
//
// Offsets compare only within one replication history. Across histories, the later term wins, as in
// Raft. So `promote` labels the new history with its fencing token, and replicas copy the label.
//
// A peer that refuses the driver, as at `maxclients`, blocks the promotion only if it may have been
// the latest primary: a replica has no write that its primary lacks. So each server notes which one
// is its primary. A promotion erases that note on the peers, which may never link to the new one.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "membership/addons/failover/drivers/redis/server_state.hpp"

namespace memberd::redis {

// The term of this Redis's present history. 0: unknown.
std::int64_t term_of(Server& server);
// Labels the present history, as `server.state` shows it. Does nothing for term 0. A failure only
// leaves the term unknown.
void label_term(Server& server, std::int64_t term);
// Labels the history again if this primary has renamed it, as Redis does for its first replica.
void keep_term(Server& primary);

// Notes the own address of the primary of this Redis's term. Empty: this Redis is that primary.
void note_primary(Server& server, const std::string& host);
// Erases that note on the peers, for a promotion without catch_up().
void announce_forced_promotion(const std::vector<Address>& peers, const Login& login);

using IsForeign = std::function<bool(Server&)>;  // A copy of that peer would erase other keys.

// Makes `own` a copy of the peer that has most, for its promotion. Fails if a former primary is up
// but refuses the driver, or if the copy takes too long. After a success, that peer replicates
// from `primary`; after a failure, it waits for a primary. It copies no foreign peer.
Status catch_up(Server& own,
                const std::vector<Address>& peers,
                const Address& primary,
                const Login& login,
                const IsForeign& is_foreign);

}  // namespace memberd::redis
