#include "membership/addons/failover/drivers/redis/peers.hpp"

#include <cstdint>
#include <string_view>

#include <fmt/format.h>
#include <xxhash.h>

#include "membership/addons/failover/drivers/redis/catch_up.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/own_addresses.hpp"

namespace memberd::redis {
namespace {

// A check doesn't depend on the answers of other replicas, and must end within 2 s.
constexpr Duration kAskedTimeout = std::chrono::milliseconds(300);
constexpr Duration kAllAskedWithin = std::chrono::milliseconds(700);
// Redis ignores these two settings outside cluster mode, and the user's keys stay untouched.
constexpr std::string_view kMemberSetting = "cluster-announce-hostname";
constexpr std::string_view kAddressSetting = "cluster-announce-ip";

// A host name allows fewer characters than a member's name.
std::string label_of(const std::string& member) {
    return fmt::format("memberd-{:x}", XXH64(member.data(), member.size(), 0));
}

// Empty if there is no route.
std::string own_host_towards(const Address& peer) {
    const auto endpoint = parse_ip(peer.host, peer.port);
    const auto own = endpoint && peer.port != 0 ? address_towards(*endpoint) : std::nullopt;
    return own ? ip_text(*own) : "";
}

}  // namespace

bool is_ipv6(const Address& address) {
    return address.host.contains(':');
}

Status publish_member(Connection& redis, const std::string& member) {
    return member.empty() ? Status()
                          : redis.run({"CONFIG", "SET", kMemberSetting, label_of(member)});
}

Status publish_address(Connection& redis, const Address& peer) {
    const std::string host = own_host_towards(peer);
    return host.empty() || host == peer.host ? Status()
                                             : redis.run({"CONFIG", "SET", kAddressSetting, host});
}

std::vector<Address> without_strangers(const std::vector<Address>& replicas,
                                       const std::optional<Watermark>& mark,
                                       const Login& login) {
    const Instant end = os_now() + kAllAskedWithin;
    std::vector<Address> peers;
    for (const Address& replica : replicas) {
        if ((mark && mark->peers.contains(replica)) ||
            (os_now() < end && reach(replica, login, kAskedTimeout))) {
            peers.push_back(replica);
        }
    }
    return peers;
}

std::optional<std::vector<Address>> ask_for_peers(Server& own,
                                                  Server& primary,
                                                  const std::optional<Watermark>& mark,
                                                  const Setting& setting) {
    const Result<Fields> announced = primary.redis.settings({"CONFIG", "GET", kAddressSetting});
    if (!announced) {
        return std::nullopt;
    }
    if (primary.state.history() == own.state.history() && term_of(own) == 0) {
        label_term(own, term_of(primary));
    }
    std::vector<Address> peers = without_strangers(primary.state.replicas, mark, setting.login);
    if (const std::string host = announced->text(kAddressSetting); !host.empty()) {
        peers.push_back({host, setting.primary.port});
        if (primary.state.is_primary() && primary.state.history() == own.state.history()) {
            note_primary(own, host);
        }
    }
    return peers;
}

std::vector<Address> peers_in(const Watermark& mark) {
    std::vector<Address> peers;
    for (const auto& [peer, most] : mark.peers) {
        if (most == Watermark::kConnected) {
            peers.push_back(peer);
        }
    }
    return peers;
}

Address listed_address(Connection& redis, const Address& primary) {
    const Result<Fields> given =
        redis.settings({"CONFIG", "GET", "replica-announce-ip", "replica-announce-port"});
    const std::string host = given ? given->text("replica-announce-ip") : "";
    const std::int64_t port = given ? given->number("replica-announce-port") : 0;
    return {host.empty() ? own_host_towards(primary) : host,
            port == 0 ? primary.port : static_cast<std::uint16_t>(port)};
}

Result<Server> reach_successor(const Setting& setting, const ServerState& own) {
    for (const Address& address : own.replicas) {
        Result<Server> replica = reach(address, setting.login, kPeerTimeout);
        const Result<Fields> announced =
            replica ? replica->redis.settings({"CONFIG", "GET", kMemberSetting}) : replica.error();
        if (announced && announced->text(kMemberSetting) == label_of(setting.successor)) {
            return replica;
        }
    }
    return Error{ErrorCode::NotFound,
                 fmt::format("{} is not among the replicas that answer", setting.successor)};
}

}  // namespace memberd::redis
