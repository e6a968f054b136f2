// Decides when a machine that loses the vote of its service stops its work items.
//
// The handoff takes the vote (membership/client/handoff/quorum.hpp). The loser and the winner can't
// talk, so time separates them: the loser kills its items at most kKillAfter beyond the takeover
// time, and the winner starts them only kWinnerMargin beyond it. Has no clock, socket or thread.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <set>
#include <string>

#include "detector/base/time.hpp"
#include "membership/client/handoff/service_view.hpp"
#include "membership/view.hpp"

namespace memberd::failover {

// True for a live or suspect member that has an instance of the service.
bool is_sharer(const MemberInfo& member, const std::string& service);

// The other such members that are suspect, or at the addresses `unreached`: see LineReach.
handoff::Names find_doubted(const View& view,
                            const std::string& service,
                            const std::set<std::string>& unreached);

// The members that may go on without this machine. Both are empty if it wins the vote.
struct LineVote {
    handoff::Names silent = {};
    handoff::Names silent_or_doubted = {};
};

class LineQuorum {
  public:
    // A member that was wrongly declared dead refutes that within this time.
    static constexpr Duration kStopAfter = std::chrono::seconds(2);
    // From the stop signal to SIGKILL, instead of --stop-timeout.
    static constexpr Duration kKillAfter = std::chrono::seconds(5);
    static constexpr Duration kWinnerMargin = kKillAfter + std::chrono::seconds(2);

    // Call this after each change of the view. `takeover_time` is the longest silence that the
    // peers tolerate of this machine.
    void update(Instant now, const View& view, Duration takeover_time, const LineVote& vote);

    [[nodiscard]] bool may_start() const {
        return vote_.silent_or_doubted.empty() && vote_.silent.empty() && !is_removed_;
    }

    [[nodiscard]] bool must_stop(Instant now) const {
        return now >= std::min(deaths_count_at_, suspicions_count_at_);
    }

    // Why no item runs here, as a reason for the status screen. Empty unless must_stop().
    // `cause_bytes_max` is as for cause_of().
    [[nodiscard]] std::string obstacle(Instant now, std::size_t cause_bytes_max) const;

  private:
    std::uint64_t epoch_ = 0;               // the agent's run
    Instant found_at_;                      // when that run should know all peers at the latest
    Instant deaths_count_at_ = kNever;      // set while the silent machines outvote this one
    Instant suspicions_count_at_ = kNever;  // set while they do so with the doubted ones
    LineVote vote_;
    bool is_removed_ = false;
};

}  // namespace memberd::failover
