// Turns a callback's backlog into MemberChanges, and finds the keys that each has moved. Python's
// view/members.py has the same rules.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "membership/base/lazy.hpp"
#include "membership/client/subscription/followed_members.hpp"
#include "membership/member_ring.hpp"
#include "membership/ring/change.hpp"

namespace memberd {

// The rings before and after some changes, which reweight each member at most once. So a mass
// failure costs one ring, and its keys move once, to a survivor. Compares the rings only on demand.
// Any thread may use it.
class MemberRingStep {
  public:
    MemberRingStep(std::shared_ptr<const MemberSet> before, std::shared_ptr<const MemberSet> after)
        : before_(std::move(before)),
          after_(std::move(after)) {}

    // `cause` names the member whose change has moved the keys.
    [[nodiscard]] std::vector<MemberMove> moves(const std::string& cause) const;
    [[nodiscard]] std::optional<MemberMove> move_of(std::uint64_t key_hash,
                                                    const std::string& cause) const;

  private:
    [[nodiscard]] const std::string& cause_of(const MovedRange& range) const;
    [[nodiscard]] MemberMove move_for(const MovedRange& range) const;

    const std::shared_ptr<const MemberSet> before_;
    const std::shared_ptr<const MemberSet> after_;
    Lazy<std::map<std::string, std::vector<MemberMove>>> moves_;  // by cause
};

// What one callback has seen. Use from that callback's thread.
class MemberChangeReader {
  public:
    // Empties the backlog, unless next() still has changes, as after a callback has thrown. Returns
    // false if there is nothing to read. O(1); needs ClusterCore::mutex.
    bool refill(MemberBacklog& backlog);
    std::optional<MemberChange> next();

  private:
    void catch_up();
    void read_step();

    std::shared_ptr<const MemberSet> known_ =
        std::make_shared<const MemberSet>();  // after `ready_`
    std::deque<MemberChange> ready_;
    MemberBacklog unread_;
};

}  // namespace memberd
