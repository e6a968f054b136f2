// Lets the new owner of a work item start it only after the old owner's process has ended.
//
// This is the guarded handoff of membership/client/handoff/README.md, without copies to guard. A
// process that must move is a request that holds its key. The old owner pins that key, so each item
// moves as soon as its own process has ended. Has no clock, socket or thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cli/run_each/line_quorum.hpp"
#include "detector/base/time.hpp"
#include "membership/client/handoff/handoff.hpp"
#include "membership/service_table.hpp"
#include "membership/view.hpp"

namespace memberd::failover {

class LineHandoff {
  public:
    // Instances that start together must see each other before one of them takes all work items.
    static constexpr Duration kFounding = std::chrono::seconds(1);
    // A shorter wait is routine, as for a seed after the agent's start.
    static constexpr Duration kWaitReportedAfter = std::chrono::seconds(10);

    // `limit` is how long peers wait for a process of this machine.
    LineHandoff(Duration limit, std::uint32_t random);

    // `instance` is the name of this process's instance of the service.
    // `takeover_time` is as in LineQuorum.
    void on_view(const View& view,
                 const std::string& service,
                 const std::string& instance,
                 Duration takeover_time);

    // As of the latest on_view().
    [[nodiscard]] LineVote vote(const handoff::Names& doubted) const {
        return {handoff_->find_outvoting(view_, {}), handoff_->find_outvoting(view_, doubted)};
    }

    // True if this instance has met a group that has founded the service apart, and prevails. It
    // must then stop its work items.
    [[nodiscard]] bool is_yielding() const {
        return handoff_->wait().kind == handoff::Wait::Kind::OtherHistory;
    }

    // Call this after each change of the view or of the processes, and at wake_at(). `running` are
    // the work items that have a process here. `knows_peers` is false while the agent may not have
    // found the other machines yet.
    void work(Instant now,
              const handoff::AgentLink& link,
              bool knows_peers,
              const std::vector<std::string>& running);

    // Call this when a machine that has stopped its work items may run them again. They start only
    // after the peers have answered a round. Requires that no process runs here.
    void resume();

    [[nodiscard]] bool may_start(Instant now, std::string_view line) const;

    // True if no work item is on its way between two machines.
    [[nodiscard]] bool is_settled() const { return handoff_->is_settled(); }

    // Why no work item moves, as a reason for the status screen. Empty: they do, or the wait is
    // still short.
    [[nodiscard]] std::string obstacle(Instant now, std::size_t cause_bytes_max) const;

    // Adds the state that the peers must see to the instance's registration.
    void add_state(ServiceInstance& offer) const;

    // News for the user, once each, as sentences without a full stop.
    std::vector<std::string> take_messages();

    [[nodiscard]] Instant wake_at(Instant now) const;

  private:
    void begin_session();
    [[nodiscard]] bool has_founded_peer() const;

    handoff::Config config_;
    std::uint32_t random_;
    std::optional<handoff::Handoff> handoff_;  // never empty
    ServiceTable table_;
    handoff::ServiceView view_;
    Instant founds_at_ = kNever;
    Instant reports_wait_at_ = kNever;
    bool has_begun_ = false;
    bool has_told_takeover_ = false;
};

}  // namespace memberd::failover
