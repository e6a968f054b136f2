// Finds peers that run with another number of replicas. Such instances disagree on the replica
// sets, so writes would miss replicas.
//
// An owner prevails over an instance without keys, and otherwise the lower name prevails. An
// instance serves no key while a peer with other `copies` is an owner.
#pragma once

#include <cstddef>
#include <string>

#include "membership/client/handoff/session_state.hpp"

namespace memberd::handoff {

class CopiesConflict {
  public:
    explicit CopiesConflict(std::size_t copies) : copies_(copies) {}

    // Call this after each change of the session's ring or peers. `self` names this instance.
    void update(const SessionState& session, const std::string& self);

    [[nodiscard]] bool is_with_owner() const { return is_with_owner_; }

    // A peer that prevails over this instance, or "".
    [[nodiscard]] const std::string& refused_by() const { return refused_by_; }

  private:
    std::size_t copies_;
    bool is_with_owner_ = false;
    std::string refused_by_;
};

}  // namespace memberd::handoff
