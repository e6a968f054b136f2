// Finds members whose encryption key other members refuse. Open connections survive a change of
// keys, so such a mismatch causes no failure until the next reconnect.
//
// Members with the same keys form a group, and a cluster has only a few groups. No clock, socket,
// thread or file.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "membership/addons/status/snapshot.hpp"

namespace memberd {

class KeyGroups {
  public:
    // `key` is the one in use: 0 if the member has none, or is gone.
    void set(const std::string& member, std::uint32_t key, std::vector<std::uint32_t> accepted);

    // Ordered by key. Reads the names of members only if there is a mismatch.
    [[nodiscard]] std::vector<KeyMismatch> mismatches() const;

  private:
    // By the key in use and the accepted keys. No group is empty.
    std::map<std::pair<std::uint32_t, std::vector<std::uint32_t>>, std::set<std::string>> groups_;
};

}  // namespace memberd
