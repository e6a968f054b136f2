// This member's evidence about one peer, in parts that each begin and end together.
//
// An optional time is empty until its event has happened. It then compares as earlier than every
// time, so `pinged_at < now - gap` also holds for a peer that has never been pinged.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "detector/accusations.hpp"
#include "detector/base/time.hpp"
#include "detector/round_trip.hpp"

namespace memberd {

// Invariant: a suspicion exists only during a silence.
struct ProbedPeer {
    // The connection that carries the pings.
    struct Connection {
        // True once a timely ack has come on it. Until then, an ack gets time for the handshake.
        bool is_proven = false;
        // True from the peer's join or return until its first timely ack. The peer may be far away,
        // so that ack gets the longest time for a handshake.
        bool is_first = false;
        // When the detector asked for it. The detector replaces none during its handshake.
        std::optional<Instant> requested_at;
        std::optional<Instant> accepted_at;  // when the peer's machine last accepted one
        std::optional<Instant> closed_at;    // when the other side last closed or refused one
    };

    // The latest pings and answers, however late these were.
    struct Traffic {
        std::optional<Instant> pinged_at;  // limits the rate of extra pings
        // The arrival of an answer to a ping or ping-req. A peer that has answered lately raises
        // the quorum for other deaths. A refused connection resets this.
        std::optional<Instant> answered_at;
        // The send time of the first ping since the last direct or indirect ack. A Silence shows a
        // failed peer, whereas this shows a partition. So even a late ack resets it, because the
        // network has carried that ack. And it stays when this member doubts its own health.
        std::optional<Instant> unheard_since;
    };

    // How long the peer's acks take.
    struct Latency {
        // The fastest recent round trip. It expires, so that a route that has become longer doesn't
        // count as load for ever.
        struct Base {
            Duration round_trip;
            Instant expires_at;
        };

        RoundTrips round_trips;      // give the probe timeout and phi
        std::optional<Base> base{};  // What an ack takes beyond it counts as load.
        // The fastest round trip ever, from which this member estimates the time of a handshake. It
        // never expires, because a peer that loses packets must not earn longer timeouts.
        Duration fastest = RoundTrips::kSampleMax;
        // The end of the last pause for which the peer had extra time. Older pings give no samples.
        std::optional<Instant> resumed_at{};
    };

    // The latest ping, of any member, that has proved the peer alive. This member answers a
    // ping-req or an accusation with an indirect ack if the sender's silence began earlier.
    struct ProofOfLife {
        // A proof counts for the send time of its ping, and not for the arrival of the ack, because
        // the peer may have died in between. This time never falls.
        Instant sent_at;
        bool is_first_hand;  // The ping was this member's own.
    };

    // Begins with a ping, and ends once no ping needs an ack any more. Only a silent peer can be
    // declared dead.
    struct Silence {
        // The send times of the unanswered pings, in ascending order, and at least one. An ack that
        // comes too late removes none.
        std::vector<Instant> pings;
        // True if the first ping had to open a connection. A death then needs a longer silence,
        // which leaves time for the handshake.
        bool began_unconnected = false;

        [[nodiscard]] Instant since() const { return pings.front(); }
    };

    // A series of refused connections. It ends with a proof of life, or when this member finds that
    // it was paused or partitioned itself.
    struct Refusals {
        Instant since;
        // The series is evidence for a death until `refusal_validity` after this, and this member
        // avoids the peer until `refusal_kept` after it.
        Instant latest_at;
        // How long the series must last for a death. An embedded member gets less than an agent.
        Duration fatal_length;
    };

    // What other members have asked or said about the peer since its last proof of life.
    struct Inquiries {
        // The members that have accused it, or sent a ping-req for it. Each gets an indirect ack.
        std::vector<MemberId> askers;
        std::optional<Instant> silent_since;  // the earliest time that an accuser has reported
    };

    // Opens when a ping is overdue. It lasts until the peer proves to be alive, announces a restart
    // or is declared dead, or until this member finds that it was at fault itself.
    struct Suspicion {
        explicit Suspicion(Instant now)
            : opened_at(now),
              next_step(now),
              next_helpers(now),
              next_accusation(now),
              judged_at(now) {}

        // The observer accuses the peer, or declares it dead, no sooner than a minimum probe
        // timeout after this, so that helpers can answer. Refused connections can shorten that.
        Instant opened_at;
        Instant next_step;  // when the observer pings the suspect again, and may ask helpers
        // The earliest time for the next round of ping-reqs. Under load, some steps have no round.
        Instant next_helpers;
        Instant next_accusation;  // the earliest time for the next accusation
        Instant judged_at;        // when the observer last checked the conditions of a death
        // The rounds of ping-reqs so far. The first asks only `helper`, if there is one.
        std::uint32_t steps = 0;
        // The accusations sent so far. Without a quorum, each repetition goes to one more helper.
        std::uint32_t accusations = 0;
        // The members that have got a ping-req. The next round asks other members.
        std::vector<MemberId> helpers;
        // The helpers that have answered. The observer recruits further accusers among them.
        std::vector<MemberId> nacked;
        bool has_noted_machine = false;  // the action MachineAnswered has been given
    };

    ProbedPeer(MemberId id, const RoundTripPrior& prior) : member(id), latency{RoundTrips(prior)} {}

    // True if this member observes the peer, and so pings it regularly. This member suspects any
    // other peer only after it has heard an accusation against that peer.
    [[nodiscard]] bool is_subject() const { return next_ping.has_value(); }

    [[nodiscard]] bool is_answering() const { return connection.is_proven && !silence; }

    [[nodiscard]] std::optional<Instant> alive_at() const {
        return proof ? std::optional(proof->sent_at) : std::nullopt;
    }

    [[nodiscard]] std::optional<Instant> silent_since() const {
        return silence ? std::optional(silence->since()) : std::nullopt;
    }

    // The age of the oldest unanswered ping. Unlike ProbedPeers::silence(), it includes this
    // member's stalls.
    [[nodiscard]] Duration ping_age(Instant now) const {
        return now - silent_since().value_or(now);
    }

    // When the silence began for this member or, if earlier, for an accuser. Requires a silence.
    [[nodiscard]] Instant paused_since() const {
        return std::min(silence->since(), inquiries.silent_since.value_or(silence->since()));
    }

    // The pings from before `time` need no ack any more. That may end the silence.
    void settle_pings_before(Instant time) {
        if (silence) {
            std::erase_if(silence->pings, [time](Instant ping) { return ping < time; });
            if (silence->pings.empty()) {
                silence.reset();
            }
        }
    }

    MemberId member;
    std::optional<Instant> next_ping;  // the next regular one, which only a subject has
    // A ping that is sent before this time begins no silence, and its ack is no proof of life. An
    // announced restart sets it to the end of the grace. An indirect ack, and the end of this
    // member's own pause or partition, set it to about the present.
    std::optional<Instant> excused_until;
    // The helper that last reached the peer for this member; the next suspicion asks it first.
    // Empty if a direct or a second-hand ack has come since.
    std::optional<MemberId> helper;

    Connection connection;
    Traffic traffic;
    Latency latency;
    Inquiries inquiries;
    std::optional<ProofOfLife> proof;
    std::optional<Silence> silence;
    std::optional<Refusals> refusals;
    std::optional<Suspicion> suspicion;
};

}  // namespace memberd
