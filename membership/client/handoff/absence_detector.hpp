// Notices when the peers may have gone on without this instance: its agent is down, silent or
// restarted, or the process has stood still. It then begins SessionState::absence, which lasts
// until the peers have answered: see recovery.hpp.
//
// is_current() turns false by the clock and the link alone. So a process that wakes from a stall
// serves no request, even before detect() has run.
#pragma once

#include <optional>

#include "membership/client/handoff/service_view.hpp"
#include "membership/client/handoff/session_state.hpp"
#include "membership/client/handoff/time_limit.hpp"
#include "membership/client/handoff/work_planner.hpp"

namespace memberd::handoff {

class AbsenceDetector {
  public:
    explicit AbsenceDetector(const Config& config) : config_(config) {}

    // Call this whenever the instance advances. A long pause between two calls is a stall.
    void detect(Time now, const AgentLink& link, const TimeLimit& limit, SessionState& session);

    // Begins an absence. During one, it makes the instance ask its peers anew.
    void begin_absence(SessionState& session) const;

    // Counts the time in an overdue callback as no stall, if no peer can have timed it out yet.
    void excuse_callback(Time now,
                         const AgentLink& link,
                         const TimeLimit& limit,
                         SessionState& session);

    // False while an agent that has returned may still be finding the instances of the ring.
    bool await_rejoin(Time now, const ServiceView& view, const SessionState& session);

    // The instance goes by a view with this link from now on.
    void accept_link(const AgentLink& link);

    // True if the cluster may have declared this machine dead since the accepted link.
    [[nodiscard]] bool has_returned(const AgentLink& link) const {
        return link.returns != link_.returns;
    }

    // See Handoff::is_current().
    [[nodiscard]] bool is_current(Time now,
                                  const AgentLink& link,
                                  const TimeLimit& limit,
                                  const SessionState& session) const;

    // The time since the latest detect().
    [[nodiscard]] Time::duration pause(Time now) const { return now - advanced_at_.value_or(now); }

  private:
    friend struct HandoffInspector;

    Config config_;
    AgentLink link_;                   // as of the latest usable view
    std::optional<Time> advanced_at_;  // nothing before the first detect()
    std::optional<Time> returned_at_;  // since when await_rejoin() has waited
};

}  // namespace memberd::handoff
