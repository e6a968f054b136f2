// The watermark is a file that records how much data this machine's Redis has had, so that the
// driver can tell whether a restart of Redis has lost writes.
//
// Invariant: without --force, the driver promotes a restarted Redis only if that Redis has reloaded
// all that it had as the primary, or no peer can have more. Otherwise replicas would resync from
// it, and lose writes. A former replica can't know how long its primary has gone on without it.
//
// A health check raises the watermark when it first sees writes that Redis's latest snapshot lacks.
// That snapshot's offset is then below the watermark, and no later snapshot's is. So one update per
// snapshot suffices to detect a stale snapshot, with a lag of at most one check.
//
// An append-only file has no offset, so the watermark records its size. A smaller file lacks
// writes; a larger one may have later writes, or predate a rewrite. So the driver trusts the file
// only at the exact size recorded at a demotion. Otherwise it refuses the promotion in favour of a
// peer that has kept running and has reached the watermark.
//
// The file has one line for Redis, one for each peer, and last `history=ID origin=NUMBER`. Files up
// to 0.13.0 lack that line.
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "membership/addons/failover/drivers/redis/server_state.hpp"

namespace memberd::redis {

// Where a server's data comes from; see source.hpp. Each other number names data that began empty.
enum class Origin : std::uint16_t {
    Unknown = 0,
    Forced = 1
};

struct Watermark {
    static constexpr std::int64_t kConnected = std::numeric_limits<std::int64_t>::max();

    std::string run;          // the last run of Redis that was the primary, or in sync with it
    std::string snapshot;     // changes with each snapshot, and with the first write after it
    std::int64_t offset = 0;  // 0: Redis counted none, because it never had a replica
    std::int64_t aof_bytes = 0;
    bool has_keys = false;
    // The other servers, each with the highest offset that it can have.
    std::map<Address, std::int64_t> peers;
    std::string history;  // the replication id of that run; empty if it is unknown
    Origin origin = Origin::Unknown;

    friend bool operator==(const Watermark&, const Watermark&) = default;
};

// Nothing: there is no such file.
Result<std::optional<Watermark>> read_watermark(const std::string& file);

// Records a Redis that is the primary or in sync with it. `connected` are the servers that have the
// replication stream now; nothing: unknown. Skips the write if only the offset or size has changed.
Status raise_watermark(const std::string& file,
                       const std::optional<Watermark>& known,
                       const ServerState& state,
                       Origin origin,
                       const std::optional<std::vector<Address>>& connected);

// Records the append-only file of a former primary, which accepts no more writes.
Status seal_watermark(const std::string& file, Watermark mark, const ServerState& state);

using AskPeer = std::function<std::optional<ServerState>(const Address&)>;  // nothing: no answer

// Why promoting this Redis could destroy a peer's data. Empty if the promotion is safe.
std::string find_loss(const Watermark& mark, const ServerState& state, const AskPeer& ask);

}  // namespace memberd::redis
