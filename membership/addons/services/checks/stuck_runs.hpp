// The runs of a command check whose processes have survived the SIGKILL at their deadline, as on a
// dead disk. The next run would probably get stuck too, so this class limits how many pile up.
#pragma once

#include <cstddef>
#include <string>
#include <sys/types.h>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/os/service_owner.hpp"

namespace memberd::checks {

class StuckRuns {
  public:
    static constexpr Duration kRetryAfter = std::chrono::minutes(1);
    static constexpr std::size_t kCountMax = 3;

    // Call this before the kill, while `process` is still the ancestor of the run's processes: a
    // shell dies at once, even if its child is stuck.
    void add(Instant began, pid_t process);

    // Looks at /proc, and forgets the processes that have ended.
    void refresh();

    // False while a stuck run is younger than kRetryAfter, or while kCountMax runs are stuck.
    [[nodiscard]] bool allow_start(Instant now) const;

    // Such as "process 71 has survived SIGKILL". Empty if no run is stuck.
    [[nodiscard]] std::string text() const;

  private:
    struct Run {
        Instant began;
        std::vector<ServiceOwner> processes;
    };

    std::vector<Run> runs_;  // the latest last
};

}  // namespace memberd::checks
