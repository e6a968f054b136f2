// The start of `memberctl setup`: checks what it needs of this machine, before it writes a file or
// uses up an invitation.
#pragma once

#include "detector/base/result.hpp"

namespace memberd::ctl {

// Fails if the program memberd doesn't run.
[[nodiscard]] Status check_agent_program();

// Fails if systemd can't start memberd.service: the unit is missing or masked, or its user or group
// doesn't exist. A query without an answer counts as passed.
[[nodiscard]] Status check_agent_unit();

}  // namespace memberd::ctl
