// The members that a query about one service must read. Prometheus asks about every service at
// once, and a pass over all members for each would hold up the server's other clients for seconds.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "membership/addons/status/snapshot.hpp"

namespace memberd::consul {

class ServiceIndex {
  public:
    // Remove a record before its life ends, with the same `lost`. Both ignore nullptr.
    void add(const MemberInfo* member, const LostServices& lost);
    void remove(const MemberInfo* member, const LostServices& lost);

    // The members that have the service or have registered an agentless node, sorted by name.
    [[nodiscard]] std::vector<const MemberInfo*> members_for(std::string_view service) const;

  private:
    struct ByName {
        bool operator()(const MemberInfo* a, const MemberInfo* b) const {
            return a->name < b->name;
        }
    };

    // By the service's name in lower case. The empty name stands for all agentless nodes.
    std::map<std::string, std::set<const MemberInfo*, ByName>> members_;
};

}  // namespace memberd::consul
