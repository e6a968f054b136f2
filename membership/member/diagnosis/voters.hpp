// What an agent concludes from the reports of guarded instances and from its member list: which
// rings are settled, and whether its side may let ephemeral members expire. Pure functions for
// silence_watch.hpp.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "membership/member/core/saved_state.hpp"
#include "membership/member/core/shared_view.hpp"

namespace memberd {

// A ring on which all its owners have agreed, and whose keys have all arrived.
struct SettledRing {
    std::uint32_t version = 0;
    std::set<std::string> owners = {};   // instances
    std::set<std::string> members = {};  // of the owners
    std::size_t copies = 1;
    bool has_work_items = false;
};

// By service. `hosts` must have each member with a guarded instance. A ring with an unguarded owner
// is never settled, because such an owner goes on without a vote.
std::map<std::string, SettledRing> find_settled_rings(const std::vector<const MemberInfo*>& hosts);

// Whether this agent's side wins the vote among the members that aren't ephemeral. In a cluster
// without any, all listed members vote. O(members).
bool wins_among_permanent_members(const SharedView& view, const SavedState& saved);

}  // namespace memberd
