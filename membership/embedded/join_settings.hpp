// The rules for the options of join() that a real member and one in a World share.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "membership/cluster.hpp"

namespace memberd {

// Each seed as HOST:PORT, by default with the port of `listen`. Throws ClusterError for a wrong
// one.
std::vector<std::string> seeds_with_ports(const JoinOptions& options);

// Throws ClusterError if a member can't have these tags.
void check_member_tags(const std::map<std::string, std::string>& tags);

inline std::string listen_address(const JoinOptions& options) {
    return options.listen.empty() ? ":7748" : options.listen;
}

}  // namespace memberd
