// The constants of failure detection, one set for each kind of network, and the one function that
// adapts them to load.
//
// timing.cpp has every time that decides when something is a failure; PROTOCOL.md has the
// rules that use them. The ten values that matter most say here what raising or lowering them
// costs, with the figures of the profile `lan`. Immutable, thread-safe.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "detector/local_health.hpp"
#include "detector/round_trip.hpp"

namespace memberd {

enum class TimingProfile : std::uint8_t {
    Lan,    // one site; pauses of 2 s are normal
    Local,  // one rack or machine, fast, pauses of 1 s at most
    Wan,    // links of 50 to 100 ms one way, pauses of 4 s
    Pair,   // as Lan, but in a cluster of two, the survivor shows its peer as dead sooner
};

inline constexpr int kPhiThresholdDefault = 8;  // also the lowest
inline constexpr int kPhiThresholdMax = 32;

// See flap_damping.hpp.
struct FlapSettings {
    Duration window{};  // after this long without a removal, the count starts anew
    Duration first{};   // the wait after the second removal; >= 0
    Duration next{};    // the wait after each later removal; >= first
};

struct MembershipTiming {
    Duration leave_timeout{};     // a leave waits this long for acknowledgements
    Duration restart_grace{};     // after an announced restart, observers ignore this much silence
    Duration tombstone_window{};  // a member that has left is remembered this long
    Duration dead_window{};       // a dead member is pinged and remembered this long
    Duration contact_interval{};  // between two attempts to reach a missing seed or a dead member
    Duration join_retry_min{};    // the first retry of a join; doubles
    Duration join_retry_max{};

