#include "membership/addons/failover/drivers/redis/source.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <string_view>

#include "membership/addons/failover/drivers/redis/peers.hpp"
#include "membership/addons/failover/drivers/redis/watermark.hpp"

namespace memberd::redis {
namespace {

// A number that Redis ignores outside cluster mode, and its values.
constexpr std::string_view kPromotionSetting = "cluster-announce-port";
constexpr std::string_view kPromotedWithKeys = "0";
constexpr std::string_view kPromotedByForce = "1";
constexpr std::string_view kPromotedEmpty = "2";

// Whether the primary continues a history that this server has followed. The watermark still knows
// that history after a restart from an append-only file, which has no replication id.
bool shares_history(const ServerState& own,
                    const std::optional<Watermark>& mark,
                    const ServerState& primary) {
    const std::array ids{own.history(), own.parent_history(), mark ? mark->history() : ""};
    return std::any_of(ids.begin(), ids.end(), [&primary](const std::string& id) {
        const bool is_known = id.find_first_not_of('0') != std::string::npos;
        return is_known && (id == primary.history() || id == primary.parent_history());
    });
}

}  // namespace

Status label_promotion(Server& own, const Setting& setting) {
    const std::string_view label = setting.is_forced    ? kPromotedByForce
                                   : own.state.has_keys ? kPromotedWithKeys
                                                        : kPromotedEmpty;
    return own.redis.run({"CONFIG", "SET", kPromotionSetting, label});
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
    const Result<Fields> labels =
        primary ? primary->redis.settings({"CONFIG", "GET", kPromotionSetting}) : primary.error();
    if (!labels || !primary->state.is_primary() || primary->state.run() == state.run()) {
        const bool has_chosen = state.source().host == setting.primary.host;
        return has_chosen ? state.source() : Address{kUndecided, kNoPort};
    }
    // A refusal stands when the primary gets keys, or hands its role to a server that has its keys.
    const Address refusal{setting.primary.host, kNoPort};
    const std::string label = labels->text(kPromotionSetting);
    const bool was_empty =
        !primary->state.has_keys || label == kPromotedEmpty || state.source() == refusal;
    const bool would_erase = state.has_keys && was_empty && label != kPromotedByForce &&
                             !shares_history(state, mark, primary->state);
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
