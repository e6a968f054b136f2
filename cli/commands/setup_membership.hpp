// Keeps `memberctl setup` from taking a working machine out of its cluster by a typing error.
#pragma once

#include <optional>
#include <string>

#include "cli/commands/invitation.hpp"
#include "detector/base/result.hpp"

namespace memberd::ctl {

class Session;

struct ClusterChange {
    std::string configured;  // the cluster's name in the machine's configuration; may be empty
    std::string wanted;
    std::optional<Invitation> invitation;
    bool has_other_keys = false;  // than those of the invitation
};

// Refuses another cluster's name, or other keys, while the agent has live peers. A silent agent may
// have them too.
Status check_stays_in_cluster(Session& session, const ClusterChange& change);

}  // namespace memberd::ctl
