#include "membership/addons/failover/drivers/redis/verbs.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <tuple>
#include <unistd.h>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "membership/addons/failover/drivers/redis/catch_up.hpp"
#include "membership/addons/failover/drivers/redis/peers.hpp"
#include "membership/addons/failover/drivers/redis/server_state.hpp"
#include "membership/addons/failover/drivers/redis/source.hpp"
#include "membership/addons/failover/drivers/redis/watermark.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::redis {
namespace {

using namespace std::chrono_literals;

constexpr Duration kCheckTimeout = 1500ms;
constexpr Duration kHookTimeout = 4s;      // for each command of a hook
constexpr Duration kListensWithin = 3s;    // after the start of the command
constexpr Duration kLoadsWithin = 20s;     // The supervisor kills a hook after 30 s.
constexpr Duration kCatchesUpWithin = 8s;  // while clients still write
constexpr Duration kConfirmsWithin = 4s;   // while writes are paused
// A replica that is further behind is unfit. Raising it loses more writes at a takeover, and must
// leave the check time to end within 2 s. Lowering it lets a burst of writes make a replica unfit.
constexpr Duration kLagMax = 1s;

Status refusal(std::string text) {
    return text.empty() ? Status() : Error{ErrorCode::Conflict, std::move(text)};
}

Result<Server> reach_own(const Setting& setting, Duration timeout) {
    Result<Server> own =
        reach({is_ipv6(setting.primary) ? "::1" : "127.0.0.1", setting.primary.port}, setting.login,
              timeout);
    if (!own && own.error().code == ErrorCode::Unavailable) {
        return Error{ErrorCode::Unavailable,
                     own.error().text + ". If it runs, it needs `bind * -::*`"};
    }
    return own;
}

// A Redis that has just been started changes its role only after it has loaded its data.
Result<Server> await_own(const Setting& setting) {
    const Instant begin = os_now();
    for (bool has_answered = false;; has_answered = true) {
        Result<Server> own = reach_own(setting, kHookTimeout);
        while (!own && own.error().code == ErrorCode::Unavailable && !has_answered &&
               !setting.has_ended && os_now() < begin + kListensWithin) {
            ::usleep(20'000);
            own = reach_own(setting, kHookTimeout);
        }
        if (!own || !own->state.is_loading() || setting.has_ended) {
            return own;
        }
        if (os_now() >= begin + kLoadsWithin) {
            return Error{ErrorCode::Conflict, "Redis is still loading its data"};
        }
        ::usleep(100'000);
    }
}

Status check_settings(Connection& redis, const Setting& setting) {
    const Result<std::string> wrong = find_wrong_setting(redis, setting.login, setting.primary);
    return wrong ? refusal(*wrong) : wrong.error();
}

// Configures Redis for either role. The replication backlog never expires, because a primary
// without one stops counting its offset.
Status configure(Connection& redis, const Setting& setting) {
    Status general = redis.run({"CONFIG", "SET", "repl-ping-replica-period", "1",
                                "repl-backlog-ttl", "0", "replica-read-only", "yes"});
    if (!general || setting.login.password.empty()) {
        return general;
    }
    return redis.run(
        {"CONFIG", "SET", "masteruser", setting.login.user, "masterauth", setting.login.password});
}

std::string advice_on_password(Connection& redis, const Setting& setting) {
    const Result<Fields> used = redis.settings({"CONFIG", "GET", "masterauth"});
    const bool is_old = used && !used->text("masterauth").empty() &&
                        used->text("masterauth") != setting.login.password;
    return is_old ? ", and replicates with an old password" : "";
}

std::string find_loss_by_promotion(const Setting& setting,
                                   const std::optional<Watermark>& mark,
                                   const ServerState& state) {
    const auto ask = [&setting](const Address& address) -> std::optional<ServerState> {
        Result<Server> peer = reach(address, setting.login, kPeerTimeout);
        return peer ? std::optional(std::move(peer->state)) : std::nullopt;
    };
    if (mark) {
        return find_loss(*mark, state, ask);
    }
    // Don't let an empty Redis without a state file take over: the machine may have been
    // reinstalled, and peers that it no longer knows may still have the data.
    return setting.is_takeover && !state.has_keys
               ? "Redis came back empty, and without " + setting.state_file
               : "";
}

// Whether a replica waits on a connection that the primary doesn't know, as one to the former
// holder. Redis would wait for `repl-timeout`. The primary lists each replica that it syncs.
bool is_link_stuck(Server& own, const Setting& setting) {
    const ServerState& state = own.state;
    const bool is_copying = state.info.number("master_sync_in_progress") != 0 &&
                            state.info.number("master_sync_last_io_seconds_ago") <= kSilenceMaxS;
    if (state.info.text("master_host") != setting.primary.host || is_copying ||
        find_lag(state, setting.primary).empty()) {
        return false;
    }
    const Result<Server> primary = reach(setting.primary, setting.login, kPeerTimeout);
    const Address listed = listed_address(own.redis, setting.primary);
    return primary && primary->state.is_primary() &&
           !std::ranges::contains(primary->state.replicas, listed);
}

// Records the final size of a demoted primary's append-only file. An error doesn't fail the
// demotion: without the record, a later promotion is only more cautious.
void seal_after_demotion(Server& own, const Setting& setting) {
    const auto mark = read_watermark(setting.state_file);
    if (mark && *mark && (*mark)->run == own.state.run()) {
        if (Result<Fields> info = own.redis.info()) {
            std::ignore = seal_watermark(setting.state_file, **mark, ServerState(*std::move(info)));
        }
    }
}

// Waits until the replica has applied all that the primary had at its INFO `wanted`. Returns how
// many bytes it still lacks at `end`, or nothing if it has no link to that primary. It asks the
// replica itself: WAIT counts any replica, and since Redis 7.2 only the writes of its own
// connection.
Result<std::optional<std::int64_t>> await_replica(Connection& replica,
                                                  const Fields& wanted,
                                                  Instant end) {
    for (;; ::usleep(5'000)) {
        const Result<Fields> got = replica.info();
        if (!got) {
            return got.error();
        }
        const std::int64_t missing = std::max<std::int64_t>(
            0, wanted.number("master_repl_offset") - got->number("slave_repl_offset"));
        const bool is_linked = got->text("master_link_status") == "up" &&
                               got->text("master_replid") == wanted.text("master_replid");
        if ((is_linked && missing == 0) || os_now() >= end) {
            return is_linked ? std::optional(missing) : std::nullopt;
        }
    }
}

Status await_successor(Connection& own,
                       Connection& successor,
                       const Setting& setting,
                       Duration limit) {
    const Result<Fields> wanted = own.info();
    if (!wanted) {
        return wanted.error();
    }
    const auto missing = await_replica(successor, *wanted, os_now() + limit);
    if (!missing) {
        return Error{missing.error().code, setting.successor + ": " + missing.error().text};
    }
    if (!*missing) {
        return refusal(setting.successor + " has no link to the primary");
    }
    return **missing == 0 ? Status()
                          : refusal(fmt::format("{} still lacks {} bytes of writes after {:g} s",
                                                setting.successor, **missing, seconds(limit)));
}

// For a replica that has a link: raises its watermark, and fails unless it gets all that the
// primary has now within kLagMax. The lag is a time, because a number of bytes may be a moment's
// burst or an hour's writes. A replica that can't ask the primary fails too, as a congested link
// causes that.
Status compare_with_primary(Server& own,
                            const std::optional<Watermark>& mark,
                            const Setting& setting) {
    Result<Server> primary = reach(setting.primary, setting.login, kPeerTimeout);
    const Instant end = os_now() + kLagMax;
    const Result<Origin> told =
        primary ? origin_of_replica(mark, own.state, *primary) : primary.error();
    const Origin origin = told ? *told : mark.value_or(Watermark()).origin;
    Status raised =
        raise_watermark(setting.state_file, mark, own.state, origin,
                        primary ? ask_for_peers(own, *primary, mark, setting) : std::nullopt);
    raised = raised ? publish_origin(own.redis, origin) : raised;
    if (!raised) {
        return raised;
    }
    if (!told) {
        return refusal("the primary can't be asked how far Redis is behind: " + told.error().text);
    }
    const auto missing = await_replica(own.redis, primary->state.info, end);
    if (!missing) {
        return missing.error();
    }
    return *missing == 0
               ? Status()
               : refusal(fmt::format("Redis is more than {:g} s of writes behind the primary",
                                     seconds(kLagMax)));
}

}  // namespace

Status check(const Setting& setting) {
    Result<Server> own = reach_own(setting, kCheckTimeout);
    const auto mark = own ? read_watermark(setting.state_file) : own.error();
    if (!mark) {
        return mark.error();
    }
    const ServerState& state = own->state;
    if (!state.is_primary() || (*mark && (*mark)->run != state.run())) {
        return refusal(state.is_primary() ? "Redis has restarted" : "Redis is a replica");
    }
    keep_term(*own);
    const std::vector<Address> peers = without_strangers(state.replicas, *mark, setting.login);
    const Origin origin = origin_of_primary(*mark, state);
    // The check sets the address and the ping period too: hooks may have promoted this primary.
    // SET XX on a missing key changes nothing, but fails whenever a client's write would.
    for (const Status& step :
         {check_settings(own->redis, setting),
          own->redis.run({"SET", "memberd:probe:" + state.run(), "", "XX"}),
          raise_watermark(setting.state_file, *mark, state, origin, peers),
          publish_origin(own->redis, origin),
          peers.empty() ? Status() : publish_address(own->redis, peers.front()),
          peers.empty() ? Status()
                        : own->redis.run({"CONFIG", "SET", "repl-ping-replica-period", "1"})}) {
        if (!step) {
            return step;
        }
    }
    return {};
}

Status standby_check(const Setting& setting) {
    Result<Server> own = reach_own(setting, kCheckTimeout);
    const auto mark = own ? read_watermark(setting.state_file) : own.error();
    if (!mark) {
        return mark.error();
    }
    if (Status reviewed = review_source(*own, setting); !reviewed) {
        return reviewed;
    }
    const std::string lag = find_lag(own->state, setting.primary);
    const Status noted = lag.empty() ? compare_with_primary(*own, *mark, setting)
                                     : refusal(lag + advice_on_password(own->redis, setting));
    const Status configured = check_settings(own->redis, setting);
    // PING fails if a disk error would make this Redis refuse writes as a primary.
    return !configured ? configured : noted ? own->redis.run({"PING"}) : noted;
}

Status prefer(const Setting& setting) {
    const Result<Server> own = reach_own(setting, kCheckTimeout);
    if (!own) {
        return own.error();
    }
    // The highest offset ranks first. A loading Redis prints 0 instead of failing, or the
    // supervisor would keep the rank from before Redis restarted.
    fmt::print("{}\n", own->state.is_loading() ? 0 : -own->state.data_offset());
    return {};
}

Status promote(const Setting& setting) {
    Result<Server> own = await_own(setting);
    if (!own) {
        return own.error();
    }
    const auto read = read_watermark(setting.state_file);
    if (!read && !setting.is_forced) {
        return read.error();
    }
    const std::optional<Watermark> mark = read ? *read : std::nullopt;
    Status result = configure(own->redis, setting);
    if (result && !setting.is_forced) {
        result = refusal(find_loss_by_promotion(setting, mark, own->state));
        const auto is_foreign = [&](Server& peer) {
            return is_of_other_origin(own->state, mark, peer);
        };
        result = result && mark
                     ? catch_up(*own, peers_in(*mark), setting.primary, setting.login, is_foreign)
                     : result;
        if (!result) {
            return refusal(result.error().text +
                           ". `memberctl move --force` chooses the data to keep");
        }
    } else if (result && mark) {
        announce_forced_promotion(peers_in(*mark), setting.login);
    }
    const Origin origin = origin_at_promotion(mark, own->state, setting);
    // The watermark comes first, so that a full disk fails the promotion before it has an effect.
    result = result ? raise_watermark(setting.state_file, mark, own->state, origin, std::nullopt)
                    : result;
    result = result ? publish_origin(own->redis, origin) : result;
    result = result ? own->redis.run({"REPLICAOF", "NO", "ONE"}) : result;
    result = result ? resume_writes(own->redis) : result;  // A peer's catch_up() may have died.
    if (result && refresh(*own)) {
        label_term(*own, setting.token);
        note_primary(*own, "");
    }
    return result;
}

Status demote(const Setting& setting) {
    Result<Server> own = await_own(setting);
    if (!own) {
        return setting.has_ended && own.error().code == ErrorCode::Unavailable ? Status()
                                                                               : own.error();
    }
    if (own->state.is_loading()) {
        return {};  // This is the next run already, which gets a demotion of its own.
    }
    Connection& redis = own->redis;
    // A server that the driver can't promote again stays as it is, unless the driver has used it.
    const auto mark = read_watermark(setting.state_file);
    if (const auto known = redis.settings({"CONFIG", "GET", "save"});
        !known && !(mark && *mark && (*mark)->run == own->state.run())) {
        return refusal("the driver needs the command CONFIG: " + known.error().text);
    }
    const Status configured = configure(redis, setting);
    const Address source = choose_source(setting, own->state);
    if (source == setting.primary && is_link_stuck(*own, setting)) {
        std::ignore = replicate(redis, {kUndecided, kNoPort});
    }
    const Status demoted = replicate(redis, source);
    // The paused writes now get READONLY, so their clients know that they have failed.
    for (const Status& step :
         {demoted ? resume_writes(redis) : demoted, configured,
          publish_member(redis, setting.member), publish_address(redis, setting.primary)}) {
        if (!step) {
            return step;
        }
    }
    if (own->state.is_primary() && own->state.has_aof()) {
        seal_after_demotion(*own, setting);
    }
    return {};
}

Status prepare_move(const Setting& setting) {
    Result<Server> own = reach_own(setting, kHookTimeout);
    Result<Server> successor = own ? reach_successor(setting, own->state) : own.error();
    if (!successor) {
        return successor.error();
    }
    // A successor that can't keep up costs the clients no pause.
    Status result = await_successor(own->redis, successor->redis, setting, kCatchesUpWithin);
    if (!result) {
        return result;
    }
    result = pause_writes(own->redis);
    result =
        result ? await_successor(own->redis, successor->redis, setting, kConfirmsWithin) : result;
    if (!result) {
        // The first connection may be the one that has failed.
        Result<Server> again = reach_own(setting, kHookTimeout);
        const Status resumed = again ? resume_writes(again->redis) : again.error();
        return resumed ? result : resumed;
    }
    return {};
}

}  // namespace memberd::redis
