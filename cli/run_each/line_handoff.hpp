// Lets the new owner of a work item start it only after the old owner's process has ended.
//
// This is the handoff of a keep() with only `forget` (membership/client/handoff/README.md), and a
// process that must move is a request that holds its key. The old owner pins that key, so each item
// moves as soon as its own process has ended. Has no clock, socket or thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/client/handoff/handoff.hpp"
#include "membership/service_table.hpp"
#include "membership/view.hpp"

namespace memberd::failover {

class LineHandoff {
  public:
    // Instances that start together must see each other before one of them takes all work items.
    static constexpr Duration kFounding = std::chrono::seconds(1);

    // `limit` is how long peers wait for a process of this machine.
    LineHandoff(Duration limit, std::uint32_t random);

    // `instance` is the name of this process's instance of the service.
    void on_view(const View& view, const std::string& service, const std::string& instance);

    // Call this after each change of the view or of the processes, and at wake_at(). `running` are
    // the work items that have a process here. `knows_peers` is false while the agent may not have
    // found the other machines yet.
    void work(Instant now,
              const handoff::AgentLink& link,
              bool knows_peers,
              const std::vector<std::string>& running);

    // Begins a new session, which takes over each of its work items anew. Call this when the peers
    // may have gone on without this machine. Requires that no process runs here.
    void restart();

    [[nodiscard]] bool may_start(Instant now, std::string_view line) const;

    // True if no work item is on its way between two machines.
    [[nodiscard]] bool is_settled() const { return handoff_->is_settled(); }

    // Adds the state that the peers must see to the instance's registration.
    void add_state(ServiceInstance& offer) const;

    // News for the user, once each, as sentences without a full stop.
    std::vector<std::string> take_messages();

    [[nodiscard]] Instant wake_at(Instant now) const;

  private:
    [[nodiscard]] bool has_founded_peer() const;

    handoff::Config config_;
    std::uint32_t random_;
    std::optional<handoff::Handoff> handoff_;  // never empty
    ServiceTable table_;
    handoff::ServiceView view_;
    Instant founds_at_ = kNever;
    bool has_begun_ = false;
};

}  // namespace memberd::failover
