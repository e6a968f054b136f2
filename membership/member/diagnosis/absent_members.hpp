// Decides which absent members outlast their records, and which addresses this member dials besides
// its seeds. PARTITIONS.md has the table that this class carries out.
//
// Invariant: time alone ends no partition. While lost_members() names a permanent member, the
// engine keeps its record, the next run knows of it, and with encryption keys it is dialled. At
// least one side of a partition is no larger than the other, so the sides find each other again.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "membership/member/core/core.hpp"

namespace memberd {

class AbsentMembers {
  public:
    // `core` must outlive this object.
    explicit AbsentMembers(AgentCore& core);

    // Call this once a second. Returns true if dialled() has changed.
    bool tick();

    // The peers of the last run, and the lost members that the engine no longer pings.
    [[nodiscard]] const std::vector<Endpoint>& dialled() const { return dialled_; }

    // True for a peer's address of the last run that this run has neither listed nor forgotten.
    [[nodiscard]] bool is_unseen(const Endpoint& address) const {
        return unseen_.contains(address);
    }

    // `memberctl forget`. Returns false unless `name` is a lost member, or an unseen address.
    bool forget(const std::string& name);

    // Adds to the answer of the op `info`.
    void add_to(Document& info) const;

  private:
    struct Entry {
        LostMember member;
        Instant outnumbered_at = kNever;  // since when lost_members() hasn't named it
    };

    void read_changes();
    void drop_address(const Endpoint& address);
    [[nodiscard]] std::vector<LostMember> find_lost() const;
    void update_entries();
    [[nodiscard]] std::vector<Endpoint> find_dialled() const;

    AgentCore& core_;
    SharedMembers seen_;  // at the last tick()
    Instant next_check_ = Instant::min();
    std::map<std::string, Entry> entries_;  // by name
    std::vector<Endpoint> last_peers_;      // of the last run, in its order
    std::set<Endpoint> unseen_;             // those of them that this run has never listed
    std::vector<Endpoint> dialled_;
};

}  // namespace memberd
