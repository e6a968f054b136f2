// Local health (Lifeguard, Dadgar et al. 2018): a member that gets no answers is probably at fault
// itself, so it is in doubt and accuses no member. PROTOCOL.md, "Local health", has the rules.
//
// Only answers end a doubt: other messages prove that this member can receive, not that it can
// send. After a pause or a late timer, the member is in doubt until the next answer.
//
// If the doubt lasts and no message arrives, the member considers itself alone and shows all peers
// as dead, so that applications can go on. With c peers, this *sole survivor's wait* is doubt_max x
// ceil(log2(c + 1)), because the more peers would have to have failed at once, the likelier it is
// that the member itself is partitioned.
//
// No allocation, every operation O(1). Not thread-safe. `now` must never fall.
#pragma once

#include <cstdint>

#include "detector/base/time.hpp"

namespace memberd {

struct LocalHealthSettings {
    Duration silence{};    // the doubt time: the doubt begins after this long without an answer
    Duration doubt_max{};  // a sole survivor's wait for each doubling of the cluster's size
    Duration stall_min{};  // a shorter delay of this process's timers causes no doubt
};

// How long a member with this many peers stays in doubt before it considers itself alone.
Duration survivor_wait(const LocalHealthSettings& settings, std::uint32_t peers);

enum class DoubtReason : std::uint8_t {
    None,
    Silence,   // no request was answered within the doubt time
    Pause,     // the process stood still for so long that it has closed its connections
    LateLoop,  // a timer fired at least `stall_min` late
    HeldBack,  // set by the failure detector: the member waits to return from the dead
};

// Invariant: the member is healthy, in doubt, or alone, and never two of these. It is alone only if
// it has had neither an answer nor any other message for at least the doubt time.
class LocalHealth {
  public:
    // `settings` must outlive this.
    explicit LocalHealth(const LocalHealthSettings& settings);

    // The number of live peers; 0 counts as 1. Call this before a silence begins.
    void set_peer_count(std::uint32_t peers) { wait_ = survivor_wait(*settings_, peers); }

    // Sets the doubt time, which load stretches.
    void set_doubt_after(Duration silence) { doubt_after_ = silence; }

    // This member has sent a ping or ping-req to any peer.
    void on_request_sent(Instant now);

    // A request was answered after `round_trip` (>= 0). Returns true if that ends a silence of at
    // least the doubt time. The caller must then drop its suspicions, because this member may have
    // been partitioned.
    [[nodiscard]] bool on_answer(Instant now, Duration round_trip);

    // All unanswered requests went to members that are restarting, so they are no sign of a fault.
    void excuse_requests() { unanswered_since_ = kNever; }

    // Skips the sole survivor's wait for the present silence, as when all peers refuse connections.
    // The member is then alone as soon as the doubt time is over. A call within the first half of
    // `settings.silence` has no effect.
    void skip_wait(Instant now) { skipped_at_ = now; }

    // Since when the member has had neither an answer nor any other message. kNever if no request
    // is unanswered, or if skip_wait() has taken effect.
    [[nodiscard]] Instant waiting_since() const;

    // Call this when all peers that this member observes are restarting, and the first is due back
    // at `until`. This member doesn't consider itself alone before then.
    void await_restarts(Instant until) { restarts_due_at_ = until; }

    // A peer has sent a message, which need not be an answer.
    void on_message(Instant now) { heard_at_ = now; }

    // The process was paused, or ran late, for `gap` until now. That time doesn't count as time
    // without an answer. Unless `reason` is None, the member is in doubt until the next answer.
    void on_stall(Instant now, Duration gap, DoubtReason reason);

    [[nodiscard]] DoubtReason doubt(Instant now) const;

    // True if the member is alone: its doubt has lasted for the whole wait, and no peer has sent a
    // message since.
    [[nodiscard]] bool is_survivor_wait_over(Instant now) const;

    // Since when no request of this member has been answered; kNever if none is waiting.
    [[nodiscard]] Instant unanswered_since() const { return unanswered_since_; }

    [[nodiscard]] bool awaits_restarts(Instant now) const { return now < restarts_due_at_; }

    // When the doubt next begins or ends if no input arrives; kNever if it doesn't.
    [[nodiscard]] Instant next_change(Instant now) const;

  private:
    [[nodiscard]] bool is_silent(Instant now) const;
    [[nodiscard]] Instant survivor_wait_ends_at() const;

    const LocalHealthSettings* settings_;
    Duration doubt_after_;  // the doubt time under the present load
    Duration wait_;  // how long the doubt lasts, at this cluster size, until the member is alone
    // No request that was sent after this time has been answered; kNever if the latest one has. A
    // stall moves it forward, so that the time of the stall doesn't count.
    Instant unanswered_since_ = kNever;
    // The send time of the latest request. It tells whether an answer leaves a later request open.
    Instant last_sent_ = kNever;
    // The latest message from a peer, which restarts the wait. A long stall moves it forward.
    Instant heard_at_ = Instant::min();
    Instant skipped_at_ = Instant::min();  // the latest call of skip_wait()
    // All subjects are restarting until then, so the member isn't alone any earlier.
    Instant restarts_due_at_ = Instant::min();
    // Pause or LateLoop from a long stall until the next timely answer; otherwise None.
    DoubtReason stall_ = DoubtReason::None;
};

}  // namespace memberd
