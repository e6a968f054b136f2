// Reads the requests of programs that offer services (LOCAL_API.md section 6). Pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "detector/base/result.hpp"
#include "gossip/members/service_instance.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/local_api/json_fields.hpp"

namespace memberd {

std::optional<ServiceState> state_in(const Document& request);
std::vector<Endpoint> listens_in(const Document& request);
// The first eight IP addresses of the list `addresses`, with port 0.
std::vector<Endpoint> addresses_in(const Document& request);

// The instance of a `serve` request. An error says which argument is wrong.
Result<ServiceInstance> instance_in(const Document& request);

// The instance with the weight, hold and tags of a `set` request, as far as that has them. An error
// says which argument is wrong.
Result<ServiceInstance> changed_instance(ServiceInstance instance, const Document& request);

// Adds `ignored` to the reply of a successful `serve`, `set` or `stop`: the keys of the request
// that the agent hasn't applied in full. It can't refuse them, because a library may be newer than
// it.
Document with_ignored_keys(Document reply, const Document& request);

}  // namespace memberd
