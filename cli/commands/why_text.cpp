// The explanation that `why NAME` prints.
#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include <fmt/format.h>

#include "cli/commands/former_member.hpp"
#include "cli/commands/impact.hpp"
#include "cli/commands/info.hpp"
#include "cli/commands/members.hpp"
#include "cli/commands/setup_start.hpp"
#include "cli/commands/shown_event.hpp"
#include "cli/commands/why.hpp"
#include "cli/commands/why_cause.hpp"
#include "cli/commands/why_phi.hpp"
#include "cli/terminal/format.hpp"
#include "cli/terminal/text.hpp"
#include "gossip/detection/incidents.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/addons/status/agent_advice.hpp"
#include "membership/member_info.hpp"

namespace memberd::ctl {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kEarlierShown = 5;
constexpr std::size_t kComplaintsShown = 10;
constexpr std::size_t kIndent = 10;         // of the facts, behind their titles
constexpr std::size_t kProseColumns = 100;  // longer lines are hard to read
constexpr auto kDeathSpreadsWithin = 2s;
// The evidence and the history date the same event of one agent at most this far apart.
constexpr auto kClocksDifferBy = 100ms;
constexpr const char* kIncompleteText = "the peers have sent only a part of its evidence";

// What members have recorded about a suspect, and the agent's description of each piece.
struct Evidence {
    std::vector<SourcedEvidence> pieces;
    std::vector<std::string> words;
};

// Reads "declared-dead" as well as "declared dead".
EvidenceKind kind_in(std::string text) {
    std::ranges::replace(text, ' ', '-');
    for (std::uint32_t i = 0; i < kEvidenceKindCount; ++i) {
        if (const auto kind = static_cast<EvidenceKind>(i); text == to_string(kind)) {
            return kind;
        }
    }
    return kUnknownEvidence;
}

// Describes a piece of evidence: by the agent's text, or else by its kind, peer and age.
std::string words_in(const Document& entry) {
    std::string text = text_at(entry, "text");
    if (text.empty()) {
        text = text_at(entry, "kind");
        std::ranges::replace(text, '_', ' ');
        std::ranges::replace(text, '-', ' ');
        const std::string other = text_at(entry, "other");
        text += other.empty() ? "" : ": " + other;
        const auto age = number_at(entry, "age_ms");
        text += age && *age > 0 ? ", " + round_trip_text(*age) : "";
    }
    return printable(text);
}

// A time outside the range of Instant counts as unknown.
Instant instant_in(const Document& entry) {
    constexpr std::chrono::hours kLongest{24 * 365 * 290};
    const auto time = time_at(entry, "time");
    const bool is_usable =
        time && time->time_since_epoch() < kLongest && time->time_since_epoch() > -kLongest;
    return is_usable ? Instant(time->time_since_epoch()) : kUnknownTime;
}

// Evidence without a source comes from the agent that answers. Outlier reports are left out: they
// are about the member's services, not about the member.
Evidence evidence_in(const Document& why) {
    const std::string agent = printable(text_at(why, "agent"));
    Evidence evidence;
    for (const Document& entry : array_at(why, "evidence")) {
        if (kind_in(text_at(entry, "kind")) == EvidenceKind::RequestsFail) {
            continue;
        }
        const std::string source = printable(text_at(entry, "source"));
        const double age_ms = std::clamp(number_at(entry, "age_ms").value_or(0.0), 0.0, 1e12);
        evidence.pieces.push_back(
            {source.empty() ? agent : source,
             {instant_in(entry), kind_in(text_at(entry, "kind")), "",
              printable(text_at(entry, "other")), from_seconds(age_ms / 1000), 0.0}});
        evidence.words.push_back(words_in(entry));
    }
    return evidence;
}

std::optional<WallTime> time_of(const SourcedEvidence& piece) {
    return piece.entry.at == kUnknownTime
               ? std::nullopt
               : std::optional(WallTime(std::chrono::duration_cast<WallTime::duration>(
                     piece.entry.at.time_since_epoch())));
}

// Explains a broken link by packet loss, if a member at either end reports that of itself.
std::string link_text(const Findings& found, const std::string& name, const MemberList& overview) {
    NameSet lossy;
    for (const MemberInfo& member : overview) {
        const std::string each = printable(member.name);
        if (member.cause == kCauseLosesPackets && (each == name || found.unlinked.contains(each))) {
            lossy.insert(each);
        }
    }
    return lossy.empty() ? cause_text(Cause::LinkBroken, found)
                         : fmt::format("{} had no answer, but others had: {} {} many packets",
                                       names_text(found.unlinked), names_text(lossy),
                                       lossy.size() == 1 ? "loses" : "lose");
}

// A member also counts as left when another member takes its address, even after a crash.
std::string departure_text(const MemberInfo& member, const MemberList& overview) {
    for (const MemberInfo& other : overview) {
        if (other.state == MemberState::Alive && !other.address.empty() &&
            other.address == member.address) {
            return "its agent has ended, and " + printable(other.name) + " has its address now";
        }
    }
    // The agent of join() announces the same leave however its program ends.
    return "its agent was stopped or, with join(), its program ended or was killed";
}

std::string agreed_text(const Findings& found) {
    NameSet doubters;
    std::ranges::set_difference(found.defenders, found.accusers,
                                std::inserter(doubters, doubters.end()));
    const std::size_t all = found.accusers.size() + doubters.size();
    if (found.accusers.empty() || all == 1) {
        return "";  // No accuser, or no other member to compare it with.
    }
    return fmt::format("{} of {}{}", found.accusers.size(), count_text(all, "member"),
                       doubters.empty() ? "" : "; it answered " + names_text(doubters));
}

std::string stretch_text(const Findings& found) {
    return found.stretched_by == Duration::zero()
               ? ""
               : fmt::format(
                     "the accusers waited up to {:.1f} s longer, because of late acks or timers",
                     seconds(found.stretched_by));
}

// Only a crash loop makes a member announce that it is unhealthy.
bool is_in_crash_loop(const std::string& state, const MemberInfo& member) {
    return state == "alive" && member.health == Health::Unhealthy;
}

// What to do or to look at, and where. A loopback address has no network to look at.
std::string next_text(Cause cause,
                      bool is_holding_back,
                      const std::string& state,
                      const MemberInfo& member) {
    const auto parts = split_host_port(member.address);
    const bool is_loopback = is_loopback_address(member.address);
    if (parts && !is_loopback && member.cause == kCauseLosesPackets) {
        return fmt::format("on {}: ip -s link; look at its network card, its cable and its switch",
                           parts->host);
    }
    if (parts && cause == Cause::Unreached) {
        return fmt::format("on {}: {}", parts->host, way_in_text(parts->port));
    }
    const bool is_down = state == "dead" || state == "suspect" || cause == Cause::Restarting;
    if (!parts || !(is_down || is_in_crash_loop(state, member))) {
        return "";
    }
    if (is_down && is_holding_back) {
        return fmt::format("it runs, and will return by itself; to return at once, {}",
                           is_loopback ? "restart its agent" : "there: systemctl restart memberd");
    }
    if (cause == Cause::OtherKey) {
        return "memberctl keys list";
    }
    const bool is_silent = is_down && cause == Cause::NoAnswer;
    if (is_loopback) {
        return is_silent ? "see whether its agent is stopped or short of CPU time: ps u -C "
                           "memberd; uptime"
                         : std::string(kLoopbackAgentAdvice);
    }
    return is_silent
               ? fmt::format(
                     "ping {}; if it answers, there: uptime; systemctl status memberd; see "
                     "whether a firewall keeps out TCP port {}",
                     parts->host, parts->port)
               : fmt::format("on {}: systemctl status memberd; journalctl -u memberd", parts->host);
}

// The timeline's label for a kind of evidence. The caller appends names after a trailing space.
std::string_view words_of(EvidenceKind kind) {
    using Kind = EvidenceKind;
    return kind == Kind::LinkLost           ? "connections closed, seen by "
           : kind == Kind::PingUnanswered   ? "no answer to "
           : kind == Kind::Suspected        ? "suspected by "
           : kind == Kind::Answered         ? "answered "
           : kind == Kind::DeclaredDead     ? "declared dead by "
           : kind == Kind::RestartAnnounced ? "announced a restart"
           : kind == Kind::HeldBack         ? "learned that it was removed"
           : kind == Kind::CutOff           ? "noticed that it was cut off"
           : kind == Kind::StoodStill       ? "began to run again"
           : kind == Kind::Returned         ? "alive again"
           : kind == Kind::LinkMended       ? "answers again, seen by "
                                            : "";
}

struct Step {
    EvidenceKind kind;
    std::optional<WallTime> time;  // of the first piece
    NameSet names;
};

// Merges evidence of one kind into one step of the timeline. A new step begins if a member repeats
// its evidence after a step of another kind.
std::vector<Step> steps_of(const Evidence& evidence, const Incident& incident) {
    const Findings found = findings_of(evidence.pieces, incident);
    std::vector<Step> steps;
    for (std::size_t i = incident.first; i < incident.end; ++i) {
        const SourcedEvidence& piece = evidence.pieces[i];
        const EvidenceKind kind = piece.entry.kind;
        // Omit evidence that only repeats a lost connection or a restart that is shown.
        const bool is_told = (kind == EvidenceKind::PingUnanswered && !found.lost.empty()) ||
                             (kind == EvidenceKind::LinkLost && found.is_restart);
        if (words_of(kind).empty() || is_told) {
            continue;
        }
        const auto step = std::find_if(steps.rbegin(), steps.rend(),
                                       [kind](const Step& each) { return each.kind == kind; });
        const bool is_again = step != steps.rend() && step != steps.rbegin() &&
                              step->names.contains(piece.source) && ends_incident(kind);
        if (step == steps.rend() || is_again) {
            steps.push_back({kind, time_of(piece), {piece.source}});
        } else {
            step->names.insert(piece.source);
        }
    }
    return steps;
}

std::string time_text(std::optional<WallTime> time) {
    return time ? clock_text(*time) : std::string(12, '-');
}

std::string timeline_of(const Evidence& evidence, const Incident& incident, const Look& look) {
    std::string text;
    for (const Step& step : steps_of(evidence, incident)) {
        const std::string_view words = words_of(step.kind);
        const Style style = step.kind == EvidenceKind::DeclaredDead ? Style::Bad
                            : step.kind == EvidenceKind::Returned   ? Style::Good
                                                                    : Style::Plain;
        const std::string line =
            std::string(words) + (words.ends_with(' ') ? names_text(step.names) : "");
        text += time_text(step.time) + "  " +
                styled(shortened(line, look.columns - 14), style, look) + '\n';
    }
    return text;
}

std::string all_evidence(const Evidence& evidence, const Incident& incident, const Look& look) {
    std::string text;
    for (std::size_t i = incident.first; i < incident.end; ++i) {
        text += time_text(time_of(evidence.pieces[i])) + "  " +
                wrapped(evidence.words[i], 14, look.columns) + '\n';
    }
    return text;
}

// True if the history's death falls into the incident, or within `margin` of it.
bool is_during(const PastDeath& death,
               const Incident& incident,
               const Evidence& evidence,
               WallTime::duration margin) {
    const auto begin = time_of(evidence.pieces[incident.first]);
    const auto end = time_of(evidence.pieces[incident.end - 1]);
    return begin && end && death.at >= *begin - margin && death.at <= *end + margin;
}

// The history's death in an incomplete incident; null if it has none, or the incident is complete.
const PastDeath* recorded_death(const Incident& incident,
                                const Evidence& evidence,
                                const std::vector<PastDeath>& deaths) {
    const auto found = std::ranges::find_if(deaths, [&](const PastDeath& death) {
        return !incident.is_complete && is_during(death, incident, evidence, kClocksDifferBy);
    });
    return found == deaths.end() ? nullptr : &*found;
}

std::string death_text(const PastDeath& death) {
    return (death.is_before_start ? "it was dead when this agent started"
                                  : "it was declared dead") +
           (death.cause.empty() ? "" : " (" + printable(death.cause) + ')') +
           (death.returned_at
                ? ", and was back after " + duration_text(*death.returned_at - death.at)
                : "");
}

// One line for each incident before the latest one, the newest first. Agents lose their evidence
// when they restart, and send only the newest, so the history supplies the other deaths.
std::string earlier_text(const std::vector<PastDeath>& deaths,
                         const Evidence& evidence,
                         const std::vector<Incident>& incidents,
                         const Incident& latest,
                         const Look& look) {
    std::multimap<WallTime, std::string, std::greater<>> lines;
    std::set<const PastDeath*> told;
    for (const Incident& each : incidents) {
        const Findings found = findings_of(evidence.pieces, each);
        const Cause cause = cause_of(found);
        const bool is_earlier = each.first < latest.first;
        if (const PastDeath* const death = recorded_death(each, evidence, deaths);
            is_earlier && cause == Cause::Unknown && death != nullptr) {
            if (told.insert(death).second) {
                lines.emplace(death->at, death_text(*death));
            }
            continue;
        }
        if (const auto begin = time_of(evidence.pieces[each.first]);
            is_earlier && each.is_notable && begin) {
            const std::string words = cause_text(cause, found);
            lines.emplace(*begin, !words.empty() ? words
                                  : each.is_complete
                                      ? "cause unknown"
                                      : fmt::format("cause unknown: {}", kIncompleteText));
        }
        for (const PastDeath& death : deaths) {
            if (found.has_died && is_during(death, each, evidence, kDeathSpreadsWithin)) {
                told.insert(&death);
            }
        }
    }
    for (const PastDeath& death : deaths) {
        if (!told.contains(&death)) {
            lines.emplace(death.at, death_text(death));
        }
    }
    std::string text = lines.empty() ? "" : "\nEarlier\n";
    std::size_t count = 0;
    for (const auto& [time, words] : lines) {
        if (++count > kEarlierShown) {
            return fmt::format("{}and {} older\n", text, lines.size() - kEarlierShown);
        }
        text += date_text(time) + "  " + wrapped(words, 21, look.columns) + '\n';
    }
    return text;
}

// The latest outlier reports about the member's services.
std::string complaints_text(const Document& why, const Look& look) {
    std::vector<std::string> lines;
    for (const Document& entry : array_at(why, "evidence")) {
        if (kind_in(text_at(entry, "kind")) == EvidenceKind::RequestsFail) {
            lines.push_back(time_text(time_at(entry, "time")) + "  " +
                            wrapped(words_in(entry), 14, look.columns) + '\n');
        }
    }
    const std::size_t left_out = lines.size() - std::min(lines.size(), kComplaintsShown);
    std::string text = lines.empty() ? "" : "\nComplaints\n";
    for (std::size_t i = left_out; i < lines.size(); ++i) {
        text += lines[i];
    }
    return left_out > 0 ? fmt::format("{}and {} older\n", text, left_out) : text;
}

std::string headline(const std::string& name,
                     const std::string& state,
                     std::optional<WallTime> since,
                     WallTime now,
                     const Look& look) {
    if (state.empty()) {
        return name + " is no longer listed.";
    }
    const std::string word = state == "suspect" ? "suspected" : shortened(printable(state), 16);
    const std::string shown = styled(word, style_of(state), look);
    if (!since) {
        return fmt::format("{} is {}.", name, shown);
    }
    const std::string when =
        now - *since < 12h ? clock_text(*since).substr(0, 8) : date_text(*since);
    const std::string age = duration_text(now - *since);
    return state == "left" ? fmt::format("{} {} at {} ({} ago).", name, shown, when, age)
                           : fmt::format("{} has been {} since {} ({}).", name, shown, when, age);
}

// What has happened to a member that is alive.
std::string incident_text(Cause cause, const Findings& found, WallTime begin) {
    const std::string when = date_text(begin);
    return cause == Cause::Restarting ? "It went down on " + when + ".\n"
           : cause == Cause::Restarted || cause == Cause::StartedAgain
               ? "It was restarted on " + when + ".\n"
           : cause == Cause::LinkBroken ? "Some others didn't reach it on " + when + ".\n"
           : found.has_died || found.accusers.empty()
               ? "It was in trouble on " + when + ".\n"
               : "It was suspected on " + when + ", but not declared dead.\n";
}

void add_fact(std::string& text,
              std::string_view title,
              const std::string& fact,
              const Look& look) {
    if (!fact.empty()) {
        text += fmt::format("  {:<8}{}\n", title, wrapped(fact, kIndent, look.columns));
    }
}

// The member in question, as it is listed or was listed last. Without a name if neither is known.
MemberInfo member_of(const Case& about) {
    const MemberInfo* const listed = about.overview.find(text_at(about.why, "name"));
    return about.why.contains("last_listed") || listed == nullptr
               ? read_member(at(about.why, "last_listed"))
               : *listed;
}

// The members that were asked for evidence, but did not answer. The one in question is expected to
// be silent.
std::string silent_text(const Document& why) {
    NameSet silent;
    for (const std::string& name : texts_of(array_at(why, "asked"))) {
        silent.insert(printable(name));
    }
    for (const std::string& name : texts_of(array_at(why, "answered"))) {
        silent.erase(printable(name));
    }
    silent.erase(printable(text_at(why, "name")));
    return silent.empty() ? "" : "No evidence came from " + names_text(silent) + ".\n";
}

std::string present_text(const Case& about,
                         const ShownEvents& history,
                         const MemberInfo& member,
                         WallTime now,
                         const Look& look) {
    const std::string name = text_at(about.why, "name");
    const std::string state = last_state(about.why);
    std::string text = headline(shortened_name(printable(name), look.columns / 2), state,
                                parse_time(member.since), now, look) +
                       '\n' + listing_text(about.why, member) + pruning_text(about.why, history);
    if (member.has_broken_link) {
        text +=
            wrapped(fmt::format("It answers other members, but not {}, so programs there send it "
                                "no requests.",
                                printable(text_at(about.why, "agent"))),
                    0, look.columns) +
            '\n';
    }
    if (const std::string reason = tag_of(member, "maintenance");
        !reason.empty() && member.health == Health::Draining) {
        text +=
            wrapped("It is in maintenance" + (reason == "on" ? "" : ": " + printable(reason)) + '.',
                    0, look.columns) +
            '\n';
    }
    if (is_in_crash_loop(state, member)) {
        text += wrapped(printable(name) + std::string(kCrashLoopText), 0, look.columns) + '\n';
    }
    // The cause of an alive member is its own report.
    const std::string trouble = state == "alive" ? member.cause : "";
    if (!trouble.empty() && trouble != kCauseRestarting) {
        text += "It " + printable(trouble) + ".\n";
    }
    for (const std::string& patience :
         {more_time_text(about.why),
          lower_threshold_text(about.why, at(about.overview.rest(), "info"))}) {
        text += patience.empty() ? "" : wrapped(patience, 0, look.columns) + '\n';
    }
    if (const std::string evened = evened_text(name, history);
        state == "alive" && !evened.empty()) {
        text += wrapped(evened, 0, look.columns) + '\n';
    }
    return text;
}

std::string latest_cause_text(const Case& about,
                              const MemberInfo& member,
                              Cause cause,
                              const Findings& found) {
    const std::string name = text_at(about.why, "name");
    const std::string state = last_state(about.why);
    if (state == "left") {
        return departure_text(member, about.overview);
    }
    if (cause == Cause::LinkBroken) {
        return link_text(found, printable(name), about.overview);
    }
    if (cause == Cause::Unknown && !found.is_complete && !found.has_new_boot) {
        return fmt::format("unknown: {}", kIncompleteText);
    }
    // For the agent's own member, `restarts` counts returns.
    const bool is_new_run =
        member.restarts > 0 && state == "alive" && name != text_at(about.why, "agent");
    // Closed connections suggest a crash, but a member that is back without a restart had none.
    const bool may_have_run =
        state == "alive" && !is_new_run && cause == Cause::ProcessEnded && !found.has_new_boot;
    return cause_text(cause, found, is_new_run) + (!may_have_run ? ""
                                                   : found.lost.empty()
                                                       ? ", or a firewall rejected its connections"
                                                       : ", or a firewall rejected them");
}

bool has_held_back_since(const Incident& incident,
                         const Evidence& evidence,
                         const std::string& name) {
    return std::any_of(evidence.pieces.begin() + static_cast<std::ptrdiff_t>(incident.first),
                       evidence.pieces.end(), [&name](const SourcedEvidence& piece) {
                           return piece.entry.kind == EvidenceKind::HeldBack &&
                                  piece.source == name;
                       });
}

}  // namespace

