// Finds out whether a starting member has the whole member list, with all service instances
// (PROTOCOL.md, "Having the whole list").
//
// A member has a peer's list if their view digests are equal. Under constant churn they may never
// be, so a whole sync that brings no new member and no first service list counts too.
//
// That peer may be starting itself, and know only a part of the cluster. So each ack has a number,
// the sender's `gap`. It is 0 if the sender has finished its start. Otherwise it is the distance to
// the nearest member that still waits for a seed or a list: 1 if the sender waits itself, else one
// more than the least gap of its peers. If all members boot together, soon none waits. The gaps
// then count up, as in distance-vector routing, and a gap above the limit ends the check.
//
// Invariant: from a page that announces more records until this member has a peer's whole list,
// `lacks_pages` is true, and the check goes on. No timeout ends that, not even the end of the
// start. If the page's sender fails, the next ack of another member begins a sync with that member.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "gossip/anti_entropy/anti_entropy.hpp"
#include "gossip/core/core.hpp"

namespace memberd {

// Invariant: at most one round runs at a time, and `peers_` has each member at most once.
class ListCheck {
  public:
    // Both must outlive this object.
    ListCheck(Core& core, AntiEntropy& anti_entropy) : core_(core), anti_entropy_(anti_entropy) {}

    void set_phase(StartPhase phase);

    // Call this before applying each update of a welcome or a sync.
    void on_record(const Update& update);
    // Call this after answering a join, a welcome, or a sync that has items or updates.
    void on_sync(Row sender);
    void on_ack(const Ack& ack, const Envelope& envelope, Row sender);
    void on_timer(const Timer& timer);

    [[nodiscard]] std::uint64_t gap() const;
    [[nodiscard]] ListProgress progress() const;

    // True while this member is starting.
    [[nodiscard]] bool is_on() const { return phase_ != StartPhase::Over; }

    // True while this member is starting, and no peer that has finished its own start has answered.
    [[nodiscard]] bool needs_seeds() const { return is_on() && !has_informed_peer_; }

  private:
    struct Peer {
        Row member = kNoRow;
        std::uint64_t gap = 1;  // from its latest ack
        // When this member pinged it; Instant::min() once it has answered.
        Instant polled_at = Instant::min();
    };

    // Repeated syncs with one peer, until a sync brings nothing new. No message marks the end of a
    // sync, so this member sends a ping after it. The peer answers in order: if the ack arrives
    // with no sync message before it, the sync has ended.
    struct Round {
        Peer peer;                   // with the gap that it had when the round began
        std::uint32_t sequence = 0;  // of the ping whose ack is awaited
        Instant pinged_at{};
        bool is_busy = false;  // a sync message has arrived since that ping
        // Another sync must follow, because the present one has brought a new member or service
        // list, or has ended early at a page of known records.
        // It is true at first, because the round begins by waiting for the rest of the welcome.
        bool has_news = true;
        // The peer has answered the present sync, and has shown no member that this one lacks.
        // Otherwise a sync without news may only have lost a message.
        std::optional<bool> is_complete = {};
    };

    [[nodiscard]] bool needs_list() const {
        return lacks_pages_ || (is_on() && !progress_.is_whole);
    }

    void note_page(Row sender);
    bool note_peer(const Peer& peer);
    [[nodiscard]] bool settles_pages(const Peer& peer) const;
    void note_list_of(const Peer& peer);
    void continue_round();
    void ping_in_round();
    std::uint32_t ping(Row member);
    void poll();
    void poll_soon();

    Core& core_;
    AntiEntropy& anti_entropy_;
    StartPhase phase_ = StartPhase::Over;
    std::vector<Peer> peers_;  // the peers whose gaps determine this member's own
    std::optional<Round> round_;
    ListProgress progress_;
    Instant grown_at_;            // when the gap or the number of peers last grew
    Instant next_poll_ = kNever;  // when this member next pings starting peers for their gaps
    // A long member list is arriving. When it has ended, this member pings all `peers_` again.
    bool awaits_pages_ = false;
    Instant next_round_ = Instant::min();  // no round begins earlier
    Row page_sender_ = kNoRow;             // of the latest page, while `lacks_pages_`
    bool lacks_pages_ = false;
    bool has_started_ = false;        // The engine's caller uses this check.
    bool has_informed_peer_ = false;  // a peer that has finished its start has answered
};

}  // namespace memberd
