// `memberctl setup`: writes and checks the local agent's configuration, and starts the agent.
#pragma once

namespace memberd::ctl {

class Session;

int run_setup(Session& session);

}  // namespace memberd::ctl
