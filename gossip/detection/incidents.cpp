#include "gossip/detection/incidents.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <map>

#include "gossip/core/repetitive_evidence.hpp"
#include "gossip/wire/messages.hpp"

namespace memberd {
namespace {

using Kind = EvidenceKind;

constexpr std::chrono::minutes kIncidentQuietMax{2};
// While no member has reported a failure that still lasts, a longer gap in the evidence begins a
// new incident. So `memberctl why` doesn't link a stray closed connection to a later failure.
constexpr std::chrono::seconds kStrayMax{10};

bool is_death(Kind kind) {
    return kind == Kind::DeclaredDead || kind == Kind::HeardDead;
}

bool begins_incident(Kind kind) {
    return kind == Kind::PingUnanswered || kind == Kind::Suspected || is_death(kind) ||
           kind == Kind::RestartAnnounced;
}

// The accuser that this entry names; empty if it names none.
std::string_view accuser_of(const SourcedEvidence& piece) {
    const Kind kind = piece.entry.kind;
    const bool names_one =
        kind == Kind::SuspectedBy || kind == Kind::DeclaredDead || kind == Kind::AccuserNamed;
    return kind == Kind::Suspected ? std::string_view(piece.source)
           : names_one             ? std::string_view(piece.entry.other)
                                   : std::string_view();
}

bool is_notable(const SourcedEvidence& piece) {
    const Kind kind = piece.entry.kind;
    return is_death(kind) || !accuser_of(piece).empty() || kind == Kind::RestartAnnounced ||
           kind == Kind::Returned || kind == Kind::LinkBroken;
}

// The index from which no peer has left out an entry that bears on a cause. A full answer has left
// out only repetitive entries, unless the other kinds have filled their half of it.
std::size_t complete_from(std::span<const SourcedEvidence> evidence, std::string_view asker) {
    struct Answer {
        std::size_t first = 0;
        std::size_t count = 0;
        std::size_t repetitive_count = 0;
    };

    std::map<std::string_view, Answer> answers;
    for (std::size_t i = 0; i < evidence.size(); ++i) {
        const auto& [source, entry] = evidence[i];
        // Outlier reports are about services, and not every caller passes them.
        if (source != asker && entry.kind != Kind::RequestsFail) {
            Answer& answer = answers.try_emplace(source, Answer{i}).first->second;
            ++answer.count;
            answer.repetitive_count += is_repetitive(entry.kind) ? 1U : 0U;
        }
    }
    std::size_t from = 0;
    for (const auto& [source, answer] : answers) {
        if (answer.count >= kEvidenceCountMax && answer.repetitive_count <= kEvidenceCountMax / 2) {
            from = std::max(from, answer.first + 1);
        }
    }
    return from;
}

Cause cause_of_incomplete(const Findings& found, std::string_view seen) {
    return found.stood_still > Duration::zero()     ? Cause::StoodStill
           : found.is_restart && found.has_returned ? Cause::Restarted
           : found.is_restart                       ? Cause::Restarting
           : seen == to_string(Cause::ProcessEnded) ? Cause::ProcessEnded
           : seen == to_string(Cause::NoAnswer)     ? Cause::NoAnswer
                                                    : Cause::Unknown;
}

}  // namespace

bool ends_incident(Kind kind) {
    return kind == Kind::Withdrawn || kind == Kind::Answered || kind == Kind::Returned ||
           kind == Kind::LinkMended || kind == Kind::Rebooted || kind == Kind::Relocated;
}

std::vector<Incident> incidents_of(std::span<const SourcedEvidence> evidence,
                                   std::string_view asker) {
    const std::size_t first_complete = complete_from(evidence, asker);
    std::vector<Incident> incidents;
    std::set<std::string> open;      // sources for which the incident has not ended yet
    std::set<std::string> returned;  // sources that saw the member come back
    bool is_over = true;
    Instant before = kUnknownTime;
    for (std::size_t i = 0; i < evidence.size(); ++i) {
        const auto& [source, entry] = evidence[i];
        const bool is_quiet =
            before != kUnknownTime && entry.at != kUnknownTime &&
            entry.at - before > (open.empty() ? Duration(kStrayMax) : Duration(kIncidentQuietMax));
        // Once a peer has seen the failed member return, that peer's next failure report begins a
        // new incident. Other peers may have restarted, and would never report the old one's end.
        const bool is_next = returned.contains(source) &&
                             (begins_incident(entry.kind) || entry.kind == Kind::LinkLost ||
                              entry.kind == Kind::Returned);
        if (incidents.empty() || is_next || (is_over && is_quiet) ||
            ((is_over || is_quiet) && !ends_incident(entry.kind))) {
            incidents.push_back({i, i, false, i >= first_complete});
            open.clear();
            returned.clear();
        }
        if (entry.kind == Kind::Returned) {
            returned.insert(source);
        }
        if (begins_incident(entry.kind)) {
            open.insert(source);
        } else if (ends_incident(entry.kind)) {
            open.erase(source);
        }
        is_over = ends_incident(entry.kind) && open.empty();
        incidents.back().end = i + 1;
        incidents.back().is_notable = incidents.back().is_notable || is_notable(evidence[i]);
        before = entry.at == kUnknownTime ? before : entry.at;
    }
    return incidents;
}

Incident latest_of(const std::vector<Incident>& incidents) {
    const auto notable = std::find_if(incidents.rbegin(), incidents.rend(),
                                      [](const Incident& each) { return each.is_notable; });
    return notable != incidents.rend() ? *notable
           : incidents.empty()         ? Incident()
                                       : incidents.back();
}

Findings findings_of(std::span<const SourcedEvidence> evidence, const Incident& incident) {
    Findings found;
    found.is_complete = incident.is_complete;
    for (const SourcedEvidence& piece :
         evidence.subspan(incident.first, incident.end - incident.first)) {
        const auto& [source, entry] = piece;
        const Kind kind = entry.kind;
        found.is_restart = found.is_restart || kind == Kind::RestartAnnounced;
        found.was_partitioned = found.was_partitioned || kind == Kind::CutOff;
        found.has_died = found.has_died || is_death(kind);
        found.has_returned = found.has_returned || kind == Kind::Returned;
        found.has_moved = found.has_moved || kind == Kind::Relocated;
        found.has_new_boot = found.has_new_boot || found.has_moved || kind == Kind::Rebooted;
        if (kind == Kind::StoodStill) {
            found.stood_still = entry.age;
        }
        if (!incident.is_complete) {
            continue;
        }
        if (kind == Kind::LinkLost || kind == Kind::PingUnanswered || kind == Kind::Suspected) {
            found.observers.insert(source);
        }
        if (kind == Kind::LinkLost) {
            found.lost.insert(source);
        } else if (kind == Kind::TimeoutsStretched) {
            found.stretched_by = std::max(found.stretched_by, entry.age);
        } else if (kind == Kind::MachineAnswered) {
            found.is_machine_up = true;
        } else if (kind == Kind::HelperAlive) {
            found.defenders.insert(entry.other);
        } else if (kind == Kind::Answered) {
            found.defenders.insert(source);
        } else if (kind == Kind::Withdrawn && entry.other == source) {
            found.cut_off.insert(source);
        } else if (kind == Kind::LinkBroken) {
            found.unlinked.insert(source);
        }
        if (const std::string_view accuser = accuser_of(piece); !accuser.empty()) {
            found.accusers.emplace(accuser);
        }
    }
    for (const std::string& name : found.cut_off) {
        found.observers.erase(name);
        found.lost.erase(name);
        found.accusers.erase(name);
    }
    return found;
}

std::string_view to_string(Cause cause) {
    constexpr std::array<std::string_view, 12> kTexts{"",
                                                      "stood still",
                                                      "restarting",
                                                      "restarted",
                                                      "process ended",
                                                      "no answer",
                                                      "started again",
                                                      "accuser cut off",
                                                      "link broken",
                                                      "key not accepted",
                                                      "isn't reached by others",
                                                      "rebooted"};
    return kTexts.at(static_cast<std::size_t>(cause));
}

Cause cause_of(const Findings& found, std::string_view seen) {
    const bool has_ended = seen.empty() ? 2 * found.lost.size() > found.observers.size()
                                        : seen == to_string(Cause::ProcessEnded);
    for (const Cause cause : {Cause::OtherKey, Cause::Unreached}) {
        if (seen == to_string(cause)) {
            return cause;
        }
    }
    if (!found.is_complete) {
        return cause_of_incomplete(found, seen);
    }
    const bool was_silent = found.has_died || !found.observers.empty() || !found.cut_off.empty();
    if (found.has_new_boot && was_silent && !has_ended && !found.is_restart) {
        return Cause::Rebooted;
    }
    const bool is_link = !found.has_died && !found.unlinked.empty() &&
                         std::ranges::includes(found.unlinked, found.observers);
    return found.stood_still > Duration::zero()                              ? Cause::StoodStill
           : found.is_restart && !found.has_returned                         ? Cause::Restarting
           : found.is_restart                                                ? Cause::Restarted
           : is_link                                                         ? Cause::LinkBroken
           : has_ended                                                       ? Cause::ProcessEnded
           : !found.observers.empty()                                        ? Cause::NoAnswer
           : !found.cut_off.empty() && !found.has_died                       ? Cause::AccuserCutOff
           : found.has_returned && !found.has_died && found.accusers.empty() ? Cause::StartedAgain
                                                                             : Cause::Unknown;
}

}  // namespace memberd
