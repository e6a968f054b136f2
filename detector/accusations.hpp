// The accusations that this member has made or received. An accusation expires unless its accuser
// repeats it, so a death rests only on current evidence (PROTOCOL.md, "The rule").
//
// Not thread-safe. Every call is O(accusations).
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "detector/base/member_id.hpp"
#include "detector/base/time.hpp"

namespace memberd {

// The accuser in this member's own accusations. The detector doesn't know this member's real id.
inline constexpr MemberId kThisMember = kNoMember - 1;

// Invariant: the list has at most one entry for each pair of subject and accuser, so an accuser
// that repeats itself counts once towards the quorum. A full list ignores further pairs.
class Accusations {
  public:
    // Adds or renews an accusation. Returns true if the list has gained an entry, whose end one of
    // the next three functions will report.
    bool add(MemberId subject, MemberId accuser, Instant expires_at);

    // These three return the subjects that have lost their last accuser.
    std::vector<MemberId> expire(Instant now);
    std::vector<MemberId> withdraw(MemberId subject, MemberId accuser);
    // Drops the accusations against the member, and those that it has made.
    std::vector<MemberId> forget(MemberId member);

    [[nodiscard]] bool is_accused(MemberId subject) const;
    [[nodiscard]] std::vector<MemberId> accusers_of(Instant now, MemberId subject) const;

    [[nodiscard]] std::size_t size() const { return list_.size(); }

    [[nodiscard]] Instant next_expiry() const;

  private:
    static constexpr std::size_t kAccusationsMax = 4096;

    struct Accusation {
        MemberId subject = kNoMember;
        MemberId accuser = kNoMember;
        Instant expires_at;
    };

    template <typename Predicate>
    std::vector<MemberId> drop(Predicate is_over);

    std::vector<Accusation> list_;
};

}  // namespace memberd
