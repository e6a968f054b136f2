// Finds the events that only change an instance's tags, which the history leaves out.
//
// Programs publish values such as their load as tags. A hundred instances that do so every 10 s
// would push all deaths out of the history in 17 minutes. Changes of a member's own tags stay,
// because `memberctl why` reads them.
#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "membership/member/core/shared_view.hpp"
#include "membership/view.hpp"

namespace memberd {

// The `seq` of each such event. `before` has the members before the first of `events`.
std::set<std::uint64_t> instance_tag_changes(const SharedMembers& before,
                                             const std::vector<Event>& events);

}  // namespace memberd
