// Decides for how long an observer ignores the silence of a member that restarts, so that a planned
// restart causes no death and moves no keys (PROTOCOL.md, "Observers and pings").
//
// A member announces its restart to its observers. An observer that was restarting itself has
// missed that. So if a member of its inherited table refuses connections, it presumes a restart,
// until the member is heard or accused: an accuser would have got the announcement.
#pragma once

#include <map>
#include <optional>

#include "detector/failure_detector.hpp"
#include "gossip/core/core.hpp"
#include "gossip/detection/watched_links.hpp"

namespace memberd {

class RestartGrace {
  public:
    // The arguments must outlive this object.
    RestartGrace(Core& core, FailureDetector& detector, WatchedLinks& links)
        : core_(core),
          detector_(detector),
          links_(links) {}

    // The member is from the table of the last run. If it restarts, its grace ends at `until`.
    void inherit(Row member, Instant until) { ends_[member] = until; }

    // The member has changed its profile, perhaps to announce a restart.
    void on_renewed(Row member);
    // This member has become an observer of the member, or has pinged it at random.
    void on_observed(Row member);
    void on_refused(Row member);
    // An accuser sends the age of the announcement, which may have reached this member late.
    void on_accused(Row member);
    // The member has sent a message with the incarnation of its record, or a peer accuses it.
    void end_presumption(Row member);

    void forget(Row member) { ends_.erase(member); }

    // What is left of the member's grace, so that restarts of its observers don't renew it. Zero
    // for a suspect. Nothing if no grace has begun.
    [[nodiscard]] std::optional<Duration> left(Row member) const;

  private:
    [[nodiscard]] bool has_announced(Row member) const {
        return core_.table.profile(member).restarting;
    }

    // By gossiped ages, so that a newcomer or a late observer doesn't begin the grace anew.
    [[nodiscard]] Instant announced_end(Row member) const {
        return core_.restart_time(member) + core_.timing.membership.restart_grace;
    }

    [[nodiscard]] bool is_excused(Row member) const;
    void excuse(Row member);

    Core& core_;
    FailureDetector& detector_;
    WatchedLinks& links_;
    std::map<Row, Instant> ends_;
};

}  // namespace memberd
