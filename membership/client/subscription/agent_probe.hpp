// Finds out which agents accept TCP connections. Never waits, and needs no thread.
#pragma once

#include <chrono>
#include <map>
#include <set>
#include <string>

#include "detector/base/owned_fd.hpp"

namespace memberd {

class AgentProbe {
  public:
    using Time = std::chrono::steady_clock::time_point;

    // An agent that hasn't accepted within this time counts as down.
    static constexpr std::chrono::seconds kTimeout{1};

    // Begins to connect to each address, such as "10.0.0.1:7747".
    AgentProbe(Time now, const std::set<std::string>& addresses);

    // Returns true once each attempt has its result.
    bool advance(Time now);

    [[nodiscard]] const std::set<std::string>& accepting() const { return accepting_; }

  private:
    Time ends_;
    std::map<std::string, OwnedFd> attempts_;
    std::set<std::string> accepting_;
};

}  // namespace memberd
