// Chooses the members to which an observer sends its ping-reqs and accusations.
//
// A handshake costs as much CPU time as about ten messages, so under congestion and in a mass
// failure, the observer prefers members that it is connected to. Otherwise its handshakes would
// delay acks, and cause further suspicions. A call is O(K n). Rules: detector/README.md, "Details"
// and "Mass failure".
#pragma once

#include <optional>
#include <vector>

#include "detector/failure_detector.hpp"
#include "gossip/core/core.hpp"
#include "gossip/detection/observed_members.hpp"

namespace memberd {

class Recipients {
  public:
    // The arguments must outlive this.
    Recipients(Core& core, const FailureDetector& detector, ObservedMembers& subjects)
        : core_(core),
          detector_(detector),
          subjects_(subjects) {}

    [[nodiscard]] std::vector<Row> of_ping_req(const detector::Action& action);
    [[nodiscard]] std::vector<Row> of_accusation(const detector::Action& action) const;

  private:
    [[nodiscard]] std::vector<Row> other_observers_of(Row suspect) const;
    [[nodiscard]] std::optional<std::vector<Row>> in_mass_failure(Row suspect) const;

    Core& core_;
    const FailureDetector& detector_;
    ObservedMembers& subjects_;
};

}  // namespace memberd
