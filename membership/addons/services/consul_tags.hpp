// Consul's tags are a list, and its metadata a map. The tags of memberd are a map.
//
// A tag such as traefik.enable=true becomes the tag `traefik.enable` with the value `true`, so that
// programs that know nothing of Consul can read it too. Pure functions.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "detector/base/result.hpp"
#include "gossip/members/service_instance.hpp"
#include "membership/document.hpp"

namespace memberd::consul {

// These tags say how an instance was registered. Clients of Consul don't see them as tags.
inline constexpr std::string_view kIdTag = "consul-id";        // its ID in the registration
inline constexpr std::string_view kMetaTag = "consul-meta";    // keys of its metadata: "a,b"
inline constexpr std::string_view kCheckTag = "consul-check";  // the Name of a check of the machine
inline constexpr std::string_view kNodeTag = "consul-node";    // its node, if no agent runs there
// Settings that only clients of Consul need, as JSON: {"Locality": ...}. A text that is too long
// for one tag continues in `consul-more-1`, and so on.
inline constexpr std::string_view kMoreTag = "consul-more";

// The value of a tag. Empty if there is none.
std::string_view tag_value(const ServiceInstance& instance, std::string_view key);

// An instance's tags and metadata, as clients of Consul see them.
std::vector<std::string> tags_for_clients(const ServiceInstance& instance);
Document tag_list(const ServiceInstance& instance);
Document meta_of(const ServiceInstance& instance);
// The settings that only clients of Consul need. The key `Checks` describes the checks; all other
// settings are returned as they were registered.
Document more_of(const ServiceInstance& instance);
// Puts these settings into `entry`. `prefix` begins each key.
void add_more(const ServiceInstance& instance, const std::string& prefix, Document& entry);

// The tags of an instance for a registration (consul_service_file.hpp). `more` is what only clients
// of Consul need. Fails if they exceed the limits for tags.
Result<std::vector<std::pair<std::string, std::string>>> tags_of(const Document& registration,
                                                                 const Document& more);

}  // namespace memberd::consul
