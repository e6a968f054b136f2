// Where this member stands in the cluster: its states, what it does in each, and what ends each.
// gossip/README.md has a diagram. The standing has two halves, which change independently:
//
// * Has this member given up on its peers? It is Connected, CutOff or Regrown.
// * Have its peers given up on this member? If it has heard so, it is DeclaredDead.
//
// For example, a member loses its network. Its peers declare it dead after about 3 s, but it can't
// know that. After about 5 s it is in doubt, and accuses no peer.
//
// * If the network returns soon, the member hears of its death, and is DeclaredDead. It tests its
//   network, and refutes the death. That counts as a removal.
// * If the outage lasts, the member becomes CutOff, and is alone. A peer's first message then tells
//   it of its death, which it refutes at once, and makes it Connected again.
//
// Whatever its states were, a member whose keys peers may have owned tells its programs so when it
// is back. A refuted death is one reason; gossip/own_absence.hpp has the others.
//
// The times here are those of the profile `lan`, whose probe period is 1 s.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <variant>
#include <vector>

#include "detector/base/time.hpp"
#include "gossip/table/member_table.hpp"

namespace memberd {
namespace standing {

// The usual state. This member accuses silent peers, and gossips the deaths that a quorum declares.
// So each large side of a partition stays Connected, and declares the other side dead.
//
// If no peer answers, or fewer than an eighth of the asked ones do, this member may be at fault
// itself. It is then *in doubt*: it shows silent peers as suspect, but accuses none. When the
// answers return, it drops its suspicions. The doubt isn't stored here, because it follows from the
// times of the answers (LocalHealth, RollCall).
//
// Next: CutOff, after a wait of 10 s (`doubt_max`) for each doubling of the cluster's size. That
// is 10 s in a pair, 20 s with three or four members, and 70 s with 100. The wait begins with the
// doubt, and one of these must hold throughout:
// * No peer sends a message. This member skips the wait if all peers refuse connections.
// * Fewer than a quarter of the members answer its roll call, and no further ones turn up.
struct Connected {};

// This member is alone, or in a small group. It can't know whether the others have failed or it is
// partitioned from them. It shows them as dead, so that applications can go on. But it changes no
// claim and gossips no death, so that nothing false spreads when the partition heals. Such members
// are *missing*. The observer rings leave them out, so the group works as a cluster of its own.
// This member keeps pinging the missing members, and shows each that it hears from as alive.
//
// Next: Regrown, when the group has an eighth of the live members, or none is missing. If one
// returning member sufficed, all would be shown as alive, and as dead again after another wait.
struct CutOff {
    bool may_have_healed = false;  // A missing member has turned up without a restart.
    bool has_grown = false;        // A missing member has been shown again since the last message.
    std::vector<Row> returned{};   // missing members that are back, of which the group must be told
    Instant next_report{};         // the earliest time at which the group is told of another one
};

// The group is no longer small. That proves no healed partition, because new or restarted members
// may have made it large. This member still shows the missing members as dead, but observes them
// again, and so declares their deaths in the usual way.
//
// Next: Connected, if a missing member has turned up without a restart, or none is missing. After a
// healed partition that is at once. This member then shows all missing members as alive, except its
// own subjects, which must answer first, and those that it has missed for very long
// (gossip/unconfirmed_records.hpp). Or CutOff again, by the rules of Connected.
struct Regrown {
    bool may_have_healed = false;  // as in CutOff
};

// This member has heard of its own death, and defers the refutation until it knows that it is fit
// to return (PROTOCOL.md, "Returning from the dead"). Meanwhile it answers all messages, but
// gossips only joins, restarts, and what it knows at first hand.
//
// It enters this state only if it has considered two of the accusers alive ever since the death;
// missing members count as alive here. Otherwise it refutes at once: a lone accuser may be at
// fault, and accusers that it has itself held dead were beyond a partition. It also refutes at once
// if it is alone, and so has no peer to ask. Flap damping counts none of these deaths.
//
// The state ends with a refutation. Asking has the usual way there. In any step, this member also
// refutes if two peers that it has pinged consider it alive (one, among at most eight members), if
// it becomes alone, or by announcing new metadata.
struct DeclaredDead {
    // The death is under a second old. This member lets it spread: peers would otherwise still call
    // this member alive, and it would escape flap damping.
    //
    // Next: Asking.
    struct Settling {
        Instant until;
    };

    // An attempt to return. This member has pinged up to 16 peers to test its own network, because
    // a member that loses most messages would be declared dead again and again. The attempt ends
    // when all have answered, or at `until`. It succeeds if three quarters have answered, or the
    // same peers have answered three attempts in a row.
    //
    // Next, by the first rule that applies:
    // * Pausing, if the attempt has failed.
    // * Pausing, if no request has reached this member since its start or last return. Peers that
    //   can't connect to it would only declare it dead again.
    // * Damped, once for each death, if this member has returned from another removal lately.
    // * Otherwise this member refutes its death.
    struct Asking {
        Instant until;
        std::size_t asked_count = 0;
        std::size_t answer_count = 0;
    };

    // The time between two attempts. It doubles with each failed attempt, up to 16 probe periods.
    //
    // Next: Asking. That comes early when a first answer shows that a partition has healed, when
    // the awaited request arrives, when a peer waits for the refutation, or when this process has
    // been paused.
    struct Pausing {
        Instant until;
        bool follows_silence = false;  // No peer answered the last attempt.
    };

    // Flap damping: the cluster has removed this member repeatedly, and each return moves keys. The
    // agent therefore gives up this member's keys until `until`. It soon announces that in new
    // metadata, so the member is back early, but without its keys. Damping lasts 60 s after the
    // second removal and 10 min after each later one, unless 10 min have passed since the return.
    //
    // So that every key has an owner, the member keeps its keys on a ring where too few other
    // owners would remain, and takes them back if it becomes alone.
    //
    // Next, without that announcement: Asking.
    struct Damped {
        Instant until;
    };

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
    // Only Isolation writes it.
    std::variant<standing::Connected, standing::CutOff, standing::Regrown> contact;
    // Empty while this member knows of no death that it has yet to refute. Only Removal writes it.
    std::optional<standing::DeclaredDead> declared_dead;

    [[nodiscard]] bool is_connected() const {
        return std::holds_alternative<standing::Connected>(contact);
    }

    [[nodiscard]] bool is_cut_off() const {
        return std::holds_alternative<standing::CutOff>(contact);
    }

    // True if this member shows all peers as dead, because it is or was cut off from them.
    [[nodiscard]] bool is_alone(const MemberTable& table) const {
        return (is_cut_off() || table.missing() > 0) && table.in_rings() == 1;
    }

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
