#include "membership/addons/failover/lease_client/switchover.hpp"

#include <algorithm>
#include <optional>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "membership/addons/leases/rules/lease_machine.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/standbys.hpp"
#include "membership/config/words.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::failover {
namespace {

constexpr std::chrono::milliseconds kAskStoreEvery{100};
// Poll faster for a candidate's answer to a move request: it comes long before a holder's stop.
constexpr std::chrono::milliseconds kAskMemberEvery{20};

bool has_lease(Entries& entries, const LeaseMove& move) {
    const LeaseRecord held = parse_record(entries[move.lease].value);
    return held.state == RecordState::Held && held.member == move.to;
}

}  // namespace

Document to_document(const WitnessedLeases& witnessed) {
    Document result = Document::array();
    for (const auto& [lease, holder] : witnessed.holders) {
        result.push_back({{"member", name_from_store(holder)},
                          {"token", Document()},
                          {"slot", lease_number(lease)}});
    }
    return result;
}

Status Holders::poll(Instant now, const Entries& entries) {
    is_sure_ = true;
    list_ = Document::array();
    std::optional<Result<WitnessedLeases>> asked;
    for (const auto& [key, entry] : entries) {
        if (!is_lease_key(key)) {
            continue;
        }
        const auto [found, is_new] = seen_.try_emplace(key, Seen{entry.revision, now, false});
        Seen& seen = found->second;
        if (seen.revision != entry.revision) {
            seen = {entry.revision, now, true};
        }
        const LeaseRecord value = parse_record(entry.value);
        if (value.state != RecordState::Held || is_restored(value.run)) {
            continue;
        }
        const bool is_silent = now >= seen.first_at + silence_;
        if (!asked && (!seen.was_renewed || is_silent)) {
            asked = find_witnessed_();
        }
        const WitnessedLeases* const witnessed = asked && *asked ? &**asked : nullptr;
        if (is_silent && witnessed == nullptr) {
            is_sure_ = false;
            return asked->error();
        }
        const bool is_extended = witnessed && witnessed->holders.contains(key) &&
                                 witnessed->holders.at(key) == value.member;
        // A lease that isn't renewed in the store still counts as held if it has witnesses and
        // gossip shows its holder alive: witnesses other than the local agent may be extending it.
        const bool is_witnessed =
            witnessed && witnessed->alive.contains(value.member) &&
            (silence_ == Duration::zero() || !parse_witnesses(value.witnesses).empty());
        if (!is_silent || is_extended || is_witnessed) {
            is_sure_ = is_sure_ && (seen.was_renewed || is_extended || is_silent);
            list_.push_back({{"member", name_from_store(value.member)},
                             {"token", value.token == 0 ? entry.revision : value.token},
                             {"slot", lease_number(key)}});
        }
    }
    return {};
}

Result<Entries> ask_store(StoreClient& store, const Transaction& transaction, Duration timeout) {
    const Instant limit = os_now() + timeout;
    while (true) {
        StoreReply reply = store.run(transaction);
        if (reply.is_answered) {
            return std::move(reply.entries);
        }
        if (os_now() >= limit) {
            return Error{ErrorCode::Unavailable,
                         "the lease store can't be reached (" + reply.problem + ")"};
        }
        std::this_thread::sleep_for(kAskStoreEvery);
    }
}

Result<Entries> find_holders(StoreClient& store, Holders& holders, Duration timeout) {
    while (true) {
        auto entries = ask_store(store, {}, timeout);
        if (!entries) {
            return entries;
        }
        if (const Status polled = holders.poll(os_now(), *entries); !polled) {
            return polled.error();
        }
        if (holders.is_sure()) {
            return entries;
        }
        std::this_thread::sleep_for(kAskStoreEvery);
    }
}

Result<bool> begin_move(StoreClient& store,
                        const LeaseMove& move,
                        Duration limit,
                        Duration timeout) {
    const std::string question =
        to_text(MoveRequest{MoveState::Asked, move.to, move.lease, move.is_forced});
    auto entries = ask_store(store, {}, timeout);
    if (!entries) {
        return entries.error();
    }
    Transaction request;
    request.conditions = {{keys::kMove, (*entries)[keys::kMove].revision}};
    request.writes[keys::kMove] = question;
    entries = ask_store(store, request, timeout);
    const Instant end = os_now() + limit;
    while (entries && (*entries)[keys::kMove].value == question && os_now() < end) {
        std::this_thread::sleep_for(kAskMemberEvery);
        entries = ask_store(store, {}, timeout);
    }
    if (entries && (*entries)[keys::kMove].value == question) {
        Transaction withdrawal;
        withdrawal.conditions = {{keys::kMove, (*entries)[keys::kMove].revision}};
        withdrawal.removed = {keys::kMove};
        entries = ask_store(store, withdrawal, timeout);
    }
    if (!entries) {
        return entries.error();
    }
    const auto answer = parse_move((*entries)[keys::kMove].value);
    return (answer.state == MoveState::Ready && answer.member == move.to &&
            answer.lease == move.lease) ||
           has_lease(*entries, move);
}

