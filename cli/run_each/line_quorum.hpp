// Decides whether this machine may run work items while other machines may be cut off from it.
//
// Of the sides of a partition, at most one has more than half of the machines that have an instance
// of the service. So a machine that reaches fewer than half stops its items. Equal halves both go
// on, since only a lease could choose. The agent says which machines are silent, as opposed to
// ended: see membership/silence.hpp. Has no clock, socket or thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "detector/base/time.hpp"
#include "membership/view.hpp"

namespace memberd::failover {

// True for a live or suspect member that has an instance of the service.
bool is_sharer(const MemberInfo& member, const std::string& service);

class LineQuorum {
  public:
    // A member that was wrongly declared dead refutes that within this time.
    static constexpr Duration kStopAfter = std::chrono::seconds(2);
    // The agent may learn of a member before that member's instances.
    static constexpr Duration kStartAfter = std::chrono::seconds(1);

    explicit LineQuorum(std::string service) : service_(std::move(service)) {}

    // Call this after each change of the view. After `takeover_time`, the peers of a silent machine
    // have started its items. Members at the addresses `unreached` count as suspect: see LineReach.
    void update(Instant now,
                const View& view,
                Duration takeover_time,
                const std::set<std::string>& unreached = {});

    [[nodiscard]] bool may_start(Instant now) const { return now >= starts_at_; }

    [[nodiscard]] bool must_stop(Instant now) const {
        return now >= std::min(deaths_count_at_, suspicions_count_at_);
    }

    // Why no item runs or starts here, as a reason for the status screen. Empty: they do, or the
    // wait is still short.
    [[nodiscard]] std::string obstacle(Instant now) const {
        return must_stop(now) || now >= complains_at_ ? obstacle_ : "";
    }

  private:
    std::string service_;
    std::uint64_t epoch_ = 0;  // the agent's run
    Instant found_at_;         // when that run should know all peers at the latest
    Instant starts_at_;
    Instant deaths_count_at_ = kNever;      // set while most machines are silent
    Instant suspicions_count_at_ = kNever;  // set while most are silent or suspect
    Instant complains_at_ = kNever;
    std::string obstacle_;
};

}  // namespace memberd::failover
