#include "membership/addons/failover/lease_client/lost_holder.hpp"

#include <algorithm>
#include <chrono>
#include <set>
#include <thread>

#include <fmt/format.h>

#include "membership/addons/leases/rules/lease_candidate.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/config/words.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::failover {
namespace {

// Fails if another write replaces this revision of the lease before `silent_at`.
Status await_silence(StoreClient& store,
                     const std::string& lease,
                     const Entry& known,
                     Instant silent_at,
                     const LostMembers& lost,
                     Duration timeout) {
    if (const Duration wait = silent_at - os_now(); wait > kRenewInterval) {
        lost.say(fmt::format("Waiting {} for the lease of {} to expire.",
                             duration_text(std::chrono::ceil<std::chrono::seconds>(wait)),
                             name_from_store(parse_record(known.value).member)));
    }
    while (true) {
        const Instant asked_at = os_now();
        auto entries = ask_store(store, {}, timeout);
        if (!entries) {
            return entries.error();
        }
        if (const Entry& entry = (*entries)[lease]; entry.revision > known.revision) {
            const LeaseRecord record = parse_record(entry.value);
            return Error{ErrorCode::Conflict,
                         record.state == RecordState::Held &&
                                 record.member == parse_record(known.value).member
                             ? name_from_store(record.member) +
                                   " still renews the lease: switch it off first"
                             : "the lease has changed meanwhile"};
        }
        if (asked_at >= silent_at) {
            return {};
        }
        std::this_thread::sleep_for(std::min(lost.store.poll_interval, silent_at - asked_at));
    }
}

// Waits out an extension, or the first moments of a witness that has just started. An agent that
// was rebuilt answers for the witness of its name, which the operator can't declare lost.
Status await_grant(const std::string& lease,
                   const Entry& entry,
                   const std::set<std::string>& witnesses,
                   const AskForGrant& ask) {
    const std::string holder = name_from_store(parse_record(entry.value).member);
    const Instant end = os_now() + kTakeoverDelay + kWitnessTimeout;
    while (true) {
        std::string refusal;
        std::string silence;
        for (const std::string& stored : witnesses) {
            const std::string witness = name_from_store(stored);
            const Result<std::optional<bool>> grant = ask(witness, lease, entry.revision);
            if (!grant || !grant->has_value()) {
                silence = fmt::format(
                    "{0} may still know whether {1} has it{2}. Start {0}, or name it with --lost "
                    "too, if it never comes back",
                    witness, holder, grant ? "" : " (" + grant.error().text + ")");
            } else if (grant->value_or(false)) {
                return {};
            } else {
                refusal = fmt::format("{0} still extends the lease of {1}: switch {1} off first",
                                      witness, holder);
            }
        }
        if (os_now() >= end) {
            return Error{ErrorCode::Conflict, refusal.empty() ? silence : refusal};
        }
        std::this_thread::sleep_for(kRenewInterval);
    }
}

// Refuses a living witness, which may extend the lease, and a living holder that is stuck, whose
// processes may still write.
Status check_absence(const LeaseRecord& record, const LostMembers& lost) {
    const Result<WitnessedLeases> witnessed = lost.find_witnessed();
    if (!witnessed) {
        return witnessed.error();
    }
    for (const std::string& name : lost.names) {
        const bool may_live =
            record.state == RecordState::Held && record.member == name_in_store(name);
        if (!may_live && witnessed->alive.contains(name_in_store(name))) {
            return Error{ErrorCode::Conflict, name + " is alive: switch it off first"};
        }
    }
    return {};
}

// The grant of a holder's agent shows that its machine works, so its watchdog has ended the term.
Status check_living_holder(const std::string& lease, const Entry& entry, const LostMembers& lost) {
    const std::string holder = parse_record(entry.value).member;
    const Result<WitnessedLeases> witnessed = lost.find_witnessed();
    if (!witnessed) {
        return witnessed.error();
    }
    if (witnessed->alive.contains(holder) && !await_grant(lease, entry, {holder}, lost.ask)) {
        return Error{ErrorCode::Conflict,
                     name_from_store(holder) +
                         " is alive, and its agent doesn't confirm that the service has stopped: "
                         "switch it off first"};
    }
    return {};
}

}  // namespace

Result<LeaseMove> find_lost_lease(StoreClient& store,
                                  const Entries& entries,
                                  const Holders& holders,
                                  const LostMembers& lost,
                                  Duration timeout) {
    std::set<std::string> names;
    for (const std::string& name : lost.names) {
        names.insert(name_in_store(name));
    }
    for (const auto& [key, entry] : entries) {
        const LeaseRecord value = parse_record(entry.value);
        if (!is_lease_key(key) || !names.contains(value.member) ||
            (value.state != RecordState::Held && value.state != RecordState::Stuck)) {
            continue;
        }
        if (const Status is_absent = check_absence(value, lost); !is_absent) {
            return is_absent.error();
        }
        std::set<std::string> witnesses = members_in(value);
        std::erase_if(witnesses, [&names](const auto& name) { return names.contains(name); });
        const Duration longer = value.state == RecordState::Held && witnesses.empty()
                                    ? takeover_delay_alone(lost.store) - kTakeoverDelay
                                    : Duration::zero();
        Status expired =
            await_silence(store, key, entry, holders.silent_at(key) + longer, lost, timeout);
        if (expired && !witnesses.empty()) {
            expired = await_grant(key, entry, witnesses, lost.ask);
        }
        if (expired) {
            expired = check_living_holder(key, entry, lost);
        }
        if (!expired) {
            return expired.error();
        }
        return LeaseMove{value.member, "", key};
    }
    return Error{ErrorCode::Conflict, "no member named by --lost holds the lease"};
}

}  // namespace memberd::failover
