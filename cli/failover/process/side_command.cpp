#include "cli/failover/process/side_command.hpp"

#include <utility>
#include <vector>

namespace memberd::failover {

SideCommand::SideCommand(std::string command, std::chrono::seconds limit)
    : command_(std::move(command)),
      limit_(limit) {}

Ran run_shell(const std::string& command, const std::string& variable, std::chrono::seconds limit) {
    // The command may hold a password, and every user can read the arguments of a process. So the
    // shell reads it from its input. If that fails, the command must not count as a success.
    const std::vector<std::string> shell{
        "/usr/bin/env", variable, "/bin/sh", "-c",
        "MEMBERD_COMMAND=$(/bin/cat) && eval \"$MEMBERD_COMMAND\""};
    return run_to_end(shell, limit, command);
}

void SideCommand::start(const std::string& lost) {
    run_.start([command = command_, lost, limit = limit_] {
        return run_shell(command, "MEMBERD_LOST=" + lost, limit);
    });
}

}  // namespace memberd::failover
