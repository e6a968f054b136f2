// Reads what members announce about their leases. An instance shows only that a program ran. Its
// member's tags show whether it held the lease, and why it gave the lease up.
// membership/addons/status/status_tags.hpp writes these tags, but memberctl doesn't link that.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "cli/commands/shown_event.hpp"
#include "cli/terminal/document.hpp"

namespace memberd::ctl {

// A term: the time in which one member ran the service.
struct Term {
    std::string member;
    std::optional<WallTime> begin;  // empty: before the history begins
    std::optional<WallTime> end;    // empty: the term goes on
    std::string reason;             // why the term ended, without a full stop
    bool may_go_on = false;         // the end may be false: an agent was away, or was starting
    bool is_member_lost = false;    // the term ended because the member died or left
    // `end` is only when the member's agent was stopped. A holder keeps its lease without an agent.
    bool is_end_unseen = false;
};

// Tags and instances spread separately, so the news of one move may arrive this far apart.
inline constexpr std::chrono::seconds kNewsSkew{3};

inline constexpr const char* kAgentStopped = "its agent was stopped";

// Whether the member announces that it holds a lease of the service, or is a candidate for one.
bool competes_for(const MemberInfo& member, const std::string& service);

// Why the member's latest term has ended. Empty if its tags, or those in the history, don't tell.
std::string latest_end_of_term(const MemberInfo& member, const std::string& service);
std::string latest_end_of_term(const ShownEvents& history,
                               const std::string& member,
                               const std::string& service);

// Takes the times in which members had an instance, oldest first. Returns those in which they held
// the lease, with the reasons that they have announced. Members without such tags keep their terms.
std::vector<Term> terms_as_announced(std::vector<Term> terms,
                                     const std::string& service,
                                     const ShownEvents& history);

}  // namespace memberd::ctl
