// What the other instances of a `run --each` service mean to this one. Pure functions.
#pragma once

#include <string>
#include <vector>

#include "cli/run_each/line_file.hpp"
#include "membership/local_api/items_tag.hpp"
#include "membership/view.hpp"

namespace memberd::failover {

// The same for files that differ only in order, comments or spaces.
std::string digest_of(const Lines& lines);

struct LinePeers {
    bool is_in_maintenance = false;  // this machine
    bool has_weight = false;         // this instance, as the agent announces it
    bool has_owner = false;          // Another running instance has a weight.
    bool has_successor = false;      // The same, on a machine that isn't in maintenance.
    // The members that have other work items. Empty if this instance's are the most common ones.
    std::vector<std::string> differing;
};

// `instance` is the name of this process's instance, and `digest` that of its work items.
LinePeers find_peers(const View& view,
                     const std::string& service,
                     const std::string& instance,
                     const std::string& digest);

}  // namespace memberd::failover
