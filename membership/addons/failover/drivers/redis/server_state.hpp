// What a Redis says about itself, and the rules and commands that need nothing else.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "membership/addons/failover/drivers/redis/connection.hpp"

namespace memberd::redis {

// A Redis that replicates from this port reaches no primary: it keeps its data, and refuses writes.
inline constexpr std::uint16_t kNoPort = 0;
// A placeholder host for REPLICAOF, which keeps Redis a replica until the driver finds a primary.
inline constexpr const char* kUndecided = "0.0.0.0";

// The driver makes the primary ping its replicas every second.
inline constexpr std::int64_t kSilenceMaxS = 3;

struct ServerState {
    explicit ServerState(Fields fields);

    [[nodiscard]] bool is_primary() const { return info.text("role") == "master"; }

    [[nodiscard]] bool is_undecided() const { return info.text("master_host") == kUndecided; }

    // The address of a replica's REPLICAOF. The host is empty for a primary.
    [[nodiscard]] Address source() const {
        return {info.text("master_host"), static_cast<std::uint16_t>(info.number("master_port"))};
    }

    [[nodiscard]] bool has_link() const { return info.text("master_link_status") == "up"; }

    [[nodiscard]] bool is_loading() const {
        return info.number("loading") != 0 || info.number("async_loading") != 0;
    }

    [[nodiscard]] std::string run() const { return info.text("run_id"); }

    // The replication id. Offsets compare only within one history.
    [[nodiscard]] std::string history() const { return info.text("master_replid"); }

    // The history from which a promotion or a restart has branched off. All zeros if there is none.
    [[nodiscard]] std::string parent_history() const { return info.text("master_replid2"); }

    // How many bytes of the replication stream this Redis has sent or applied.
    [[nodiscard]] std::int64_t offset() const { return info.number("master_repl_offset"); }

    // Whether this Redis keeps an append-only file (AOF), and so loads no snapshot at its start.
    [[nodiscard]] bool has_aof() const { return info.number("aof_enabled") != 0; }

    // Redis counts the empty base of a new file only after a restart. That has 88 bytes, plus a
    // few for a long version number, which is less than the shortest write.
    [[nodiscard]] std::int64_t aof_bytes() const {
        const std::int64_t base = has_aof() && info.number("aof_base_size") == 0 ? 88 : 0;
        return base + info.number("aof_current_size") + info.number("aof_buffer_length");
    }

    // Whether this Redis has exchanged data with a primary or a replica since its start.
    [[nodiscard]] bool has_replicated() const;
    // The offset by which servers compare their data. A Redis that starts as a primary adds the
    // deletions of expired keys to offset(), so an older snapshot could seem to be ahead.
    [[nodiscard]] std::int64_t data_offset() const;

    Fields info;
    bool has_keys = false;
    std::vector<Address> replicas;
};

struct Server {
    Connection redis;
    ServerState state;
};

Result<Server> reach(const Address& address, const Login& login, Duration timeout);

// Reads `server.state` again.
Status refresh(Server& server);
Status replicate(Connection& redis, const Address& source);

// Pauses writes until resume_writes(). A timeout resumes them if the driver is killed; it outlasts
// each hook, and so the loss of the virtual IP.
Status pause_writes(Connection& redis);
Status resume_writes(Connection& redis);

// Why this replica doesn't receive the writes of `primary`, as far as it can tell by itself. Empty
// if it does, however late.
std::string find_lag(const ServerState& state, const Address& primary);

// A line of redis.conf that defeats failover, and that the driver must not change because it
// decides who may connect or what is on the disk. Empty: there is none.
Result<std::string> find_wrong_setting(Connection& redis,
                                       const Login& login,
                                       const Address& primary);

}  // namespace memberd::redis