    Duration gossip_delay{};  // updates are collected this long before a round of gossip
    Duration gossip_gap{};    // three rounds take at least this long
    // If the last round but one is younger than this, updates go only to subjects, not observers.
    Duration gossip_storm{};
    Duration digest_settle{};            // a view that changed within this time is still converging
    Duration random_contact_interval{};  // between two pings to a random member
    Duration return_pause{};  // after a removed member's first failed attempt to return; doubles
    // A member believes a gossiped death at once only up to this age (1 s). Raising it lets more
    // false positives cross a partition that has just healed. Lowering it delays real deaths: each
    // member that hears of one too late first tells the accused, which takes 1.5 s or more.
    Duration fresh_death{};
    // For this long after a partition has healed, a member gives the accused time to refute each
    // reported death.
    Duration healing_window{};
    // The accused also gets that time for this long after a sign that this member is a bridge.
    Duration bridging_window{};
    // A member takes itself for a bridge between two sides of a partition if it reaches two peers,
    // each of which has been silent towards another member for this long.
    Duration bridged_silence{};
    FlapSettings flapping;
    // A member sends updates that it has received to its observers too, unless rounds follow each
    // other quickly. That doubles the messages but saves hops, which pays off where a hop is slow.
    bool gossips_both_ways = false;
};

// See link_monitor.hpp, and gossip/detection/inbound_check.hpp. A peer is "used" if a program on
// this machine uses one of its services.
struct LinkTiming {
    Duration probe_interval{};  // the least time between two probes of one used peer
    Duration probe_gap{};       // the least time between the probes of any two used peers
    // Multiplied by the cluster's size, this replaces `probe_interval` if the product is longer.
    Duration interval_per_member{};
    // If probing all used peers takes longer than this, the transport closes their idle connections
    // in between, so each probe must open a new one.
    Duration connected_round{};
    Duration connecting_gap{};  // the least time between two probes that open a connection
    // While the pings of two or more observers are missing, a member counts at this interval how
    // many peers reach it.
    Duration census_interval{};
    // Replaces `census_interval` if the number of missing observers has changed.
    Duration census_after_change{};
};

// See load_meter.hpp.
struct LoadTiming {
    Duration tolerated_delay{};        // a shorter delay of an ack or a timer doesn't count as load
    Duration unknown_response_time{};  // the response time to assume until peers have answered
    Duration sample_kept{};            // how long a measured delay counts
    Duration averaged_over{};          // the time constant of the delays' moving average
    // The moving average counts a longer delay as this long, so that an extreme one soon fades.
    Duration delay_max{};
    Duration base_round_trip_kept{};  // a longer route counts as load for at most this long
};

struct Timing {
    // The probe period: each member receives one ping in this time (1 s). Raising it saves idle
    // traffic, but a silent failure goes unnoticed for up to that long. Lowering it costs messages
    // and CPU time, and shortens the many times that with_periods() derives from it.
    Duration period{};
    // The least probe timeout (0.3 s). Raising it delays the indirect probes, which then have fewer
    // rounds to find a route before the death. Lowering it below TCP's retransmission timeout
    // (0.2 s) makes each lost packet open a suspicion, which costs ping-reqs and handshakes.
    Duration probe_timeout_min{};
    // The lower bound of Timeouts::ack_limit, which in turn is the longest probe timeout.
    Duration probe_timeout_max{};
    // The base silence: the least silence before a death (2.8 s). Raising it delays the death of
    // each unreachable member by as much. Lowering it turns shorter outages, such as the migration
    // of a virtual machine, into deaths, which move keys.
    Duration silence_min{};
    // Phi lengthens the silence before a death up to this, and a peer whose machine accepts
    // connections gets all of it (6 s).
    Duration silence_max{};
    // Load lengthens the silence before a death up to this (15 s). Raising it lets a loaded cluster
    // send requests to a dead member for longer. Lowering it makes members declare healthy peers
    // dead at a lighter load, and the handshakes that follow add to that load.
    Duration silence_ceiling{};
    // The phi at which a silence is long enough for a death (8); the setting `phi_threshold`.
    // Raising it delays the death of each silent member in proportion, up to `silence_ceiling`, and
    // tolerates longer pauses. The other times here and in Timeouts are those of the default
    // threshold: see at_threshold().
    double phi_threshold = 0;
    // A pause that causes no death at the default threshold. It leaves time to reconnect.
    Duration harmless_pause{};
    // The number of observers of a member, and of its subjects (8). Raising it costs connections,
    // and each observer pings less often. Lowering it leaves more members without a live observer
    // in a mass failure. It is part of the protocol: all members must compute the same observers.
    std::uint32_t ring_count = 0;
    // The most accusers that a death needs (4). Raising it delays a death when several observers
    // have failed too, because helpers must be recruited as accusers. Lowering it lets a smaller
    // group with bad links remove a healthy member.
    std::uint32_t accuser_count = 0;
    Duration suspicion_resend{};    // an observer repeats its accusation at this interval
    Duration suspicion_validity{};  // an accusation that isn't repeated expires after this time
    // The refusal time: replaces the required silence while a peer refuses connections (1 s).
    // Raising it delays the death of each killed agent by as much. Lowering it below the time in
    // which systemd restarts an agent turns each such restart into a death, which moves keys twice.
    Duration refused_for{};
    Duration ended_for{};         // replaces `refused_for` for a member embedded in a program
    Duration burst_gap{};         // least time between two pings to all subjects at once
    Duration idle_probe_gap{};    // a member that has had no ack for this long pings a peer
    Duration reconnect_after{};   // the least silence before a connection is replaced
    Duration reachable_window{};  // a peer that answered within this time can raise the quorum
    Duration handshake_max{};     // the transport's reply timeout
    // For this long after a peer has refused a connection, it gets no updates, accusations or
    // ping-reqs. It still gets pings.
    Duration refusal_kept{};
    Duration open_ping_kept{};  // an ack that takes longer than this is ignored
    Duration idle_peer_kept{};  // an idle peer that is no subject is forgotten after this time
    RoundTripPrior round_trips;
    LinkTiming links;
    LoadTiming load;
    // A member that gets no answer for `local_health.silence`, the doubt time (2.5 s), doubts its
    // own health and accuses no peer. Raising it beyond `silence_min` lets members that have lost
    // their network declare healthy peers dead first. Lowering it makes a few lost pings cause a
    // doubt, which restarts all suspicions, and so delays real deaths.
    LocalHealthSettings local_health;
    // If set, a member with a single live peer shows that peer as dead after the silence that a
    // death needs, without adding survivor_wait(). The price: both members own all keys during a
    // partition of a few seconds.
    bool pair_skips_wait = false;
    MembershipTiming membership;
};

// What a member has measured; see load_meter.hpp.
struct Load {
    Duration ack_delay{};
    Duration timer_delay{};
    Duration response_time{};  // the median of the last nine answers, network distance included
};

// The timeouts and fan-outs that are in effect. PROTOCOL.md, "Load", has their formulas.
struct Timeouts {
    Duration ack_limit{};            // a later ack is no proof of life
    Duration probe_timeout_min{};    // a ping is never overdue sooner
    Duration silence{};              // the least silence before a death
    Duration silence_max{};          // phi lengthens `silence` up to this for an erratic peer
    Duration handshake_allowance{};  // a new connection may take this much longer
    Duration probe_step{};           // between two rounds of probes of a suspect
    Duration helper_gap{};           // between two rounds of ping-reqs, which cost handshakes
    Duration extra_ping_gap{};       // before a ping that another member or a disconnect causes
    Duration refused_ping_gap{};     // before any further ping to a peer that refuses connections
    Duration burst_gap{};            // between two pings to all subjects at once
    Duration doubt_after{};          // without any answer for this long, a member doubts its health
    Duration health_probe_gap{};     // between two pings while no peer answers
    Duration accusation_resend{};    // between two repetitions of an accusation
    Duration accusation_validity{};  // how long an accusation counts towards the quorum
    Duration refusal_validity{};     // how long a refused connection is evidence for a death
    Duration partition_silence{};    // a silence that load doesn't explain, and a partition would
    // Until a suspect has been silent for this long, its observer avoids handshakes: it asks half
    // as many helpers. Unless the suspect is accused or refuses connections, the observer also
    // doesn't yet observe the members behind it on the observer rings.
    Duration avoid_handshakes_for{};
    Duration refutation_wait{};  // before a death without live accusers is believed
    Duration digest_settle{};    // between two syncs
    Duration link_timeout_min{};
    Duration link_probe_gap{};     // between the probes of any two intact links
    Duration observer_lateness{};  // an observer whose ping is this late counts as missing
};

// The silence that an observer requires at present for the death of one member.
struct RequiredSilence {
    Duration total{};
    Duration gained{};  // how much more that is than for a steady member
    Duration pause{};   // the pause that has earned `gained`; zero if slow answers have
};

// The only function that turns load into timeouts. Each timeout grows with the load, continuously
// and up to a bound.
Timeouts timeouts_under(const Timing& timing, const Load& load);

// What `timing.phi_threshold` makes of a silence that suffices at the default threshold.
Duration at_threshold(const Timing& timing, Duration silence);

// The longest pause of a steady member that causes no death and empties no cache.
Duration longest_tolerated_pause(const Timing& timing);

// The longest silence that is worth learning: what phi can tolerate, and the time for a refutation.
Duration longest_learned_pause(const Timing& timing);

// After this time without contact, a member offers its records only once they are confirmed. It
// must end well before a tombstone does. With less, more partitions end with a transfer of the
// list.
Duration long_absence(const Timing& timing);

// True if load has lengthened the silence before a death by at least a fifth, which is worth
// reporting to the operator.
inline bool is_notably_stretched(const Timing& timing, const Timeouts& timeouts) {
    return timeouts.silence >= timing.silence_min * 6 / 5;
}

// Round trips until a new encrypted connection has carried a ping and its ack: one for TCP, two for
// ZMTP's greeting, two for CURVE, and one for the ping.
inline constexpr int kHandshakeRoundTrips = 6;

// If the agent's loop runs later than planned by more than this, the agent treats it as a pause: it
// calls Engine::resumed() and closes its connections, as its peers have closed theirs. The engine
// notices shorter delays by its own timers.
inline Duration notable_pause(const Timing& timing) {
    return std::max<Duration>(std::chrono::seconds(1), 2 * timing.probe_timeout_max);
}

// While messages wait to be read, the engine's timers wait too, because an unread ack is no
// silence. After this long they fire anyway, and their lateness counts as a stall and as load.
inline Duration backlog_wait(const Timing& timing) {
    return timing.probe_timeout_min;
}

// The object lives as long as the process, so it may be referred to.
const Timing& timing_of(TimingProfile profile);

std::string_view to_string(TimingProfile profile);

// "lan", "local", "wan" or "pair", in lower case; else BadInput with a sentence for the operator.
Result<TimingProfile> parse_timing_profile(std::string_view name);

}  // namespace memberd
