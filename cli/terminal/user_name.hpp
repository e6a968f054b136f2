// The user who runs memberctl.
#pragma once

#include <string>

namespace memberd::ctl {

// The user's name; under sudo, the invoking user's. Empty if unknown.
std::string user_name();

}  // namespace memberd::ctl
