// What the operator has set with `memberctl tags`, `join` and `maintenance`.
//
// These overrides are saved in the data directory, and win over the configuration, also after a
// reload or a restart, until the operator removes them. Plain values and pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "gossip/wire/endpoint.hpp"

namespace memberd {

using TagList = std::vector<std::pair<std::string, std::string>>;  // sorted by key

// This machine is about to be repaired or rebooted, so it should get no work.
struct Maintenance {
    std::string reason;                // may be empty
    std::int64_t ends = 0;             // Unix time in seconds; 0: until the operator ends it
    std::int64_t boot_ends = 0;        // the same in seconds since the boot; 0: not known
    std::set<std::string> moved = {};  // the services that `memberctl` has moved away for it

    bool operator==(const Maintenance&) const = default;
};

// The reason is short, because it is announced with each instance.
inline constexpr std::size_t kMaintenanceReasonMax = 100;

// "maintenance: kernel update"
std::string text_of(const Maintenance& maintenance);

struct Overrides {
    // Empty values hide tags of the configuration.
    std::map<std::string, std::optional<std::string>> tags;
    std::vector<HostPort> seeds;
    std::optional<Maintenance> maintenance;

    bool operator==(const Overrides&) const = default;
};

void set_tag(Overrides& overrides, const std::string& key, const std::string& value);
// Removes the tag, also if it comes from the configuration.
void unset_tag(Overrides& overrides, const std::string& key, const TagList& configured);

// During a maintenance, a member has this tag with the reason, which explains why it is draining.
inline constexpr const char* kMaintenanceTag = "maintenance";

// The configured tags with the overrides applied.
TagList combined_tags(const TagList& configured, const Overrides& overrides);
// The configured seeds and those of the overrides, without repetitions.
std::vector<HostPort> combined_seeds(std::span<const HostPort> configured,
                                     const Overrides& overrides);

}  // namespace memberd
