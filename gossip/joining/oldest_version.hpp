// Which versions of memberd a seed admits (PROTOCOL.md, "The version of a newcomer").
//
// The check tells an operator who has skipped a release what to install. It doesn't guarantee that
// all members are recent: only joins are checked, so that a running cluster never splits by
// version.
#pragma once

#include <string_view>

#include "gossip/wire/messages.hpp"

namespace memberd {

inline constexpr std::string_view kOldestAdmittedVersion = "0.14.0";

// True if the update of a join names a version before kOldestAdmittedVersion, or no readable
// version although an admitted one would have named it.
[[nodiscard]] bool is_too_old(const Update& newcomer);

}  // namespace memberd
