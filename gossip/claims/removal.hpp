// Decides when this member may refute a claim that it is dead (PROTOCOL.md, "Returning from the
// dead"). This class makes the transitions of standing::DeclaredDead; core/own_standing.hpp has the
// steps and their rules.
//
// To return, the caller refutes death() and then calls on_refuted().
#pragma once

#include <variant>
#include <vector>

#include "detector/flap_damping.hpp"
#include "gossip/core/core.hpp"
#include "gossip/wire/messages.hpp"

namespace memberd {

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

    // Returns true if this member may return at once.
    [[nodiscard]] bool on_timer();

    // The claim to refute in order to return. Requires OwnStanding::defers_refutation().
    [[nodiscard]] Claim death() const;

    // Call this when this member has made a claim that wins over its death.
    void on_refuted();

    // After a pause, this member repeats its attempt to return, since it may have missed the acks.
    void on_resume(Duration gap);

  private:
    using Settling = standing::DeclaredDead::Settling;
    using Asking = standing::DeclaredDead::Asking;
    using Pausing = standing::DeclaredDead::Pausing;
    using Damped = standing::DeclaredDead::Damped;

    // What this member has learnt by pinging its peers since it heard of its latest death.
    struct Inquiry {
        Instant asked_at = kNever;         // when the latest attempt's pings were sent
        std::vector<Row> reachable;        // the peers that have answered since then
        std::vector<Row> alive_reporters;  // the peers whose last ack considered this member alive
        // For how many attempts in a row the same peers have answered, and which answered the last.
        int steady_attempts = 0;
        std::vector<Row> answered_before;
        bool is_awaited = false;  // A peer will believe the death unless it is refuted soon.
    };

    // Requires OwnStanding::defers_refutation().
    [[nodiscard]] standing::DeclaredDead& state() const { return *core_.standing.declared_dead; }

    template <typename Step>
    [[nodiscard]] Step* in() const {
        return core_.standing.defers_refutation() ? std::get_if<Step>(&state().step) : nullptr;
    }

    void enter(const standing::DeclaredDead::Step& step);
    void move_deadline(Instant until);
    void try_again_soon();
    [[nodiscard]] bool begin_attempt();
    [[nodiscard]] bool finish_attempt(Asking attempt);
    void ask(Row peer, PingPurpose purpose, bool on_new_connection);
    [[nodiscard]] bool detect_alive_reports(Row from, bool considers_self_dead);
    [[nodiscard]] bool detect_steady_answers();
    [[nodiscard]] Duration unless_awaited(Duration pause);
    void note_held(Duration pause, bool is_flapping);

    Core& core_;
    Inquiry inquiry_;
    FlapDamping flapping_;                // lengthens the wait after repeated removals
    Instant paused_at_ = Instant::min();  // when the latest pause began that peers can learn
    bool is_reached_ = false;             // a request has arrived since the start or last return
};

}  // namespace memberd
