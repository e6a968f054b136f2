// /v1/agent/health/service/name/NAME and /v1/agent/health/service/id/ID, which load balancers poll.
//
// The status of the response is the health of this machine's instances, as in Consul: 200 if all
// pass, 503 if one is critical or in maintenance, and 404 if there is none. Consul's 429 doesn't
// occur, because the view shows a check that only warns as passing.
#pragma once

#include <optional>

#include "membership/addons/status/snapshot.hpp"
#include "membership/servers/consul/consul_catalog.hpp"
#include "membership/servers/http/http_message.hpp"

namespace memberd::consul {

// Returns nothing for any other request. `snapshot` is the latest one, or null.
std::optional<HttpResponse> answer_local_health(const HttpRequest& request,
                                                const Snapshot* snapshot,
                                                const Scope& scope,
                                                Instant now);

}  // namespace memberd::consul
