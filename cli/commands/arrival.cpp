#include "cli/commands/arrival.hpp"

#include <algorithm>
#include <thread>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

#include "cli/commands/services.hpp"
#include "cli/terminal/session.hpp"
#include "membership/addons/leases/rules/lease_name.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {
namespace {

constexpr auto kLookForIt = std::chrono::milliseconds(100);
constexpr Duration kArrivalLimit = std::chrono::seconds(30);
// A lock has no service instance that would show its start. So the move of a lock counts as
// successful if the new holder keeps the lease for this long.
constexpr Duration kUnseenLimit = std::chrono::seconds(3);

}  // namespace

Arrival::Arrival(Session& session, std::string service)
    : session_(session),
      service_(std::move(service)) {
    // The operator's working directory may be on the disk that moves, and the holder kills every
    // process that uses that disk.
    if (session.options().runtime_dir.empty() || session.options().runtime_dir.starts_with('/')) {
        [[maybe_unused]] const int is_left = ::chdir("/");
    }
    // Without an answer, wait() learns the same from the lease store.
    if (const auto members = session_.members_with(service_)) {
        const auto instances = shown_instances(*members, service_);
        is_shown_ = std::ranges::any_of(instances, [](const ShownInstance& shown) {
            return failed_start_of(*shown.instance).empty();
        });
    }
}

Result<std::string> Arrival::state_on(const std::string& member) {
    const auto members = session_.unless_absent(session_.members_with(service_));
    if (!members) {
        return members.error();
    }
    const MemberList listed = members->value_or(MemberList());
    for (const ShownInstance& shown : shown_instances(listed, service_)) {
        if (shown.member->name == member && failed_start_of(*shown.instance).empty()) {
            return std::string(to_string(shown.state()));
        }
    }
    return std::string();
}

Result<bool> Arrival::has_agent(const std::string& member) const {
    const auto members = session_.unless_absent(session_.members_quietly());
    if (!members) {
        return members.error();
    }
    return members->has_value() && (*members)->find(member) != nullptr;
}

Status Arrival::wait(failover::StoreClient& store,
                     const failover::LeaseMove& move,
                     Duration poll_interval,
                     const std::function<bool()>& is_cancelled) {
    const std::string to = failover::name_from_store(move.to);
    const Instant begin = os_now();
    const auto end = [&] { return begin + (is_shown_ ? kArrivalLimit : kUnseenLimit); };
    Result<std::string> state = std::string();
    Instant seen_at = kNever;
    for (Instant ask_at = begin; os_now() < end() && !is_cancelled();
         std::this_thread::sleep_for(kLookForIt)) {
        state = state_on(to);
        // An unhealthy instance counts as running: the move has worked, though a check fails.
        const bool runs = state && !state->empty() && *state != "draining";
        seen_at = runs ? std::min(seen_at, os_now()) : kNever;
        if (runs && os_now() >= seen_at + kSurvivesStart) {
            return {};
        }
        if (os_now() < ask_at) {
            continue;
        }
        ask_at = os_now() + poll_interval;
        const auto entries = failover::ask_store(store, {}, kUnseenLimit);
        const auto lease =
            entries ? entries->find(move.lease) : failover::Entries::const_iterator();
        if (!entries || lease == entries->end()) {
            continue;
        }
        // If the store marks the lease as a service's, expect an instance on the new holder, even
        // if the old holder listed none: the service may still have been starting there.
        if (!is_shown_ && state && entries->contains(failover::keys::kService)) {
            const Result<bool> is_member = has_agent(to);
            is_shown_ = is_member && *is_member;
            state = is_member ? state : is_member.error();
        }
        const failover::LeaseRecord value = failover::parse_record(lease->second.value);
        if (value.state == failover::RecordState::Free || value.member != move.to) {
            return Error{ErrorCode::Conflict,
                         fmt::format("{0} doesn't start on {1}, so others take over again. "
                                     "`memberctl services {2}` says why",
                                     service_, to, shell_word(service_))};
        }
    }
    if (!state) {
        return Error{
            ErrorCode::Unavailable,
            fmt::format("{} has acquired the lease, but it is unknown whether {} runs there: {}",
                        to, service_, state.error().text)};
    }
    // An instance in any state counts as arrived, since an operator may have drained it.
    const bool is_missing = is_shown_ && state->empty();
    return is_missing
               ? Error{ErrorCode::Unavailable,
                       fmt::format("{1} holds the lease, but the cluster doesn't see {0} there "
                                   "yet. `memberctl services {2}` says more",
                                   service_, to, shell_word(service_))}
               : Status();
}

}  // namespace memberd::ctl
