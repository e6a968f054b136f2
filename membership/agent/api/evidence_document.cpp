#include "membership/agent/api/evidence_document.hpp"

#include <algorithm>
#include <cmath>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "membership/member_info.hpp"

namespace memberd {
namespace {

struct Pronouns {
    bool is_us = false;
    std::string who;    // "we" or "ash"
    std::string whose;  // "our" or "ash's"
    std::string whom;   // "us" or "ash"

    [[nodiscard]] std::string_view verb(std::string_view ours, std::string_view theirs) const {
        return is_us ? ours : theirs;
    }

    // Added to what another member has said.
    [[nodiscard]] std::string told() const { return is_us ? "" : ", as " + whom + " was told"; }
};

Pronouns pronouns_of(const std::string& source, std::string_view agent) {
    return source == agent ? Pronouns{true, "we", "our", "us"}
                           : Pronouns{false, source, source + "'s", source};
}

// The member that reported a piece of evidence, or "another member" if the entry names none.
std::string_view teller_of(const EvidenceEntry& entry) {
    return entry.other.empty() ? std::string_view("another member") : entry.other;
}

// NOLINTNEXTLINE(readability-function-size): one sentence for each kind
std::string text_of(const EvidenceEntry& entry, const Pronouns& w) {
    const double age = seconds(entry.age);
    const std::string& name = entry.subject;
    const std::string& other = entry.other;
    switch (entry.kind) {
        case EvidenceKind::PingUnanswered:
            return fmt::format("{} ping of {} went unanswered for {:.2f} s", w.whose, name, age);
        case EvidenceKind::HelperAsked:
            return fmt::format("{} asked {} to ping {}", w.who, other, name);
        case EvidenceKind::HelperAlive:
            return fmt::format("{} told {} that {} answered a ping sent {:.2f} s before", other,
                               w.whom, name, age);
        case EvidenceKind::HelperNack:
            return fmt::format("{} told {} that it had no answer from {} either", other, w.whom,
                               name);
        case EvidenceKind::Suspected:
            return fmt::format("{} {} {} after {:.2f} s of silence, phi {:.1f}", w.who,
                               w.verb("suspect", "suspects"), name, age, entry.phi);
        case EvidenceKind::SuspectedBy:
            return fmt::format("{} suspects {} after {:.2f} s of silence{}", other, name, age,
                               w.told());
        case EvidenceKind::Answered:
            return fmt::format("{} answered {} after {:.2f} s", name, w.whom, age);
        case EvidenceKind::Withdrawn:
            return fmt::format("{} no longer {} {}{}", w.who, w.verb("suspect", "suspects"), name,
                               other.empty()
                                   ? ""
                                   : fmt::format(", because {} partitioned or overloaded itself",
                                                 w.verb("this agent was", "it was")));
        case EvidenceKind::DeclaredDead:
            return fmt::format("{} declared {} dead; {} accused it", w.who, name, other);
        case EvidenceKind::HeardDead:
            return fmt::format("{} told {} that {} is dead", teller_of(entry), w.whom, name);
        case EvidenceKind::DeathNotBelieved:
            return fmt::format("{} did not believe {} that {} is dead: too few accusers live",
                               w.who, teller_of(entry), name);
        case EvidenceKind::Returned:
            return fmt::format("{} {} that {} is alive again", w.who, w.verb("see", "sees"), name);
        case EvidenceKind::LinkLost:
            return fmt::format("{} connection to {} ended", w.whose, name);
        case EvidenceKind::LinkBroken:
            return fmt::format("{} does not answer {}, but it answers others, lately {}", name,
                               w.whom, other);
        case EvidenceKind::LinkMended:
            return fmt::format("{} answers {} again", name, w.whom);
        case EvidenceKind::HeldBack:
            if (entry.age >= std::chrono::minutes(1)) {
                return fmt::format("{} {} declared dead again and {} no keys for {:.0f} s", w.who,
                                   w.verb("were", "was"), w.verb("own", "owns"), age);
            }
            return fmt::format("{} {} declared dead and {} {:.0f} s before rejoining", w.who,
                               w.verb("were", "was"), w.verb("wait", "waits"), age);
        case EvidenceKind::AccuserNamed:
            return fmt::format("{} accused {}, according to the death report that {} got", other,
                               name, w.who);
        case EvidenceKind::StoodStill:
            return fmt::format("{} stood still for {:.1f} s", w.who, age);
        case EvidenceKind::RestartAnnounced:
            return fmt::format("{} told {} that it restarts", name, w.whom);
        case EvidenceKind::RequestsFail:
            return fmt::format("requests from {} to a service of {} fail", other, name);
        case EvidenceKind::TimeoutsStretched:
            return fmt::format("{} {} {:.1f} s longer for {}, because of late acks or timers",
                               w.who, w.verb("wait", "waits"), age, name);
        case EvidenceKind::MachineAnswered:
            return fmt::format("the machine of {} accepted {} connection, but its agent was silent",
                               name, w.whose);
        case EvidenceKind::CutOff:
            return fmt::format("{} kept running, but few or no members answered {}", w.who,
                               w.verb("us", "it"));
        case EvidenceKind::Rebooted:
            return fmt::format("{} {} that the machine of {} has rebooted", w.who,
                               w.verb("see", "sees"), name);
        case EvidenceKind::Relocated:
            return fmt::format("{} {} {} at a new address, on a rebooted or another machine", w.who,
                               w.verb("see", "sees"), name);
    }
    return "";
}

// A member also gets no answers when its peers have failed. So its silence is evidence about the
// member itself only in an incident in which a peer has accused it, or seen it die.
std::vector<SourcedEvidence> without_lone_cut_offs(const std::vector<SourcedEvidence>& evidence,
                                                   std::string_view agent) {
    std::vector<SourcedEvidence> kept;
    for (const Incident& incident : incidents_of(evidence, agent)) {
        const Findings found = findings_of(evidence, incident);
        for (std::size_t i = incident.first; i < incident.end; ++i) {
            if (evidence[i].entry.kind != EvidenceKind::CutOff || found.has_died ||
                !found.accusers.empty() || !found.is_complete) {
                kept.push_back(evidence[i]);
            }
        }
    }
    return kept;
}

// The cause of the latest incident. If that is an incomplete death, this agent's own entries give
// the cause that its history has recorded.
Cause latest_cause(const WhyAnswer& answer) {
    const Incident latest = latest_of(incidents_of(answer.evidence, answer.agent));
    std::string_view seen = answer.cause;
    if (!latest.is_complete && seen.empty()) {
        std::vector<SourcedEvidence> own;
        for (std::size_t i = latest.first; i < latest.end; ++i) {
            if (answer.evidence[i].source == answer.agent) {
                own.push_back(answer.evidence[i]);
            }
        }
        const Findings found = findings_of(own, {0, own.size()});
        seen = found.has_died ? to_string(cause_of(found)) : "";
    }
    return cause_of(findings_of(answer.evidence, latest), seen);
}

Document entry_document(const SourcedEvidence& evidence,
                        std::string_view agent,
                        Instant now,
                        WallTime wall) {
    const EvidenceEntry& entry = evidence.entry;
    Document phi;
    if (std::isfinite(entry.phi)) {
        phi = std::round(entry.phi * 100.0) / 100.0;
    }
    return Document{{"time", rfc3339(wall_time_of(entry.at, {now, wall}))},
                    {"source", evidence.source},
                    {"kind", to_string(entry.kind)},
                    {"other", entry.other},
                    {"age_ms", std::round(milliseconds(entry.age))},
                    {"phi", phi},
                    {"text", evidence_text(evidence, agent)}};
}

constexpr Duration kNotableGain = std::chrono::milliseconds(100);

Document no_more_time_document(const WhyAnswer& answer) {
    Document observers = Document::array();
    for (const auto& [source, required] : answer.required) {
        if (required.gained < kNotableGain) {
            observers.push_back(source);
        }
    }
    return observers;
}

Document observers_document(const WhyAnswer& answer) {
    Document observers = Document::array();
    for (const auto& [source, required] : answer.required) {
        const double steady_ms = std::round(milliseconds(required.total - required.gained));
        observers.push_back(Document{{"source", source}, {"steady_silence_ms", steady_ms}});
    }
    return observers;
}

Document more_time_document(const WhyAnswer& answer) {
    Document observers = Document::array();
    for (const auto& [source, required] : answer.required) {
        if (required.gained >= kNotableGain) {
            observers.push_back(Document{{"source", source},
                                         {"silence_ms", std::round(milliseconds(required.total))},
                                         {"gained_ms", std::round(milliseconds(required.gained))},
                                         {"pause_ms", std::round(milliseconds(required.pause))}});
        }
    }
    return observers;
}

}  // namespace

std::string evidence_text(const SourcedEvidence& evidence, std::string_view agent) {
    return text_of(evidence.entry, pronouns_of(evidence.source, agent));
}

Document to_document(WhyAnswer answer, Instant now, WallTime wall) {
    std::ranges::stable_sort(
        answer.evidence, [](const SourcedEvidence& a, const SourcedEvidence& b) {
            return std::tie(a.entry.at, a.source) < std::tie(b.entry.at, b.source);
        });
    answer.evidence = without_lone_cut_offs(answer.evidence, answer.agent);
    const Cause cause = latest_cause(answer);
    const bool has_left = answer.state == MemberState::Left;  // A leave supersedes all evidence.
    Document evidence = Document::array();
    for (const SourcedEvidence& each : answer.evidence) {
        evidence.push_back(entry_document(each, answer.agent, now, wall));
    }
    Document more_time = more_time_document(answer);
    Document no_more_time = no_more_time_document(answer);
    return Document{{"name", std::move(answer.name)},
                    {"agent", std::move(answer.agent)},
                    {"state", answer.state ? Document(to_string(*answer.state)) : Document()},
                    {"cause", has_left ? "" : to_string(cause)},
                    {"asked", std::move(answer.asked)},
                    {"answered", std::move(answer.answered)},
                    {"more_time", std::move(more_time)},
                    {"no_more_time", std::move(no_more_time)},
                    {"observers", observers_document(answer)},
                    {"evidence", std::move(evidence)}};
}

}  // namespace memberd