std::string why_text(const Case& about, bool is_verbose, WallTime now, const Look& full) {
    const Look look{full.colour, std::min(full.columns, kProseColumns)};
    const std::string name = text_at(about.why, "name");
    const MemberInfo member = member_of(about);
    const std::string state = last_state(about.why);
    const ShownEvents& history = about.history;
    std::string text = present_text(about, history, member, now, look);
    const Evidence evidence = evidence_in(about.why);
    const bool has_left = state == "left";
    const std::vector<Incident> incidents =
        incidents_of(evidence.pieces, printable(text_at(about.why, "agent")));
    // An orderly leave produces no evidence, so all that is recorded belongs to earlier incidents.
    // The same may be true if it is unknown how the member ended.
    const std::size_t count = evidence.pieces.size();
    const Incident latest =
        has_left || state.empty() ? Incident{count, count} : latest_of(incidents);
    const Findings found = findings_of(evidence.pieces, latest);
    const std::vector<PastDeath> deaths = deaths_of(name, history);
    const PastDeath* const death = recorded_death(latest, evidence, deaths);
    const std::string& listed = member.cause;
    const Cause cause = cause_of(found, listed.empty() && death != nullptr ? death->cause : listed);
    if (state == "alive" && count > 0 && time_of(evidence.pieces[latest.first])) {
        text += incident_text(cause, found, *time_of(evidence.pieces[latest.first]));
    }
    add_fact(text, "Cause", latest_cause_text(about, member, cause, found), look);
    const std::string earlier = earlier_text(deaths, evidence, incidents, latest, look);
    if (count == 0) {
        add_fact(text, "Next", next_text(cause, false, state, member), look);
        return text + (earlier.empty() ? "No member has suspected it lately.\n" : earlier) +
               complaints_text(about.why, look) + silent_text(about.why);
    }
    add_fact(text, "Agreed", agreed_text(found), look);
    add_fact(text, "Load", stretch_text(found), look);
    if (state == "dead" || has_left) {
        const auto trouble =
            has_left ? parse_time(member.since) : time_of(evidence.pieces[latest.first]);
        for (const std::string& impact :
             impact_of(name, about.overview, history, trouble.value_or(WallTime::max()))) {
            add_fact(text, "Impact", impact, look);
        }
    } else {
        const Document info = at(about.overview.rest(), "info");
        add_fact(text, "Tuning", threshold_advice(evidence.pieces, latest, about.why, info), look);
    }
    const bool is_holding_back = has_held_back_since(latest, evidence, name);
    add_fact(text, "Next", next_text(cause, is_holding_back, state, member), look);
    const std::string timeline =
        is_verbose ? all_evidence(evidence, latest, full) : timeline_of(evidence, latest, full);
    text += (timeline.empty() ? "" : '\n' + timeline) + earlier + complaints_text(about.why, look);
    const std::string silent = silent_text(about.why);
    return text + (silent.empty() ? "" : '\n' + silent);
}

}  // namespace memberd::ctl
