// Runs the commands of checks. Each has a process group of its own, which ends with the check.
// After a timeout, all processes that the check has started are killed.
//
// The caller must block SIGCHLD, and call work() after each one. Never waits. Use from one thread.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <sys/types.h>
#include <vector>

#include "detector/base/owned_fd.hpp"
#include "membership/addons/services/checks/check.hpp"

namespace memberd::services {

class CommandChecks {
  public:
    struct Ended {
        std::size_t id = 0;
        checks::Finding finding;
    };

    // Makes this process a subreaper, so that it can kill the orphans that a check leaves behind.
    CommandChecks();
    CommandChecks(const CommandChecks&) = delete;
    CommandChecks& operator=(const CommandChecks&) = delete;
    ~CommandChecks();

    // The caller chooses the id. An earlier check with the same id is cancelled. Returns the
    // command's process, or 0 if there is none; next_ended() then has the reason.
    pid_t start(std::size_t id, const checks::Check& check);
    // Kills a check, and reports no result.
    void forget(std::size_t id);

    // Readable when a check has printed something.
    [[nodiscard]] std::vector<int> descriptors() const;
    void work();

    std::optional<Ended> next_ended();

  private:
    struct Running {
        std::size_t id = 0;
        bool is_wanted = true;
        OwnedFd output;
        std::string printed;  // as much as is shown
    };

    static void read_output(Running& running);

    std::map<pid_t, Running> running_;
    std::vector<Ended> ended_;
};

}  // namespace memberd::services
