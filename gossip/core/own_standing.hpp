// Where this member stands in the cluster: its states, what it does in each, and what ends each.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <variant>

#include "detector/base/time.hpp"

namespace memberd {
namespace standing {

// The death is under a second old. This member lets it spread: peers would otherwise still call
// this member alive, and it would escape flap damping.
// Next: Asking.
struct Settling {
    Instant until;
};

// An attempt to return. This member has pinged up to 16 peers to test its own network, because a
// member that loses most messages would be declared dead again and again. The attempt ends when all
// have answered, or at `until`. It succeeds if three quarters have answered, or the same peers have
// answered three attempts in a row.
// Next, by the first rule that applies:
// * Pausing, if the attempt has failed.
// * Pausing, if no request has reached this member since its start or last return. Peers that can't
//   connect to it would only declare it dead again.
// * Damped, once for each death, if this member has returned from another removal lately.
// * Otherwise this member refutes its death.
struct Asking {
    Instant until;
    std::size_t asked_count = 0;
    std::size_t answer_count = 0;
};

// The time between two attempts. It doubles with each failed attempt, up to 16 probe periods.
// Next: Asking. That comes early when a first answer shows that a partition has healed, when the
// awaited request arrives, when a peer waits for the refutation, or after a pause of this process.
struct Pausing {
    Instant until;
    bool follows_silence = false;  // No peer answered the last attempt.
};

// Flap damping: the cluster has removed this member repeatedly, and each return moves keys. The
// agent gives up this member's keys for this time, and ends the state early by announcing that.
// Next, without that announcement: Asking.
struct Damped {
    Instant until;
};

// This member has heard that it was declared dead, and defers the refutation until it knows that it
// is fit to return (PROTOCOL.md, "Returning from the dead"). Meanwhile it answers all messages, but
// gossips only the joins and restarts that it hears of, and the departures that it has seen itself.
//
// It never gets here, and refutes at once, unless it has listed two of the accusers as alive ever
// since the death: a lone accuser may be at fault, and dead ones were beyond a partition.
//
// In any step, it refutes the death as soon as two peers that it has pinged consider it alive (one,
// among at most eight members), or no peer is left to ask. New metadata refutes the death too.
struct DeclaredDead {
    using Step = std::variant<Settling, Asking, Pausing, Damped>;

    Step step;                      // begins with Settling, or for an older death with Asking
    std::uint32_t incarnation = 0;  // the highest that was declared dead
    int ended_attempts = 0;         // since the death, or since Damped began
    bool is_confirmed = false;      // An attempt has succeeded, and flap damping has counted it.
    // An attempt has succeeded, but no request has arrived. Until one does, this member announces
    // no new metadata, except a new address.
    bool waits_to_be_reached = false;

    [[nodiscard]] Instant deadline() const {
        return std::visit([](const auto& present) { return present.until; }, step);
    }
};

}  // namespace standing

struct OwnStanding {
    // Empty while this member knows of no death that it has yet to refute. Only Removal writes it.
    std::optional<standing::DeclaredDead> declared_dead;

    [[nodiscard]] bool defers_refutation() const { return declared_dead.has_value(); }

    // True if the first attempt to return has ended without a return. This member then accuses no
    // peer, and its agent tells programs that the cluster has removed it.
    [[nodiscard]] bool is_held_back() const {
        return declared_dead && (declared_dead->ended_attempts > 0 || declared_dead->is_confirmed);
    }

    [[nodiscard]] bool waits_to_be_reached() const {
        return declared_dead && declared_dead->waits_to_be_reached;
    }
};

}  // namespace memberd
