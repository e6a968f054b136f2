// Says why work items don't run: to all members as a fault, and in detail to this machine.
//
// An item may hold a password, as the URL of a camera does. So only the details name items. They
// are the field `items` of the report that `memberctl why` and `maintenance on` read; see
// LOCAL_API.md section 6. Has no clock, socket or thread.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "cli/run_each/line_processes.hpp"
#include "detector/base/time.hpp"
#include "membership/document.hpp"

namespace memberd::failover {

inline constexpr std::size_t kLinesMax = 1000;  // that one machine runs

struct LineCondition {
    bool has_file = true;   // The file has been read at least once.
    std::string obstacle;   // why this machine may run no item; see LineQuorum
    bool rests = false;     // It has left its items to its peers, because all have failed.
    std::size_t owned = 0;  // the number of items that the ring gives it
    FailingLines failing;
    std::vector<std::string> differing;  // see LinePeers
    bool can_move = false;  // Peers could take this machine's items, and don't run all of them yet.
    Duration handoff_limit{};  // how long its peers, and a leaving agent, wait for its processes
};

class LineFaults {
  public:
    // A deploy changes the files one by one, and may write the first one late.
    static constexpr Duration kFileTakes = std::chrono::minutes(1);

    // Returns the gravest fault, as a reason for the status screen. Empty: there is none.
    std::string update(Instant now, const LineCondition& condition);

  private:
    Instant file_is_late_at_ = kNever;
};

Document details_of(const LineCondition& condition);

}  // namespace memberd::failover
