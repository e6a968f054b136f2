// Checks that a moved service runs on its new holder, which may have the lease but fail to start.
#pragma once

#include <chrono>
#include <functional>
#include <string>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "membership/addons/failover/lease_client/switchover.hpp"
#include "membership/addons/failover/store/store_client.hpp"

namespace memberd::ctl {

class Session;

// A program may crash at its start, so it counts as running only after this time.
inline constexpr Duration kSurvivesStart = std::chrono::seconds(1);

class Arrival {
  public:
    // Construct this before the move, to learn whether the service registers an instance at all.
    Arrival(Session& session, std::string service);

    // Waits until the new holder lists an instance. Fails on a timeout, if it loses the lease, or
    // once `is_cancelled` returns true.
    Status wait(
        failover::StoreClient& store,
        const failover::LeaseMove& move,
        Duration poll_interval,
        const std::function<bool()>& is_cancelled = [] { return false; });

  private:
    // The state of the member's instance, such as "ready". Empty: it has none.
    Result<std::string> state_on(const std::string& member);
    // False if the member is unknown, or if there is no agent to ask.
    [[nodiscard]] Result<bool> has_agent(const std::string& member) const;

    Session& session_;
    std::string service_;
    bool is_shown_ = false;
};

}  // namespace memberd::ctl
