#include "cli/commands/impact.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "cli/commands/past_members.hpp"
#include "cli/commands/why_service.hpp"
#include "cli/terminal/text.hpp"
#include "membership/service_ring.hpp"

namespace memberd::ctl {
namespace {

constexpr std::size_t kHeirsShown = 3;
constexpr double kRoundingError = 1e-9;

// "31 % of the keys of store moved: ash 16 %, elm 15 %". `heirs` maps each new owner to its share.
std::string moved_text(const std::string& of, const std::map<std::string, double>& heirs) {
    double total = 0.0;
    std::vector<std::pair<double, std::string>> largest;
    for (const auto& [name, share] : heirs) {
        total += share;
        largest.emplace_back(share, name);
    }
    if (total <= 0.0) {
        return "";
    }
    std::sort(largest.rbegin(), largest.rend());
    std::string text = fmt::format("{} of the keys{} moved", percent_text(total), of);
    for (std::size_t i = 0; i < std::min(largest.size(), kHeirsShown); ++i) {
        text += fmt::format("{}{} {}", i == 0 ? ": " : ", ", printable(largest[i].second),
                            percent_text(largest[i].first));
    }
    if (largest.size() > kHeirsShown) {
        text += " and " + count_text(largest.size() - kHeirsShown, "other");
    }
    return text;
}

// The index in `history` of the latest event that shows the member as alive or suspect.
std::size_t last_life(const std::string& name, const ShownEvents& history) {
    for (std::size_t i = history.size(); i > 0; --i) {
        const ShownEvent& event = history[i - 1];
        if (event.subject().name == name && event.subject().is_on_ring()) {
            return i - 1;
        }
    }
    return history.size();
}

std::string member_of(const std::string& instance) {
    return instance.substr(0, instance.find('/'));
}

// The members that began to run the service after `trouble`, so took over from the lost member.
std::set<std::string> successors(const std::string& service,
                                 const ShownEvents& history,
                                 WallTime trouble) {
    std::set<std::string> late;
    std::set<std::string> early;
    for (const Term& term : terms_of(service, history)) {
        if (term.begin && *term.begin >= trouble) {
            late.insert(term.member);
        } else if (!term.end || *term.end >= trouble) {
            early.insert(term.member);
        }
    }
    std::erase_if(late, [&early](const std::string& member) { return early.contains(member); });
    return late;
}

// A member's loss, as the agent's history and its present view show it.
struct Loss {
    const std::string& name;
    const ShownEvents& events;
    const Members& present;
    std::size_t life = 0;  // see last_life()
    WallTime trouble;
};

// The index of the event with which the lost member's keys of `service` moved: its death or leave,
// or the end of its hold. Nothing if they haven't moved, or if the agent didn't run then.
std::optional<std::size_t> release_of(const Loss& loss, const std::string& service) {
    for (std::size_t i = loss.life + 1; i < loss.events.size(); ++i) {
        const ShownEvent& event = loss.events[i];
        const auto& instances = event.subject().services;
        const auto is_held = [&service](const auto& each) { return each.service == service; };
        if (event.subject().name == loss.name &&
            (event.type == EventType::Forgotten || std::ranges::none_of(instances, is_held))) {
            return start_of_run(loss.events, i) > loss.life ? std::nullopt : std::optional(i);
        }
    }
    return std::nullopt;
}

// The ring of a service, or with an empty name the cluster's.
Ring ring_among(const Members& members, const std::string& service) {
    if (!service.empty()) {
        return service_ring(View(0, 0, "", members), service);
    }
    std::vector<RingMember> places;
    for (const auto& [name, member] : members) {
        if (member.is_on_ring()) {
            places.push_back(ring_member(member));
        }
    }
    return Ring().change(places, {});
}

std::map<std::string, double> heirs_of(const std::string& name,
                                       const PastMembers& past,
                                       const std::string& service) {
    std::map<std::string, double> heirs;
    for (const RingTransfer& transfer :
         plan_change(ring_among(past.before, service), ring_among(past.after, service)).transfers) {
        if (member_of(transfer.from) == name && !transfer.to.empty()) {
            heirs[member_of(transfer.to)] += transfer.share;
        }
    }
    return heirs;
}

std::vector<std::string> members_offering(const Members& members, const std::string& service) {
    std::vector<std::string> names;
    for (const auto& [name, member] : members) {
        if (std::ranges::any_of(member.services, [&service](const ServiceInstance& each) {
                return each.service == service && each.state != ServiceState::Ended;
            })) {
            names.push_back(name);
        }
    }
    return names;
}

// Compares the service's rings of that time: today's ring may have other instances and weights.
std::string service_impact(const Loss& loss, const std::string& service) {
    const std::vector<std::string> present = members_offering(loss.present, service);
    if (present.empty()) {
        return "no member offers " + printable(service) + " any more";
    }
    const auto release = release_of(loss, service);
    const auto past = release ? members_around(loss.events, *release, loss.present) : std::nullopt;
    if (!past) {
        return "";
    }
    const std::set<std::string> late = successors(service, loss.events, loss.trouble);
    if (std::ranges::all_of(members_offering(past->after, service),
                            [&late](const std::string& name) { return late.contains(name); })) {
        // No instance has survived to inherit keys, so the text names the machines that took over.
        return printable(fmt::format("{} now runs on {}", service,
                                     present.size() > kHeirsShown
                                         ? count_text(present.size(), "other member")
                                         : enumeration(present)));
    }
    return moved_text(" of " + printable(service), heirs_of(loss.name, *past, service));
}

// Which members got the lost member's keys, according to the first ring event after its loss. A
// member that gives up its keys before it leaves has lost them then.
std::string ring_impact(const Loss& loss, const MemberInfo& lost) {
    const auto release = lost.weight_milli == 0 ? std::optional(loss.life) : release_of(loss, "");
    if (!release) {
        return "";
    }
    for (std::size_t i = *release; i < loss.events.size(); ++i) {
        if (loss.events[i].type != EventType::Ring) {
            continue;
        }
        std::map<std::string, double> heirs;
        double unlisted = loss.events[i].moved_keys.share.value_or(1.0);
        for (const RingTransfer& transfer : loss.events[i].moved_keys.transfers) {
            unlisted -= transfer.share;
            if (transfer.from == loss.name && !transfer.to.empty()) {
                heirs[transfer.to] += transfer.share;
            }
        }
        if (!heirs.empty() && unlisted < kRoundingError) {
            return moved_text("", heirs);
        }
        break;  // The history keeps only the largest transfers of an event.
    }
    const auto past = members_around(loss.events, *release, loss.present);
    return past ? moved_text("", heirs_of(loss.name, *past, "")) : "";
}

}  // namespace

std::vector<std::string> impact_of(const std::string& name,
                                   const MemberList& present,
                                   const ShownEvents& history,
                                   WallTime trouble) {
    std::vector<std::string> impacts;
    const std::size_t life = last_life(name, history);
    if (life == history.size()) {
        return impacts;
    }
    const MemberInfo& lost = history[life].subject();
    const Members members = present.by_name();
    std::set<std::string> services;
    for (const ServiceInstance& instance : lost.services) {
        services.insert(instance.service);
    }
    const Loss loss{name, history, members, life, trouble};
    for (const std::string& service : services) {
        impacts.push_back(service_impact(loss, service));
    }
    if (lost.services.empty()) {
        impacts.push_back(ring_impact(loss, lost));
    }
    std::erase(impacts, "");
    return impacts;
}

std::string evened_text(const std::string& name, const ShownEvents& history) {
    double moved = 0.0;
    std::optional<WallTime> last;
    for (const ShownEvent& event : history) {
        for (const RingTransfer& transfer : event.moved_keys.transfers) {
            if (event.evens_shares && (transfer.from == name || transfer.to == name)) {
                moved += transfer.share;
                last = event.at;
            }
        }
    }
    return last ? fmt::format(
                      "{} of the keys moved to or from it, to even out shares, the last at {}.",
                      share_text(moved), clock_text(*last))
                : "";
}

}  // namespace memberd::ctl