Result<Entries> free_lost_lease(StoreClient& store,
                                const Entries& entries,
                                const LeaseMove& move,
                                Duration timeout) {
    Transaction request;
    request.conditions = {{move.lease, entries.at(move.lease).revision}};
    request.writes[move.lease] = free_record(move.from);
    keep_in_sync_set(entries, move.lease, request);
    return ask_store(store, request, timeout);
}

Status choose_next_holder(StoreClient& store,
                          const Entries& entries,
                          const std::string& member,
                          Duration timeout) {
    const std::string lease = lease_key(0);
    const bool was_restored = has_restored_set(entries, lease);
    if (!was_restored && (count_in(entries) != "1" || !fitness_in(entries, member))) {
        return Error{ErrorCode::NotFound,
                     name_from_store(member) +
                         " has never been a hot standby of it, or it has several leases"};
    }
    const LeaseRecord record = parse_record(value_in(entries, lease));
    if (record.state != RecordState::Free && !was_restored) {
        return Error{ErrorCode::Conflict,
                     name_from_store(record.member) + " has not released the lease yet"};
    }
    Transaction request;
    request.conditions = {{keys::kOff, entries.at(keys::kOff).revision}};
    if (was_restored) {
        for (const auto& [key, entry] : entries) {
            if (is_lease_key(key)) {
                request.conditions.push_back({key, entry.revision});
                reserve_restored_lease(entries, key, member, request);
            }
        }
    } else {
        request.conditions.push_back({lease, entries.at(lease).revision});
        reserve_lease(lease, member, request);
    }
    const std::string move = to_text(MoveRequest{MoveState::Ready, member, lease, true});
    request.writes[keys::kMove] = move;
    const auto written = ask_store(store, request, timeout);
    if (written && value_in(*written, keys::kMove) != move) {
        return Error{ErrorCode::Conflict, "the lease has changed meanwhile"};
    }
    return written ? Status() : written.error();
}

bool needs_next_holder(const Entries& entries) {
    const MoveRequest move = parse_move(value_in(entries, keys::kMove));
    return entries.contains(keys::kOff) && has_restored_set(entries, lease_key(0)) &&
           !are_all_stateless(entries) && !(move.state == MoveState::Ready && move.is_forced);
}

std::string unfit_text(const std::string& service, const Entries& entries, const LeaseMove& move) {
    const auto fitness = fitness_in(entries, move.to);
    const auto set = in_sync_set(entries, move.lease);
    const std::string to = name_from_store(move.to);
    if (fitness == Fitness::Unfit || fitness == Fitness::Failing) {
        return fmt::format(
            "{} is unfit: its standby check fails, as `memberctl checks {}` shows there", to,
            service);
    }
    if (fitness == Fitness::Unchecked) {
        return to + " is unfit: it has no standby check (standby_check, or --standby-check)";
    }
    if (fitness == Fitness::Barred) {
        return to + " has the setting needs_force, or its agent has lost its data directory";
    }
    const bool is_stale = fitness == Fitness::Fit && set && !set->members.contains(move.to) &&
                          parse_record(value_in(entries, move.lease)).member != move.to;
    return is_stale ? fmt::format("{} is not known to have the data of {}", to,
                                  name_from_store(move.from))
                    : "";
}

std::string stuck_text(const std::string& service, const Entries& entries) {
    for (const auto& [key, entry] : entries) {
        const LeaseRecord value = parse_record(entry.value);
        if (is_lease_key(key) && value.state == RecordState::Stuck) {
            return fmt::format(
                "{0} has not ended on {1}, where {2}. Let {1} start again. Or switch it off, and "
                "say so: memberctl move {3} --to MACHINE --lost {4}",
                service, name_from_store(value.member), value.stuck.cause, shell_word(service),
                shell_word(name_from_store(value.member)));
        }
    }
    return "";
}

Result<bool> finish_move(StoreClient& store,
                         const LeaseMove& move,
                         Duration limit,
                         Duration timeout) {
    const Instant end = os_now() + limit;
    while (true) {
        auto entries = ask_store(store, {}, timeout);
        if (!entries) {
            return entries.error();
        }
        // The new holder removes the request. So a missing request proves the takeover, even if
        // that holder has lost the lease again.
        const MoveRequest request = parse_move((*entries)[keys::kMove].value);
        const bool is_taken = has_lease(*entries, move) || request.state == MoveState::Absent;
        if (!is_taken && (request.member != move.to || request.lease != move.lease)) {
            return Error{ErrorCode::Conflict,
                         fmt::format("another move, to {}, has replaced this one",
                                     name_from_store(request.member))};
        }
        if (!is_taken && request.state == MoveState::Refused) {
            return Error{ErrorCode::Conflict,
                         fmt::format("{} has not confirmed the last writes of {}, which goes on "
                                     "serving. With --force, it moves without them",
                                     name_from_store(move.to), name_from_store(move.from))};
        }
        if (is_taken || os_now() >= end) {
            return is_taken;
        }
        std::this_thread::sleep_for(kAskStoreEvery);
    }
}

}  // namespace memberd::failover
