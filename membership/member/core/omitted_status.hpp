// What a member announces as its `trouble` if its own tags leave no room for its status tags.
#pragma once

#include <string_view>

namespace memberd {

// It stays the member's `cause` after a leave, because no peer knows what that member should run.
inline constexpr std::string_view kTroubleStatusOmitted =
    "has no room in its tags to report its services and faults";

}  // namespace memberd
