// Decides how long the member table keeps the records of dead and left members, and how many.
//
// Such a record stays for its retention time, so that a stale claim can't revive the member. The
// sweep then deletes it. Claims asks this class before it adds a record, so that the table stays
// within the limits below. Rules: PROTOCOL.md, "How long to keep a record".
#pragma once

#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "detector/base/time.hpp"
#include "gossip/claims/removed_members.hpp"
#include "gossip/core/core.hpp"
#include "gossip/members/member.hpp"
#include "gossip/wire/messages.hpp"

namespace memberd {

// A member keeps at most this many records, and refuses claims about further names, so that a peer
// can't fill its memory with invented members.
inline constexpr std::uint32_t kRecordCountMax = 65'536;
// The periodic sweep deletes the records of dead members beyond this many. That is the size of the
// largest tested cluster, so no partition reaches the limit. Between sweeps, the table accepts the
// deaths of unknown members until it has twice as many.
inline constexpr std::uint32_t kDeadCountMax = 10'000;

class RecordRetention {
  public:
    // `core` must outlive this object.
    explicit RecordRetention(Core& core) : core_(core) {}

    [[nodiscard]] Duration retention_of(MemberState state) const;
    [[nodiscard]] bool has_room_for(MemberState state) const;
    // True if the update is the death of a member that the next sweep would delete as surplus.
    [[nodiscard]] bool is_surplus(const Update& update) const;

    Row recall_removal(const Update& update);
    // Takes a member off the member list, but keeps its record.
    void unlist(Row row, MemberState previous);

    [[nodiscard]] RemovedMembers& removed() { return removed_; }

    // Deletes expired records, and the dead members beyond kDeadCountMax. O(n).
    void sweep();

  private:
    using DeadRank = std::pair<std::uint64_t, std::uint64_t>;  // the generation and the name's key

    void erase(std::span<const Row> rows);
    void add_surplus(std::vector<Row>& dead, std::vector<Row>& expired);

    Core& core_;
    RemovedMembers removed_;
    // The lowest DeadRank among the kDeadCountMax dead members that the last sweep chose to keep;
    // zero if fewer were dead. While the table has at least that many, this member adds no unknown
    // dead member of lower rank.
    DeadRank lowest_kept_;
};

}  // namespace memberd
