// Looks up the owners of keys, among the members or a service's instances, for programs that have
// no ring of their own: see /v1/owners in HTTP_API.md.
#pragma once

#include "membership/addons/status/snapshot.hpp"
#include "membership/servers/http/http_message.hpp"

namespace memberd {

// Any thread may call this. It may have to build a ring: see RingCache.
HttpResponse answer_key_owners(const Snapshot& snapshot, const HttpRequest& request);

}  // namespace memberd
