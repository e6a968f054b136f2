// The ring of one service: its instances share the keys among themselves.
//
// An instance that is draining, unhealthy or retained after its end stays on the ring, so its keys
// don't move. No two replicas of a key are on the same member. Part of the client package.
#pragma once

#include <string_view>
#include <vector>

#include "membership/ring/ring.hpp"
#include "membership/view.hpp"

namespace memberd {

RingMember ring_member(const MemberInfo& member, const ServiceInstance& instance);
// Sorted by name.
std::vector<RingMember> service_ring_members(const View& view, std::string_view service);

// Builds the ring of a service. Its members are instances, named as instance_name() says. Build it
// once after each change, not for each key.
//
// `before` is the ring of this service at an earlier time, if there is one. Then only what has
// changed since costs time, as with Ring::change().
Ring service_ring(const View& view, std::string_view service, const Ring& before = Ring());

}  // namespace memberd
