#include "membership/addons/failover/lease_client/lost_holder.hpp"

#include <set>
#include <thread>

#include <fmt/format.h>

#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::failover {
namespace {

// Fails if another write replaces this revision of the lease before `silent_at`.
Status await_silence(StoreClient& store,
                     const std::string& lease,
                     const Entry& known,
                     Instant silent_at,
                     Duration timeout) {
    while (true) {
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
        if (os_now() >= silent_at) {
            return {};
        }
        std::this_thread::sleep_for(kRenewInterval);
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

}  // namespace

Result<LeaseMove> find_lost_lease(StoreClient& store,
                                  const Entries& entries,
                                  const Holders& holders,
                                  const std::vector<std::string>& lost,
                                  const AskForGrant& ask,
                                  Duration timeout) {
    std::set<std::string> names;
    for (const std::string& name : lost) {
        names.insert(name_in_store(name));
    }
    for (const auto& [key, entry] : entries) {
        const LeaseRecord value = parse_record(entry.value);
        if (!is_lease_key(key) || !names.contains(value.member) ||
            (value.state != RecordState::Held && value.state != RecordState::Stuck)) {
            continue;
        }
        std::set<std::string> witnesses = members_in(value);
        std::erase_if(witnesses, [&names](const auto& name) { return names.contains(name); });
        Status expired = await_silence(store, key, entry, holders.silent_at(key), timeout);
        if (expired && !witnesses.empty()) {
            expired = await_grant(key, entry, witnesses, ask);
        }
        if (!expired) {
            return expired.error();
        }
        return LeaseMove{value.member, "", key};
    }
    return Error{ErrorCode::Conflict, "no member named by --lost holds the lease"};
}

}  // namespace memberd::failover
