// Notices when other instances may have owned this process's keys, although no ring here has shown
// that. docs/LIBRARIES.md has the rules of all libraries.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

#include "membership/follow.hpp"

namespace memberd {

class Absences {
  public:
    using Time = std::chrono::steady_clock::time_point;

    // Call this after each poll of the source, at least once a second. Peers wait for `grace` after
    // an announced restart.
    void update(Time now, const View& view, const Batch& news, std::chrono::milliseconds grace);

    // How often the peers may have declared this member dead.
    [[nodiscard]] std::uint64_t return_count() const { return return_count_; }

    // How often this process has lost events.
    [[nodiscard]] std::uint64_t gap_count() const { return gap_count_; }

    [[nodiscard]] bool is_agent_restarting() const { return restarting_since_.has_value(); }

  private:
    std::uint64_t return_count_ = 0;
    std::uint64_t gap_count_ = 0;
    std::uint64_t epoch_ = 0;
    std::uint64_t seq_ = 0;
    std::uint32_t own_restarts_ = 0;
    std::optional<Time> restarting_since_;
    std::optional<Time> awake_at_;
    Time resumed_at_;  // after the latest pause of this process
};

}  // namespace memberd
