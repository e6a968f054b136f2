#include "cli/commands/lease_tags.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace memberd::ctl {
namespace {

constexpr const char* kHolderTag = "memberd-turns";
// A term may outlast its instance by this long, while the service's other processes stop.
constexpr std::chrono::minutes kTermClosesWithin{5};

struct AnnouncedEnd {
    WallTime seen_at;  // by the asked agent's clock, like all times here
    std::string reason;
    std::string suffix;
};

// What one member has announced about one service.
struct LeaseNews {
    std::optional<WallTime> competes_since;
    // The times of its events with the holder's tag, and of those without.
    std::set<WallTime> held_at;
    std::set<WallTime> not_held_at;
    std::map<std::string, AnnouncedEnd> ends;  // by the holder's time of the term's begin
};

bool has_role(const MemberInfo& member, const char* tag, const std::string& service) {
    const std::string names = '/' + tag_of(member, tag) + '/';
    return names.contains('/' + service + '/');
}

std::string maintenance_suffix(const MemberInfo& member) {
    const std::string reason = tag_of(member, "maintenance");
    if (reason.empty() || member.health == Health::Ready) {
        return "";
    }
    return ", during maintenance" + (reason == "on" ? "" : " (" + reason + ')');
}

// Why the member's recent terms have ended, by the time of their begin.
std::map<std::string, std::string> announced_ends(const MemberInfo& member,
                                                  const std::string& service) {
    std::map<std::string, std::string> ends;
    const std::string infix = ' ' + service + '/';
    for (int number = 1;; ++number) {
        const std::string key = "memberd-ended-" + std::to_string(number);
        const std::string value = tag_of(member, key);
        const std::size_t space = value.find(' ');
        if (space == std::string::npos) {
            return ends;
        }
        if (value.compare(space, infix.size(), infix) == 0) {
            ends[value.substr(0, space)] = value.substr(space + infix.size());
        }
    }
}

void add_lease_news(WallTime time,
                    const MemberInfo& member,
                    const std::string& service,
                    LeaseNews& news) {
    if (!news.competes_since && competes_for(member, service)) {
        news.competes_since = time;
    }
    (has_role(member, kHolderTag, service) ? news.held_at : news.not_held_at).insert(time);
    for (const auto& [began, reason] : announced_ends(member, service)) {
        // A later reason corrects the agent's guess about a supervisor that only reconnected.
        if (AnnouncedEnd& end = news.ends[began]; end.reason != reason) {
            end = {time, reason, maintenance_suffix(member)};
        }
    }
}

// The member's term whose end is nearest to this time. Null if none is near enough.
Term* term_ended_near(WallTime time, const std::string& member, std::vector<Term>& terms) {
    Term* nearest = nullptr;
    WallTime::duration distance = kTermClosesWithin;
    for (Term& term : terms) {
        if (term.member == member && term.end && *term.end <= time + kNewsSkew &&
            std::chrono::abs(time - *term.end) < distance) {
            nearest = &term;
            distance = std::chrono::abs(time - *term.end);
        }
    }
    return nearest;
}

// When the member was first seen to hold the lease during the term.
std::optional<WallTime> first_held_at(const Term& term, const LeaseNews& news) {
    const auto first = news.held_at.lower_bound(term.begin.value_or(WallTime::min()));
    return first == news.held_at.end() || (term.end && *first > *term.end) ? std::nullopt
                                                                           : std::optional(*first);
}

// The history may have no tag of the member at all, and a candidate's term may end before its tag
// has spread.
bool may_be_unannounced(const Term& term, const LeaseNews& news) {
    return !news.competes_since || (term.begin && term.end && *news.competes_since <= *term.begin &&
                                    (term.is_member_lost || *term.end < *term.begin + kNewsSkew));
}

// True if the holder has only restarted its program between the two terms, and has kept the lease.
bool is_continued_by(const Term& term, const Term& next, const LeaseNews& news) {
    if (term.member != next.member || !term.end || !next.begin || !term.reason.empty()) {
        return false;
    }
    const auto released = news.not_held_at.lower_bound(*term.end);
    return news.held_at.contains(*term.end) &&
           (released == news.not_held_at.end() || *released > *next.begin);
}

std::vector<Term> without_restarts(std::vector<Term> terms,
                                   const std::map<std::string, LeaseNews>& news) {
    std::vector<Term> whole;
    for (Term& term : terms) {
        if (!whole.empty() && is_continued_by(whole.back(), term, news.at(term.member))) {
            term.begin = whole.back().begin;
            whole.pop_back();
        }
        whole.push_back(std::move(term));
    }
    return whole;
}

}  // namespace

bool competes_for(const MemberInfo& member, const std::string& service) {
    const auto tags = {kHolderTag, "memberd-waits", "memberd-unfit", "memberd-stale",
                       "memberd-off"};
    return std::ranges::any_of(tags,
                               [&](const char* tag) { return has_role(member, tag, service); });
}

std::string latest_end_of_term(const MemberInfo& member, const std::string& service) {
    const auto ends = announced_ends(member, service);
    return ends.empty() ? "" : ends.rbegin()->second;
}

std::string latest_end_of_term(const ShownEvents& history,
                               const std::string& member,
                               const std::string& service) {
    std::string latest;
    for (auto event = history.rbegin(); event != history.rend() && latest.empty(); ++event) {
        latest =
            event->subject().name == member ? latest_end_of_term(event->subject(), service) : "";
    }
    return latest;
}

std::vector<Term> terms_as_announced(std::vector<Term> terms,
                                     const std::string& service,
                                     const ShownEvents& history) {
    std::map<std::string, LeaseNews> news;
    for (const ShownEvent& event : history) {
        if (event.at) {
            add_lease_news(*event.at, event.subject(), service, news[event.subject().name]);
        }
    }
    std::set<const Term*> explained;
    for (const auto& [member, its] : news) {
        for (const auto& [began, end] : its.ends) {
            Term* const term = term_ended_near(end.seen_at, member, terms);
            if (term != nullptr && explained.insert(term).second &&
                (!term->is_member_lost || term->is_end_unseen)) {
                term->reason = end.reason + end.suffix;
            }
        }
    }
    const bool has_holder = std::ranges::any_of(terms, [&news](const Term& term) {
        return !term.end && first_held_at(term, news[term.member]);
    });
    std::vector<Term> held;
    for (Term& term : terms) {
        const auto held_at = first_held_at(term, news[term.member]);
        if (held_at && term.begin && *held_at > *term.begin + kNewsSkew) {
            term.begin = held_at;  // The program ran before its machine acquired the lease.
        }
        const bool may_be_new_holder = !term.end && !has_holder;  // Its tag may be on the way.
        if (held_at || explained.contains(&term) || may_be_new_holder ||
            may_be_unannounced(term, news[term.member])) {
            held.push_back(term);
        }
    }
    std::ranges::stable_sort(held, [](const Term& a, const Term& b) { return a.begin < b.begin; });
    return without_restarts(std::move(held), news);
}

}  // namespace memberd::ctl
