#include "cli/commands/successor.hpp"

#include <algorithm>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "cli/commands/arrival.hpp"
#include "cli/commands/history_query.hpp"
#include "cli/commands/lease_tags.hpp"
#include "cli/terminal/session.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/config/words.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd::ctl {
namespace {

// An instance that an operator has drained runs too, unless it has a problem, or hangs in its stop.
bool is_only_drained(const ServiceInstance& instance) {
    return instance.state == ServiceState::Draining && instance.problem.empty() &&
           reason_code(ReasonField::Stop, instance.reason) == ReasonCode::Other;
}

bool runs_service(const MemberInfo& member, const std::string& service) {
    return member.state == MemberState::Alive &&
           std::ranges::any_of(member.services, [&](const auto& instance) {
               return instance.service == service &&
                      (instance.state == ServiceState::Ready || is_only_drained(instance));
           });
}

const MemberInfo* member_in_store(const MemberList& members, const std::string& name) {
    const auto found = std::ranges::find_if(members, [&name](const auto& member) {
        return failover::name_in_store(member.name) == name;
    });
    return found == members.end() ? nullptr : &*found;
}

}  // namespace

Successor::Successor(Session& session, std::string service, std::string former, std::string place)
    : session_(session),
      service_(std::move(service)),
      former_(std::move(former)),
      place_(std::move(place)) {}

Result<std::string> Successor::find(failover::StoreClient& store, failover::Holders& holders) {
    Result<Sighting> seen = look(store, holders);
    if (seen && *seen != confirmed_) {
        std::this_thread::sleep_for(kSurvivesStart);
        const Sighting first = *seen;
        seen = look(store, holders);
        if (seen && *seen != first) {
            seen = Error{ErrorCode::Conflict, service_ + " has changed its holder again"};
        }
    }
    confirmed_ = seen ? std::optional(*seen) : std::nullopt;
    return seen ? Result<std::string>(seen->member) : seen.error();
}

Result<Successor::Sighting> Successor::look(failover::StoreClient& store,
                                            failover::Holders& holders) {
    const auto entries = failover::find_holders(store, holders, session_.options().timeout);
    if (!entries) {
        return entries.error();
    }
    // Only the holder of a service writes kService. A lock has no instance.
    if (entries->contains(failover::keys::kOff) || !entries->contains(failover::keys::kService)) {
        return Sighting();
    }
    const Result<MemberList> members = session_.members_quietly();
    if (!members) {
        return members.error();
    }
    std::string problem =
        fmt::format("{} has stopped {}, and runs on no other machine", service_, place_);
    // Of several holders, the one with the newest lease has taken this machine's place.
    std::optional<Sighting> newest;
    for (const Document& holder : holders.list()) {
        const std::string name = text_at(holder, "member");
        if (failover::name_in_store(name) == former_) {
            continue;
        }
        // A holder without an agent lists no instance, so its lease is all that can be seen.
        const MemberInfo* const member = member_in_store(*members, failover::name_in_store(name));
        const std::uint64_t token = count_at(holder, "token").value_or(0);
        if (member != nullptr && !runs_service(*member, service_)) {
            problem = fmt::format("{} has stopped {}, and isn't ready on {}, which holds the lease",
                                  service_, place_, name);
        } else if (!newest || token > newest->token) {
            newest = Sighting{name, token};
        }
    }
    if (newest) {
        return *newest;
    }
    const Result<bool> is_finished = detect_finish(*members, *entries);
    if (!is_finished) {
        return is_finished.error();
    }
    if (*is_finished) {
        return Sighting();
    }
    return Error{ErrorCode::Conflict, fmt::format("{}. `memberctl services {}` may say why",
                                                  problem, shell_word(service_))};
}

// A member announces the end of its term for a minute. Later, only the history has it.
Result<bool> Successor::detect_finish(const MemberList& members, const failover::Entries& entries) {
    for (const auto& [key, entry] : entries) {
        const failover::LeaseRecord record = failover::parse_record(entry.value);
        const bool is_released = failover::is_lease_key(key) && record.member != former_ &&
                                 record.state == failover::RecordState::Free;
        const MemberInfo* const last =
            is_released ? member_in_store(members, record.member) : nullptr;
        if (last == nullptr) {
            continue;
        }
        std::string end = latest_end_of_term(*last, service_);
        if (end.empty() && entry.revision > searched_revision_) {
            const Result<HistoryAnswer> history = ask_for_history(session_);
            if (!history) {
                return history.error();
            }
            searched_revision_ = entry.revision;
            end_in_history_ = latest_end_of_term(history->events, last->name, service_);
        }
        if (reason_code(ReasonField::Term, end.empty() ? end_in_history_ : end) ==
            ReasonCode::Finished) {
            return true;
        }
    }
    return false;
}

}  // namespace memberd::ctl
