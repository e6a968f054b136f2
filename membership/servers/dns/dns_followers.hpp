// Recognises programs that follow a service by DNS, such as HAProxy and Envoy.
//
// Such programs poll, and balance their requests over all addresses of the answer. They need the
// complete set, or their back ends would come and go. They are recognised by using EDNS and one
// socket: the C library doesn't use EDNS, and resolvers use a new port for each query.
#pragma once

#include <map>
#include <utility>

#include "detector/base/time.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/servers/dns/dns_message.hpp"

namespace memberd {

class DnsFollowers {
  public:
    // Call this for each query. True if it has EDNS, and the client has sent the same one from the
    // same port within the last minute. At most 1000 such queries are remembered.
    bool detect_follower(Instant now, const Endpoint& client, const DnsQuery& query);

  private:
    std::map<std::pair<Endpoint, DnsBytes>, Instant> asked_;  // when each query last arrived
};

}  // namespace memberd
