// Prometheus's scrape targets, in the format of its `http_sd_configs`.
//
// Dead members stay in these lists until the cluster forgets them. Otherwise Prometheus would drop
// their targets at once, and no alert would ever fire.
#pragma once

#include <cstdint>
#include <string>

#include "membership/addons/status/snapshot.hpp"
#include "membership/view/service_share.hpp"

namespace memberd {

// Lists all members that haven't left. `http_port` is the port of their --http, which must be the
// same everywhere. `loopback` is this agent's own target, if its server listens only there.
Document agent_targets(const Snapshot& snapshot,
                       std::uint16_t http_port,
                       const std::string& loopback = "");

// All instances of services that have the tag `metrics`: "/metrics", or ":9100/metrics" if their
// metrics are on another port.
Document service_targets(const Snapshot& snapshot);

// The targets that one machine's Prometheus should scrape, if several share the work.
Document share_of(const Document& targets, const ServiceShare& share);

}  // namespace memberd
