// How a member announces the setting `ephemeral` (PROTOCOL.md, "Status tags").
#pragma once

namespace memberd {

// The value is the number of seconds for which the member may be dead before it is forgotten.
inline constexpr const char* kEphemeralTag = "memberd-ephemeral";

}  // namespace memberd
