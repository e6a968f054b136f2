// A shell command that helps to decide who takes over: --prefer-command and --fence. It runs on a
// thread of its own, outside the guard, so that nobody waits for it.
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "cli/failover/process/async_task.hpp"
#include "membership/os/child.hpp"

namespace memberd::failover {

// Runs a shell command to its end, with one more variable, such as "MEMBERD_LOST=ash".
Ran run_shell(const std::string& command, const std::string& variable, std::chrono::seconds limit);

class SideCommand {
  public:
    // It is killed if it takes longer than `limit`.
    SideCommand(std::string command, std::chrono::seconds limit);

    [[nodiscard]] bool is_given() const { return !command_.empty(); }

    // Starts it if it doesn't run. `lost` is the member in MEMBERD_LOST; may be empty.
    void start(const std::string& lost = "");

    // How it has ended, once.
    std::optional<Ran> next() { return run_.next(); }

  private:
    std::string command_;
    std::chrono::seconds limit_;
    AsyncTask<Ran> run_{{-1, "no thread can be started"}};
};

}  // namespace memberd::failover
