// `memberctl stop` and `memberctl start`: switch a failover service off and on, cluster-wide.
#pragma once

namespace memberd::ctl {

class Session;

int run_stop(Session& session);
int run_start(Session& session);

}  // namespace memberd::ctl
