// Decides when this member may refute a claim that it is dead (PROTOCOL.md, "Returning from the
// dead").
//
// The claim may be stale, or come from a partitioned member. So this member pings up to 16 peers,
// and returns at once if two of them consider it alive (one, among at most eight members).
// Otherwise the cluster has removed it, and it returns when three quarters of the pinged peers
// answer, or the same peers answer three attempts in a row. After repeated removals it waits
// longer, so that keys move less often. If no request has reached it since its start or last
// return, it stays out until one arrives, to avoid another removal.
//
// To return, the caller refutes death() and then calls on_refuted().
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "detector/flap_damping.hpp"
#include "gossip/core/core.hpp"
#include "gossip/wire/messages.hpp"

namespace memberd {

// Invariant: `held_until_` is set exactly while this member knows of its death and delays the
// refutation. Meanwhile it alternates between attempts, in which it pings peers, and pauses.
class Removal {
  public:
    explicit Removal(Core& core) : core_(core) {}

    // Handles a claim that this member is dead. Returns true if it must not refute the claim yet.
    [[nodiscard]] bool defer_refutation(const Update& death);

    // Handles a peer's ack, which may say that this member is dead. Returns true if it may return
    // now.
    [[nodiscard]] bool on_answer(Row from, const OpenPing& ping, bool considers_self_dead);

    void on_request();
    // A peer's request says that this member is dead. This member pings that peer too: the peer may
    // still be waiting for a refutation, and may be one of the few that this member reaches.
    void on_death_reported(Row sender);

    [[nodiscard]] bool waits_to_be_reached() const { return waits_to_be_reached_; }

    // Returns true if this member may return at once.
    [[nodiscard]] bool on_timer();

    // The claim to refute in order to return.
    [[nodiscard]] Claim death() const;

    // Call this when this member has made a claim that wins over its death.
    void on_refuted();

    // After a pause, this member repeats its attempt to return, since it may have missed the acks.
    void on_resume(Duration gap);

    // The time until the present attempt to return, or the pause before the next, ends. Zero if
    // this member isn't delaying a refutation.
    [[nodiscard]] Duration held_for(Instant now) const;

    // True while this member delays the refutation of its death, but only after its first attempt
    // to return has ended.
    [[nodiscard]] bool is_held_back() const;

  private:
    [[nodiscard]] bool begin_attempt();
    [[nodiscard]] bool finish_attempt();
    [[nodiscard]] bool detect_steady_answers();
    void ask(Row peer, PingPurpose purpose, bool on_new_connection);
    void wait_until(Instant next);
    void try_again_soon();
    [[nodiscard]] Duration unless_awaited(Duration pause);
    void note_held(Duration pause, bool is_flapping);

    Core& core_;
    FlapDamping flapping_;                // lengthens the wait after repeated removals
    Instant held_until_ = kNever;         // when the present attempt or pause ends
    std::uint32_t held_incarnation_ = 0;  // the incarnation that was declared dead
    Instant paused_at_ = Instant::min();  // when the latest pause began that peers can learn
    bool is_removed_ = false;             // the peers have confirmed that this member is dead
    bool is_awaited_ = false;  // a peer will believe the death unless this member refutes it soon
    // Peers answer, but this member stays out until a request arrives.
    bool waits_to_be_reached_ = false;
    bool is_reached_ = false;  // a request has arrived since the start or the last return
    // The current attempt to return. While it waits for acks, held_until_ is their deadline.
    bool is_asking_ = false;
    Instant asked_at_ = kNever;         // when the attempt's pings were sent
    std::size_t asked_count_ = 0;       // how many peers were pinged
    std::size_t answer_count_ = 0;      // how many of them have answered in time
    std::vector<Row> reachable_;        // the peers that have answered since the last attempt began
    std::vector<Row> alive_reporters_;  // the peers whose last ack considered this member alive
    // For how many attempts in a row the same peers have answered, and which answered the last.
    int steady_attempts_ = 0;
    std::vector<Row> answered_before_;
    // The attempts since the death, or since flap damping began to keep this member out. The pause
    // between attempts grows with their number.
    int attempts_ = 0;
};

}  // namespace memberd
