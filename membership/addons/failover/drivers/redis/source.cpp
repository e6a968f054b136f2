#include "membership/addons/failover/drivers/redis/source.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>

#include <xxhash.h>

#include "membership/addons/failover/drivers/redis/peers.hpp"

namespace memberd::redis {
namespace {

// A number that Redis ignores outside cluster mode.
constexpr std::string_view kOriginSetting = "cluster-announce-port";

Origin recorded_origin(const std::optional<Watermark>& mark) {
    return mark ? mark->origin : Origin::Unknown;
}

Result<Origin> published_origin(Connection& redis) {
    const Result<Fields> settings = redis.settings({"CONFIG", "GET", kOriginSetting});
    if (!settings) {
        return settings.error();
    }
    return static_cast<Origin>(settings->number(kOriginSetting));
}

// A replication id is random.
Origin new_origin(const ServerState& state) {
    constexpr std::uint64_t kFirst = static_cast<std::uint64_t>(Origin::Forced) + 1;
    constexpr std::uint64_t kCount = std::numeric_limits<std::uint16_t>::max() + 1 - kFirst;
    const std::string id = state.history();
    return static_cast<Origin>(kFirst + XXH64(id.data(), id.size(), 0) % kCount);
}

bool began_empty(Origin origin) {
    return origin != Origin::Unknown && origin != Origin::Forced;
}

// Whether the primary continues a history that this server has followed. The watermark still knows
// that history after a restart from an append-only file, which has no replication id.
bool shares_history(const ServerState& own,
                    const std::optional<Watermark>& mark,
                    const ServerState& primary) {
    const std::array ids{own.history(), own.parent_history(), mark ? mark->history : ""};
    return std::ranges::any_of(ids, [&primary](const std::string& id) {
        const bool is_known = id.find_first_not_of('0') != std::string::npos;
        return is_known && (id == primary.history() || id == primary.parent_history());
    });
}

// Whether `own` has keys that may never have been part of the data of `peer`.
bool has_unrelated_keys(const ServerState& own,
                        const std::optional<Watermark>& mark,
                        const ServerState& peer,
                        Origin origin_of_peer) {
    const bool shares_origin =
        began_empty(origin_of_peer) && origin_of_peer == recorded_origin(mark);
    return own.has_keys && !shares_origin && !shares_history(own, mark, peer);
}

}  // namespace

Origin origin_at_promotion(const std::optional<Watermark>& mark,
                           const ServerState& state,
                           const Setting& setting) {
    if (setting.is_forced) {
        return Origin::Forced;
    }
    if (!state.has_keys) {
        return new_origin(state);
    }
    // --force chooses one primary, and not whatever its successors have.
    return recorded_origin(mark) == Origin::Forced ? Origin::Unknown : recorded_origin(mark);
}

Origin origin_of_primary(const std::optional<Watermark>& mark, const ServerState& state) {
    const Origin known = recorded_origin(mark);
    return known == Origin::Unknown && !state.has_keys ? new_origin(state) : known;
}

Result<Origin> origin_of_replica(const std::optional<Watermark>& mark,
                                 const ServerState& state,
                                 Server& primary) {
    if (!primary.state.is_primary() || primary.state.history() != state.history()) {
        return recorded_origin(mark);
    }
    return published_origin(primary.redis);
}

Status publish_origin(Connection& redis, Origin origin) {
    return redis.run({"CONFIG", "SET", kOriginSetting, std::to_string(static_cast<int>(origin))});
}

bool is_of_other_origin(const ServerState& own,
                        const std::optional<Watermark>& mark,
                        Server& peer) {
    const Result<Origin> origin = published_origin(peer.redis);
    return origin && began_empty(*origin) && has_unrelated_keys(own, mark, peer.state, *origin);
}

Address choose_source(const Setting& setting, const ServerState& state) {
    const auto read = read_watermark(setting.state_file);
    const std::optional<Watermark> mark = read ? *read : std::nullopt;
    if (state.is_primary() && mark && mark->run == state.run()) {
        return {kUndecided, kNoPort};  // The successor waits for this demotion, so don't ask.
    }
    if ((state.source() == setting.primary && state.has_link()) ||
        (!state.has_keys && !state.is_undecided())) {
        return setting.primary;
    }
    Result<Server> primary = reach(setting.primary, setting.login, kPeerTimeout);
    const Result<Origin> origin = primary ? published_origin(primary->redis) : primary.error();
    if (!origin || !primary->state.is_primary() || primary->state.run() == state.run()) {
        const bool has_chosen = state.source().host == setting.primary.host;
        return has_chosen ? state.source() : Address{kUndecided, kNoPort};
    }
    // A refusal stands when an empty primary gets keys before its driver has given it an origin.
    const Address refusal{setting.primary.host, kNoPort};
    const bool was_empty =
        !primary->state.has_keys || began_empty(*origin) || state.source() == refusal;
    const bool would_erase = was_empty && *origin != Origin::Forced &&
                             has_unrelated_keys(state, mark, primary->state, *origin);
    return would_erase ? refusal : setting.primary;
}

Status review_source(Server& own, const Setting& setting) {
    const ServerState& state = own.state;
    if (state.has_link() || state.is_loading() ||
        !(state.is_undecided() || state.source().host == setting.primary.host)) {
        return {};
    }
    const Address chosen = choose_source(setting, state);
    if (chosen == state.source()) {
        return {};
    }
    // REPLICAOF would undo a promotion that came while the driver asked the primary.
    const Result<Fields> info = own.redis.info();
    if (!info) {
        return info.error();
    }
    return ServerState(*info).source() == state.source() ? replicate(own.redis, chosen) : Status();
}

}  // namespace memberd::redis
