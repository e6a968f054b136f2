// `memberctl run`: runs another command, and shows it to the cluster. `lock` and `units wait` call
// run_service() too.
#pragma once

#include <string>

namespace memberd::ctl {

class Session;

int run_service(Session& session);

// Releases the lease of a `run` with these options that was killed. Requires that no process of its
// command is left.
void free_lease_of_killed(Session& session);

// Keeps candidates from that lease, because of a file system or an ExecStop=, as `cause` says.
// False if the lease store doesn't answer.
bool keep_lease_of_killed(Session& session, const std::string& cause);

}  // namespace memberd::ctl
