// Evens out the shares of keys: this member corrects the weight that it announces until it owns
// about its fair share, and so does each instance on it. All programs compute the ring from what is
// announced, so they agree on every owner.
//
// The corrections are saved in SavedState::corrections, so a restart moves no keys. OwnMetadata and
// LocalServices apply them to the weights that they announce.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "membership/member/core/core.hpp"
#include "membership/member/weights/balance_schedule.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {

class WeightBalancer {
  public:
    // `renew_ring` brings AgentCore::recorder's ring up to date. `core` must outlive this object.
    WeightBalancer(AgentCore& core, std::function<void()> renew_ring)
        : core_(core),
          renew_ring_(std::move(renew_ring)) {}

    // Call this once a second. Returns true if the corrections have changed.
    bool advance();

  private:
    bool forget_all();
    bool take_due(const std::string& service, const SharedMembers& earlier);
    [[nodiscard]] bool check_size(const std::string& service);
    bool correct(Ring ring, const std::vector<std::string>& names);

    AgentCore& core_;
    std::function<void()> renew_ring_;
    SharedMembers seen_;                               // at the last call
    std::set<std::string> too_large_;                  // the services of which the log has said so
    std::map<std::string, BalanceSchedule> schedule_;  // by service; empty: the ring of the members
};

}  // namespace memberd
