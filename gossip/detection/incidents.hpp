// Finds the cause of a member's failure from the evidence of one or several members. The member
// list and `memberctl why` both use these functions, so they name the same cause.
//
// An incident begins when a member misses a ping, is suspected, is declared dead or announces a
// restart. It ends when every source that reported one of these has seen the member recover.
//
// A peer sends only its newest entries, so an old incident may be incomplete. The rest of a crash,
// without its closed connections, looks like a freeze. So no cause is inferred from such a rest.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/core/flight_recorder.hpp"

namespace memberd {

struct SourcedEvidence {
    std::string source;  // the member that recorded it
    EvidenceEntry entry;
};

// A kind of evidence from a later version. It neither begins nor ends an incident.
inline constexpr auto kUnknownEvidence = static_cast<EvidenceKind>(kEvidenceKindCount);
inline constexpr Instant kUnknownTime = Instant::min();

struct Incident {
    std::size_t first = 0;    // index of its first entry
    std::size_t end = 0;      // index after its last entry
    bool is_notable = false;  // it has an accusation, death, restart, return or broken link
    bool is_complete = true;  // no peer's answer was cut off in it or after it
};

// Divides the evidence, oldest first, into incidents. A gap between two entries also begins a new
// incident: over two minutes while a source has yet to see the member recover, else over 10 s. But
// an entry that reports a recovery joins an unfinished incident after any gap.
// `asker` is the source that has collected the evidence, and whose own entries no limit has cut.
std::vector<Incident> incidents_of(std::span<const SourcedEvidence> evidence,
                                   std::string_view asker);

// The latest notable incident, else the latest of any kind, else an empty one.
Incident latest_of(const std::vector<Incident>& incidents);

// True if this kind of evidence says that the member or its link has recovered, or that the source
// has withdrawn its suspicion.
bool ends_incident(EvidenceKind kind);

// What the sources report about an incident. For an incomplete one, all sets are empty.
struct Findings {
    bool is_complete = true;
    std::set<std::string> observers;  // sources with first-hand evidence and good local health
    std::set<std::string> lost;  // observers whose connection to the member closed or was refused
    std::set<std::string> accusers;
    std::set<std::string> defenders;  // peers that had an answer from the member
    // Peers that suspected it, but were partitioned or slow themselves.
    std::set<std::string> cut_off;
    std::set<std::string> unlinked;  // peers that reached the member only through helpers
    Duration stood_still{};          // how long the member was paused, by its own report
    Duration stretched_by{};         // the most that load has added to an accuser's wait
    bool was_partitioned = false;    // the member reports that it ran, but reached no peer
    bool is_machine_up = false;      // its machine accepted connections while it was silent
    bool is_restart = false;         // it announced a restart
    bool has_returned = false;
    bool has_died = false;
    bool has_new_boot = false;  // it is back with another boot of the kernel
    bool has_moved = false;     // the same at another address
};

Findings findings_of(std::span<const SourcedEvidence> evidence, const Incident& incident);

enum class Cause : std::uint8_t {
    Unknown,
    StoodStill,
    Restarting,    // it has announced a restart
    Restarted,     // it has announced a restart, and is back
    ProcessEnded,  // its connections closed or were refused
    NoAnswer,      // it was silent, and at most half of its observers lost a connection
    StartedAgain,  // it is back, without an accusation or a death
    AccuserCutOff,
    LinkBroken,  // only the link to some peers failed
    OtherKey,    // one of the two doesn't accept the encryption key of the other
    Unreached,   // it announces that most members can't reach it
    Rebooted,    // it fell silent, and is back with another boot of the kernel
};

// The text of a cause in the agent's answers to programs. Empty for Cause::Unknown.
std::string_view to_string(Cause cause);

// `seen` is the cause that this agent has already reported, if any. If it is OtherKey or Unreached,
// it is the result. Otherwise a pause, a restart or a broken link in the findings comes first, and
// `seen` decides only whether the process has ended, so that the agent doesn't contradict itself.
// Without `seen`, the process has ended if most observers lost their connection to it.
// An incomplete incident has only a cause that the member itself has reported, or else `seen`.
Cause cause_of(const Findings& found, std::string_view seen = {});

}  // namespace memberd
