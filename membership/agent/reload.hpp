// Reads the configuration again. That can wait for a disk or for DNS, so another thread does it.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "detector/result.hpp"
#include "membership/config/config.hpp"
#include "membership/os/inbox.hpp"
#include "membership/os/worker.hpp"

namespace memberd {

// Must own everything that it uses.
using ReloadFunction = std::function<Result<AgentConfig>()>;

class Reload {
  public:
    Reload(ReloadFunction read, std::shared_ptr<Inbox> inbox)
        : read_(std::move(read)),
          inbox_(std::move(inbox)) {}

    // Calls `apply` in the agent's loop when the configuration has been read.
    void begin(const std::function<void(const Result<AgentConfig>&)>& apply);

  private:
    ReloadFunction read_;
    std::shared_ptr<Inbox> inbox_;    // shared with the thread
    std::unique_ptr<Worker> worker_;  // from the first call on
};

}  // namespace memberd
