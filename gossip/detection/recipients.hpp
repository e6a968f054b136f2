// Chooses the members to which an observer sends its ping-reqs and accusations.
//
// A handshake costs as much CPU time as about ten messages, so under load the observer prefers
// members that it is connected to. Otherwise its handshakes would delay acks, and cause further
// suspicions. A call is O(K n), for n members with K observers each. Rules: PROTOCOL.md, "Helpers"
// and "Load".
#pragma once

#include <vector>

#include "detector/failure_detector.hpp"
#include "gossip/core/core.hpp"
#include "gossip/detection/roll_call.hpp"

namespace memberd {

class Recipients {
  public:
    // The arguments must outlive this.
    Recipients(Core& core, const FailureDetector& detector, RollCall& roll_call)
        : core_(core),
          detector_(detector),
          roll_call_(roll_call) {}

    [[nodiscard]] std::vector<Row> of_ping_req(const detector::Action& action);
    [[nodiscard]] std::vector<Row> of_accusation(const detector::Action& action) const;

  private:
    [[nodiscard]] std::vector<Row> other_observers_of(Row suspect) const;

    Core& core_;
    const FailureDetector& detector_;
    RollCall& roll_call_;
};

}  // namespace memberd
