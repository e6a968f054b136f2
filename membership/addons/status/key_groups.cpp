#include "membership/addons/status/key_groups.hpp"

#include <algorithm>
#include <iterator>

namespace memberd {

void KeyGroups::set(const std::string& member,
                    std::uint32_t key,
                    std::vector<std::uint32_t> accepted) {
    for (auto group = groups_.begin(); group != groups_.end();) {
        group->second.erase(member);
        group = group->second.empty() ? groups_.erase(group) : std::next(group);
    }
    if (key != 0) {
        groups_[{key, std::move(accepted)}].insert(member);
    }
}

std::vector<KeyMismatch> KeyGroups::mismatches() const {
    std::set<std::uint32_t> used;
    for (const auto& [keys, members] : groups_) {
        used.insert(keys.first);
    }
    const auto members_of = [this](const auto& is_wanted) {
        std::vector<std::string> names;
        for (const auto& [keys, members] : groups_) {
            if (is_wanted(keys.first, keys.second)) {
                names.append_range(members);
            }
        }
        std::ranges::sort(names);
        return names;
    };
    std::vector<KeyMismatch> found;
    for (const std::uint32_t key : used) {
        // The protocol lets a member omit the keys that it accepts. Assume that it refuses none.
        std::vector<std::string> refusers = members_of([key](std::uint32_t, const auto& accepted) {
            return !accepted.empty() && !std::ranges::contains(accepted, key);
        });
        if (!refusers.empty()) {
            found.push_back(
                {members_of([key](std::uint32_t in_use, const auto&) { return in_use == key; }),
                 std::move(refusers)});
        }
    }
    return found;
}

}  // namespace memberd
