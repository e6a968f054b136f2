// The file `next` in the folder of the cluster's keys. It exists while the cluster changes to
// another key: from `memberctl keys rotate` until all members use that one.
//
// With this file, a member that was off or interrupted resumes the rotation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "gossip/wire/endpoint.hpp"

namespace memberd {

struct NextKey {
    std::uint32_t id = 0;
    std::uint64_t began_ms = 0;        // since 1970
    std::vector<std::string> missing;  // absent members that don't use the new key yet; sorted
    std::vector<Endpoint> trusted;     // After a leak, only these addresses may get the new key.
    Duration waited{};                 // how much of the grace period this member has waited

    bool operator==(const NextKey&) const = default;

    // Orders concurrent rotations, so that all members follow the same one. A rotation after a leak
    // wins, because an attacker with the leaked key may have begun the other one.
    [[nodiscard]] bool is_newer_than(const NextKey& other) const {
        if (trusted.empty() != other.trusted.empty()) {
            return other.trusted.empty();
        }
        return began_ms != other.began_ms ? began_ms > other.began_ms : id > other.id;
    }
};

// Nothing if there is no such file, or if it is empty.
Result<std::optional<NextKey>> read_next_key(const std::string& directory);
Status write_next_key(const std::string& directory, const NextKey& next);
Status remove_next_key(const std::string& directory);

}  // namespace memberd
