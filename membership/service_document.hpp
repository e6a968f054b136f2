// Converts instances of services to and from the maps of LOCAL_API.md. Part of the client package.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "gossip/members/service_instance.hpp"
#include "membership/document.hpp"

namespace memberd {

// `member` and `address` are those of the member that offers the instance.
Document to_document(const ServiceInstance& instance,
                     std::string_view member,
                     std::string_view address);

// Returns nothing if the map is not a valid instance.
std::optional<ServiceInstance> instance_from_document(const Document& document);

// The same for the request `serve` of a program (section 6). It may leave out all but the service.
Document offer_document(const ServiceInstance& instance);
std::optional<ServiceInstance> instance_from_offer(const Document& request);

// "10.0.0.1:7747" and 80 give "10.0.0.1:80". Empty if the port is 0.
std::string service_address(std::string_view member_address, std::uint16_t port);

// Where the instance listens. `member_address` is that of its member.
std::string service_address(std::string_view member_address, const ServiceInstance& instance);

}  // namespace memberd
