#include "membership/member/core/overrides.hpp"

#include <algorithm>

#include "gossip/wire/messages.hpp"

namespace memberd {

void set_tag(Overrides& overrides, const std::string& key, const std::string& value) {
    overrides.tags.insert_or_assign(key, value);
}

void unset_tag(Overrides& overrides, const std::string& key, const TagList& configured) {
    const bool is_configured =
        std::ranges::any_of(configured, [&key](const auto& tag) { return tag.first == key; });
    if (is_configured) {
        overrides.tags.insert_or_assign(key, std::nullopt);
    } else {
        overrides.tags.erase(key);
    }
}

std::string text_of(const Maintenance& maintenance) {
    return maintenance.reason.empty() ? "maintenance" : "maintenance: " + maintenance.reason;
}

TagList combined_tags(const TagList& configured, const Overrides& overrides) {
    std::map<std::string, std::string> tags(configured.begin(), configured.end());
    for (const auto& [key, value] : overrides.tags) {
        if (value) {
            tags.insert_or_assign(key, *value);
        } else {
            tags.erase(key);
        }
    }
    if (overrides.maintenance && tags.size() < kTagCountMax) {
        const std::string& reason = overrides.maintenance->reason;
        tags.insert_or_assign(kMaintenanceTag, reason.empty() ? "on" : reason);
    }
    return TagList(tags.begin(), tags.end());
}

std::vector<HostPort> combined_seeds(std::span<const HostPort> configured,
                                     const Overrides& overrides) {
    std::vector<HostPort> seeds(configured.begin(), configured.end());
    for (const HostPort& seed : overrides.seeds) {
        if (std::ranges::find(seeds, seed) == seeds.end()) {
            seeds.push_back(seed);
        }
    }
    return seeds;
}

}  // namespace memberd
