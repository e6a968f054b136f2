// Decides which work items this machine runs: those that the service's ring assigns to it.
//
// While the agent restarts, the last ring stays in force. line_agent.hpp finds out whether peers
// have taken over meanwhile.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "detector/base/time.hpp"
#include "membership/ring/ring.hpp"
#include "membership/view.hpp"

namespace memberd::failover {

class LineOwner {
  public:
    // A restarted agent gets this long to relearn its peers before memberctl trusts its ring. With
    // an incomplete ring, this machine would start its peers' work items.
    static constexpr Duration kFinding = std::chrono::seconds(10);

    explicit LineOwner(std::string service) : service_(std::move(service)) {}

    // Call it after each change of the view, and at wake_at(). `instance` is this process's name.
    void update(Instant now, const View& view, const std::string& instance);

    // False until a trusted ring includes this machine.
    [[nodiscard]] bool is_known() const { return !instance_.empty(); }

    [[nodiscard]] bool has(std::string_view line) const;

    // Peers have taken over. This machine owns no lines until update() finds it on the ring again.
    void leave() { instance_.clear(); }

    [[nodiscard]] Instant wake_at() const { return look_again_at_; }

  private:
    [[nodiscard]] bool is_found(const View& view, const Ring& next) const;

    std::string service_;
    std::string instance_;     // of this process; empty: it has no lines
    Ring ring_;                // the latest that could be trusted
    std::uint64_t epoch_ = 0;  // the agent's run
    Instant found_at_;         // when the agent should know all peers at the latest
    Instant look_again_at_ = kNever;
};

}  // namespace memberd::failover
