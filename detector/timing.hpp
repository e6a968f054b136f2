// The constants of failure detection, one set for each kind of network, and the one function that
// adapts them to load.
//
// timing.cpp has every time that decides when something is a failure; detector/README.md has the
// rules that use them. Immutable, thread-safe.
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
};

// See flap_damping.hpp.
struct FlapSettings {
    Duration window{};  // after this long without a removal, the count starts anew
    Duration first{};   // >= 0
    Duration next{};    // >= first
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
    Duration return_pause{};     // after a removed member's first failed attempt to return; doubles
    Duration fresh_death{};      // a gossiped death is believed at once only up to this age
    Duration healing_window{};   // deaths are doubtful this long after a partition has healed
    Duration bridging_window{};  // and this long after a sign that this member bridges one
    Duration bridged_silence{};  // such a sign: it reaches a peer that another has missed this long
    FlapSettings flapping;
    // A member sends updates that it has received to its observers too, unless rounds follow each
    // other quickly. That doubles the messages but saves hops, which pays off where a hop is slow.
    bool gossips_both_ways = false;
};

// See link_monitor.hpp, and gossip/detection/inbound_check.hpp.
struct LinkTiming {
    Duration probe_interval{};       // the least time between two probes of one used peer
    Duration probe_gap{};            // between the probes of any two
    Duration interval_per_member{};  // in a large cluster, that time for each member
    Duration connected_round{};  // if a round over all used peers takes longer, each probe connects
    Duration connecting_gap{};   // between two probes that connect
    Duration census_interval{};
    Duration census_after_change{};  // of the number of missing observers
};

// See load_meter.hpp.
struct LoadTiming {
    Duration tolerated_delay{};        // a shorter one is no load
    Duration unknown_response_time{};  // assumed until peers have answered
    Duration sample_kept{};
    Duration averaged_over{};
    Duration delay_max{};             // a longer one stretches no further, and fades no later
    Duration base_round_trip_kept{};  // a longer route counts as load for at most this long
};

struct Timing {
    Duration period{};             // T: each member receives one ping in this time
    Duration probe_timeout_min{};  // limits of RoundTrips::probe_timeout
    Duration probe_timeout_max{};
    Duration silence_min{};           // P, the least silence before a death
    Duration silence_max{};           // the cap of required_silence
    Duration silence_ceiling{};       // the most that load makes of P
    double phi_threshold = 0;         // of required_silence
    std::uint32_t ring_count = 0;     // K, observers of a member
    std::uint32_t accuser_count = 0;  // most accusers that a death needs
    Duration suspicion_resend{};
    Duration suspicion_validity{};
    Duration refused_for{};       // R, takes the place of P where connections are refused
    Duration ended_for{};         // E, takes the place of R for an embedded member
    Duration burst_gap{};         // least time between two pings to all subjects at once
    Duration idle_probe_gap{};    // a member that has had no ack for this long pings a peer
    Duration reconnect_after{};   // the least silence before a connection is replaced
    Duration reachable_window{};  // a peer that answered within this time counts for the quorum
    Duration handshake_max{};     // the transport's reply timeout
    Duration refusal_kept{};      // a peer that refused a connection gets no messages for this long
    Duration open_ping_kept{};    // a later ack is ignored
    Duration idle_peer_kept{};    // what is known of a peer that is no subject
    RoundTripPrior round_trips;
    LinkTiming links;
    LoadTiming load;
    LocalHealthSettings local_health;
    MembershipTiming membership;
};

// What a member has measured; see load_meter.hpp.
struct Load {
    Duration ack_delay{};
    Duration timer_delay{};
    Duration response_time{};  // the median of all peers, which includes their distance
};

// The timeouts and fan-outs that are in effect. README.md, "Load", has their formulas.
struct Timeouts {
    Duration ack_limit{};            // L: a later ack is no proof of life
    Duration probe_timeout_min{};    // a ping is never overdue sooner
    Duration silence{};              // S: the least silence before a death
    Duration silence_max{};          // the most that phi makes of it
    Duration handshake_allowance{};  // a new connection may take this much longer
    Duration probe_step{};           // between two rounds of probes of a suspect
    Duration helper_gap{};           // between two rounds of ping-reqs, which cost handshakes
    Duration extra_ping_gap{};       // before a ping that another member or a disconnect causes
    Duration refused_ping_gap{};     // before any further ping to a peer that refuses connections
    Duration burst_gap{};            // between two pings to all subjects at once
    Duration doubt_after{};       // W: without any answer for this long, a member doubts its health
    Duration health_probe_gap{};  // between two pings while no peer answers
    Duration accusation_resend{};
    Duration accusation_validity{};
    Duration refusal_validity{};
    Duration partition_silence{};  // a silence that load doesn't explain, and a partition would
    // For this much of a suspect's silence, the observer avoids handshakes: it asks half as many
    // helpers, and takes no temporary subjects.
    Duration frugal_for{};
    Duration refutation_wait{};  // before a death without live accusers is believed
    Duration digest_settle{};    // between two syncs
    Duration link_timeout_min{};
    Duration link_probe_gap{};     // between the probes of any two intact links
    Duration observer_lateness{};  // an observer whose ping is this late counts as missing
};

// No other code reads the load. Each result grows with it, continuously and up to a bound.
Timeouts timeouts_under(const Timing& timing, const Load& load);

// Whether operators should hear of it: a death takes a fifth longer than without load.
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

// "lan", "local" or "wan", in lower case; else BadInput with a sentence for the operator.
Result<TimingProfile> parse_timing_profile(std::string_view name);

}  // namespace memberd
