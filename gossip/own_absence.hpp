// Decides from this member's own evidence that peers may have owned its keys, and counts a return
// when it regains contact. Programs then drop what they have cached (SUBSCRIBERS.md).
//
// Invariant: if peers have shown this member as dead while it was in no majority, it counts a
// return when it is in contact with them again, whatever they remember. A peer can have done so in
// three ways:
//
// 1. After a sole survivor's wait, without a claim. This member was then paused or unanswered for
//    almost as long. A peer whose connections are refused skips that wait, so a short silence is
//    enough if this member's connections were refused too.
// 2. After the base silence: by a claimed death, or with the profile `pair`. The peer then reports
//    the death with its first ack (see OutbidDeaths), and OwnClaim counts the return. A peer that
//    has restarted may have forgotten it, so a short silence is enough if that peer's ack ends it.
// 3. From the other side of a partition, while this member's own side answered. This member has
//    then lost at least half of the members.
//
// Other short silences count no return. The peer's ack shows that it took no key, and a needless
// return would empty caches at packet loss, and cost keep() the keys that it is handing off.
//
// This assumes that no peer has a shorter survivor's wait than this member. It also needs evidence
// on one side. There is none if the peers forget the death, and either this member has crashed
// too, or they are back before it has noticed the outage: from three members on, that takes up to
// idle_probe_gap longer for it than for them. A peer before 0.10.0 reports no unclaimed death, so
// a short outage in which only that peer's connections are refused goes unnoticed.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <vector>

#include "gossip/claims/claims.hpp"
#include "gossip/core/core.hpp"
#include "gossip/detection/detection.hpp"

namespace memberd {

class OwnAbsence {
  public:
    // The arguments must outlive this object.
    OwnAbsence(Core& core, OwnClaim& own_claim, const Removal& removal, Detection& detection);

    // Call these before and after each input of the engine. `awaits_peer` as in Joining.
    void begin_input();
    void end_input(bool awaits_peer);

    void on_event(const MembershipEvent& event);
    // A live peer has answered a ping that this member sent at `sent`.
    void on_ack(Row peer, Instant sent);

    // For the table of a restart: the keys of the members whose loss has cost this member its
    // majority. Empty if it has kept its majority.
    [[nodiscard]] std::vector<std::uint64_t> lost_majority() const;
    // True if the next run must count a return at its first ack.
    [[nodiscard]] bool is_return_due() const;
    // Continues the last run. Peers ignore this member's silence until `grace_end`.
    void inherit(std::span<const std::uint64_t> lost, bool is_return_due, Instant grace_end);

  private:
    // A time in which this member is paused, or gets no answer.
    struct Silence {
        Instant since = kNever;
        std::set<Row> restarted{};  // peers that may have forgotten this member's death
    };

    [[nodiscard]] bool has_lasted(Duration length) const;
    [[nodiscard]] bool has_majority() const;
    [[nodiscard]] bool was_absent() const;
    void begin_silence(Instant since);
    void end_silence();
    void follow_silence(bool awaits_peer);
    void follow_losses();
    void note_return(Duration healing);

    Core& core_;
    OwnClaim& own_claim_;
    const Removal& removal_;
    Detection& detection_;

    Silence silence_;
    Instant in_contact_at_;  // no silence begins earlier
    Instant grace_end_ = Instant::min();
    bool seeks_known_peers_;    // it knows none of the peers that its last run had
    bool is_answered_ = false;  // in the present input
    bool was_silent_ = false;   // for long enough, since the last return

    std::map<std::uint64_t, Instant> lost_;  // by key: when the peer was first shown as dead
    Instant next_expiry_;
    Instant heals_until_ = Instant::min();  // the last return covers the losses until then
    bool was_in_minority_ = false;          // since the last return

    std::uint64_t returns_seen_ = 0;
};

}  // namespace memberd
