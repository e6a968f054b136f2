// How the drivers of one service find each other's servers. The primary lists its replicas, and
// each server publishes its member name and its own (not virtual) address.
//
// A server publishes both at its demotion, which precedes each promotion. So the replicas know a
// new primary's address from their first check, even if that primary's own checks never run.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "membership/addons/failover/drivers/redis/server_state.hpp"
#include "membership/addons/failover/drivers/redis/setting.hpp"
#include "membership/addons/failover/drivers/redis/watermark.hpp"

namespace memberd::redis {

inline constexpr Duration kPeerTimeout = std::chrono::seconds(1);

bool is_ipv6(const Address& address);

// Does nothing for an empty name.
Status publish_member(Connection& redis, const std::string& member);
// Publishes the address by which this machine reaches `peer`. Does nothing if there is no route, or
// if `peer` is on this machine.
Status publish_address(Connection& redis, const Address& peer);

// Leaves out the replicas that have never admitted the driver, such as a backup tool or a read
// replica with another password. A promotion would wait for them in vain.
std::vector<Address> without_strangers(const std::vector<Address>& replicas,
                                       const std::optional<Watermark>& mark,
                                       const Login& login);

// The primary and its replicas, as the primary knows them. Also notes the primary and its term.
std::optional<std::vector<Address>> ask_for_peers(Server& own,
                                                  Server& primary,
                                                  const std::optional<Watermark>& mark,
                                                  const Setting& setting);

// Those of the latest check. The address of an earlier peer may belong to a stranger by now.
std::vector<Address> peers_in(const Watermark& mark);

// The address by which a primary lists this replica. The host is empty if there is no route.
Address listed_address(Connection& redis, const Address& primary);

// The replica of the member `setting.successor`.
Result<Server> reach_successor(const Setting& setting, const ServerState& own);

}  // namespace memberd::redis
