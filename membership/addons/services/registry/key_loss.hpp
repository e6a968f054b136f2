// Decides whether an instance has work. Its own agent announces the weight 0 while its health check
// fails or it is stopping, however it was registered. Readers only compute the ring, so all of them
// name the same owners.
//
// An instance with a hold time may have the only copy of its data. It keeps its keys for that long
// after its check has failed, and while it stops. hangs.hpp has the rule for a program that hangs.
#pragma once

#include <string_view>

#include "detector/base/time.hpp"
#include "membership/addons/services/registry/registered_service.hpp"
#include "membership/member/core/shared_view.hpp"

namespace memberd {

// Updates `registered.status.key_loss`. Returns true if the instance must be announced again. Takes
// O(instances in the view) if the instance fails or stops.
bool judge_keys(Instant now,
                const SharedView& view,
                std::string_view member,
                RegisteredService& registered);

// True if an instance of `member` whose health check fails may lose its keys. All instances may
// fail for a common cause, but each key needs an owner. So at most half of a service's instances
// lose their keys: the unhealthy ones with the lowest names.
bool gives_up_keys(const SharedView& view,
                   std::string_view member,
                   const ServiceInstance& instance);

}  // namespace memberd
