#include "cli/commands/event_text.hpp"

#include <algorithm>
#include <chrono>
#include <map>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "cli/commands/members.hpp"
#include "cli/terminal/format.hpp"
#include "cli/terminal/text.hpp"
#include "membership/service_document.hpp"

namespace memberd::ctl {
namespace {

using Transfer = std::pair<std::string, std::string>;  // from, to

// The share of all keys that moved, per old and new owner.
std::map<Transfer, double> shares_of(const ShownEvent& ring) {
    std::map<Transfer, double> shares;
    for (const MovedRange& range : ring.moved) {
        shares[{range.from, range.to}] += range.share();
    }
    for (const RingTransfer& transfer : ring.moved_keys.transfers) {
        shares[{transfer.from, transfer.to}] += transfer.share;
    }
    return shares;
}

std::string owner(const std::string& name) {
    return name.empty() ? "nobody" : name;
}

// Describes which keys a ring event moved. The digest comes last, as long lines are truncated.
std::string ring_words(const ShownEvent& ring) {
    const std::string digest = "; digest " + ring.ring_digest;
    if (ring.is_learning) {
        return "this agent has just started, and learns who owns the keys" + digest;
    }
    if (ring.truncated) {
        return "any key may have moved: the ranges are too many to list" + digest;
    }
    const auto shares = shares_of(ring);
    double listed = 0.0;
    for (const auto& [transfer, part] : shares) {
        listed += part;
    }
    const double share = ring.moved_keys.share.value_or(listed);
    std::string text = share > 0 ? share_text(share) + " of the keys moved" : "no key moved";
    text += ring.evens_shares ? ", to even out shares" : "";
    if (ring.parts > 1) {
        text += fmt::format(" (part {} of {})", ring.part, ring.parts);
    }
    std::vector<std::pair<Transfer, double>> transfers(shares.begin(), shares.end());
    std::ranges::stable_sort(transfers,
                             [](const auto& a, const auto& b) { return a.second > b.second; });
    std::string_view before = ": ";
    for (const auto& [transfer, part] : transfers) {
        text += fmt::format("{}{} {} to {}", before, share_text(part), owner(transfer.first),
                            owner(transfer.second));
        before = ", ";
    }
    return text + digest;
}

std::string member_words(const ShownEvent& event) {
    const MemberInfo& member = event.subject();
    std::string text = member.name + "  " + place_of(member);
    if (event.type == EventType::Updated) {
        const std::string tags = tags_text(member.tags);
        text += fmt::format(", {}, weight {}{}", to_string(member.health), weight_of(member),
                            tags.empty() ? "" : ", " + tags);
    }
    return text + (member.cause.empty() ? "" : ": " + member.cause);
}

// When a member died, if that was long before the event: an agent that starts hears of old deaths.
std::string old_death(const ShownEvent& event) {
    const auto since = parse_time(event.subject().since);
    const bool is_old = event.at && since && *event.at - *since > std::chrono::minutes(1);
    return event.type == EventType::Dead && is_old ? ", since " + date_text(*since) : "";
}

std::string link_words(const ShownEvent& event) {
    return event.subject().name + "  " + event.state_word + ": " +
           (event.state_word == to_string(LinkCondition::Broken)
                ? "it answers others, but not this agent"
            : event.state_word == to_string(LinkCondition::Mended) ? "it answers this agent again"
                                                                   : place_of(event.subject()));
}

// Describes an event of type `service`: "ash/web/1  ended" or "ash/web/1  draining: deploy".
std::string service_words(const ShownEvent& event) {
    const MemberInfo& member = event.subject();
    const ServiceInstance& instance = event.subject_instance();
    const std::string name = instance_name(member.name, instance);
    if (member.rests(instance)) {
        return name + "  unreached: requests from this machine fail";
    }
    const std::string address = service_address(member.address, instance);
    const std::string place = address.empty() ? "" : " at " + address;
    return name + "  " +
           (event.service_change == ServiceChange::Ended ? "ended"
            : event.service_change == ServiceChange::Started
                ? "started" + place
                : std::string(to_string(instance.state))) +
           (instance.reason.empty() ? "" : ": " + instance.reason);
}

std::string gap_words(const ShownEvent& event) {
    return event.has_agent_restarted
               ? "the agent has restarted; a list of all members follows"
               : fmt::format("events {} to {} were missed; a list of all members follows",
                             event.gap_after + 1, event.seq);
}

std::string event_words(const ShownEvent& event) {
    if (event.is_gap()) {
        return gap_words(event);
    }
    if (event.is_pruning_mark()) {
        return "up to here, the history no longer has routine churn";
    }
    switch (event.type) {
        case EventType::Ring:
            return ring_words(event);
        case EventType::Link:
            return link_words(event);
        case EventType::Majority:
            return event.state_word;
        case EventType::Problem:
            return event.problem.text.empty() ? "this agent's answers can be trusted again"
                                              : event.problem.text;
        case EventType::Service:
            return service_words(event);
        case EventType::Alive:
        case EventType::Suspect:
        case EventType::Dead:
        case EventType::Left:
        case EventType::Updated:
        case EventType::Forgotten:
        case EventType::Keys:
        case EventType::Silence:
        case EventType::Other:
            break;
    }
    return event.subject().name.empty() ? "" : member_words(event) + old_death(event);
}

}  // namespace

std::string event_line(const ShownEvent& event, const Look& look) {
    const std::string time = event.at ? clock_text(*event.at) : "-";
    const std::string snapshot = event.is_snapshot ? "  (present)" : "";
    const std::string head = fmt::format("{}  {:<9}  ", time, "");
    const std::size_t taken = width(head) + snapshot.size();
    const std::string shown =
        shortened(printable(event_words(event)), look.columns - std::min(look.columns, taken));
    const bool is_warning =
        event.is_gap() ||
        (event.type == EventType::Link && event.state_word == to_string(LinkCondition::Broken));
    const Style style = is_warning ? Style::Warning : style_of(event.type_word);
    const std::string label = shortened(printable(event.type_word), 9);
    return fmt::format("{}  {}{}  {}{}", time, styled(label, style, look),
                       std::string(9 - std::min<std::size_t>(9, width(label)), ' '), shown,
                       snapshot);
}

}  // namespace memberd::ctl
