#include "cli/commands/move.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cli/commands/arrival.hpp"
#include "cli/commands/find_lease.hpp"
#include "cli/commands/followed_primary.hpp"
#include "cli/commands/services.hpp"
#include "cli/commands/store_admin/run_store.hpp"
#include "cli/commands/witnessed_leases.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/failover/lease_client/lost_holder.hpp"
#include "membership/addons/failover/lease_client/switchover.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/addons/failover/units/disk_claims.hpp"
#include "membership/addons/leases/rules/lease_machine.hpp"
#include "membership/addons/services/systemd/lease_wait.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {
namespace {

// The target of a move accepts within a second if it is a candidate.
constexpr Duration kAcceptLimit = std::chrono::seconds(4);
constexpr Duration kStopLimit = std::chrono::seconds(60);
constexpr Duration kForbidAgain = failover::kForbidTtl / 2;

// Fills `move` in with a lease that has no live holder, and isn't stuck on an unkillable process.
std::optional<failover::LeaseMove> find_vacant_lease(const failover::Entries& entries,
                                                     const Document& holders,
                                                     failover::LeaseMove move) {
    for (const auto& [key, entry] : entries) {
        const failover::LeaseRecord value = failover::parse_record(entry.value);
        const auto is_same = [&lease = key](const Document& holder) {
            return failover::kLeasePrefix + text_at(holder, "slot") == lease;
        };
        if (failover::is_lease_key(key) && value.state != failover::RecordState::Stuck &&
            !value.member.empty() && std::ranges::none_of(holders, is_same)) {
            move.from = value.member;
            move.lease = key;
            return move;
        }
    }
    return std::nullopt;
}

// Asks for all members, because none has an instance of the service while its lease is vacant.
Result<bool> is_followed(Session& session) {
    const auto members = session.unless_absent(session.members_quietly());
    if (!members) {
        return members.error();
    }
    return members->has_value() &&
           followed_services(**members).contains(session.options().run.offer.service);
}

// No grant confirms an unmount, but a living holder reports one that fails.
Status check_unmounted(Session& session, const std::string& holder) {
    const auto members = session.unless_absent(session.members_quietly());
    if (!members || !members->has_value()) {
        return members ? Status() : members.error();
    }
    for (const ShownInstance& shown :
         shown_instances(**members, session.options().run.offer.service)) {
        const std::string fault = failed_start_of(*shown.instance);
        if (shown.member->name == holder && shown.member->state == MemberState::Alive &&
            reason_code(ReasonField::Disk, fault) == ReasonCode::StillMounted) {
            return Error{ErrorCode::Conflict,
                         fmt::format("on {0}, {1}: switch {0} off first", holder, fault)};
        }
    }
    return {};
}

// `session` must outlive the function.
failover::AskForGrant grants_of(Session& session, const std::string& lease_name) {
    return [&session, lease_name](const std::string& member, const std::string& lease,
                                  std::uint64_t revision) -> Result<std::optional<bool>> {
        const auto answer = session.ask_quietly("failover_question", Document::value_t::object,
                                                {{"question", "take"},
                                                 {"service", lease_name},
                                                 {"slot", lease},
                                                 {"newest_write", revision},
                                                 {"member", member}},
                                                failover::kWitnessTimeout);
        if (!answer) {
            return answer.error();
        }
        return true_at(*answer, "answered") ? std::optional(true_at(*answer, "yes")) : std::nullopt;
    };
}

// Fills `move` in with the lease of a holder that --lost names.
Result<failover::LeaseMove> find_lost_move(Session& session,
                                           failover::StoreClient& store,
                                           const failover::StoreProperties& properties,
                                           const std::string& lease_name,
                                           const failover::Entries& entries,
                                           const failover::Holders& holders,
                                           const failover::LeaseMove& move) {
    const failover::LostMembers lost{
        session.options().run.lost, properties, witnessed_leases_of(session, lease_name),
        grants_of(session, lease_name),
        [&session](const std::string& sentence) { session.console().print_error(sentence); }};
    const Result<failover::LeaseMove> found =
        failover::find_lost_lease(store, entries, holders, lost, session.options().timeout);
    const Status is_safe =
        found ? check_unmounted(session, failover::name_from_store(found->from)) : found.error();
    if (!is_safe) {
        return is_safe.error();
    }
    return failover::LeaseMove{found->from, move.to, found->lease, move.is_forced};
}

// Which lease moves, from where. `follows`: the service has `follow`.
Result<failover::LeaseMove> find_move(Session& session,
                                      failover::StoreClient& store,
                                      const failover::StoreProperties& properties,
                                      const std::string& lease_name,
                                      const failover::Entries& entries,
                                      const failover::Holders& holders,
                                      bool follows) {
    const RunOptions& options = session.options().run;
    const std::string& name = options.offer.service;
    failover::LeaseMove move{"", failover::name_in_store(options.to), "",
                             session.options().move.force && !follows};
    if (entries.contains(failover::keys::kOff)) {
        return Error{
            ErrorCode::Conflict,
            fmt::format("{0} is switched off. To switch it on: memberctl start {0}", name)};
    }
    if (!options.lost.empty()) {
        return find_lost_move(session, store, properties, lease_name, entries, holders, move);
    }
    for (const Document& holder : holders.list()) {
        move.lease = failover::kLeasePrefix + text_at(holder, "slot");
        move.from = failover::name_in_store(text_at(holder, "member"));
        if (move.from == move.to) {
            return Error{ErrorCode::Conflict,
                         fmt::format("{} runs on {} already", name, options.to)};
        }
    }
    if (follows && !move.lease.empty()) {
        return Error{ErrorCode::Conflict,
                     switchover_first_text(name, failover::name_from_store(move.from))};
    }
    const std::optional<failover::LeaseMove> vacant =
        find_vacant_lease(entries, holders.list(), move);
    if (vacant && move.is_forced) {
        return *vacant;
    }
    if (move.lease.empty()) {
        const std::string stuck = failover::stuck_text(name, entries);
        std::vector<std::string> why = ask_for_failed_starts(session, name);
        why.insert(why.begin(), name + " runs nowhere");
        if (follows) {
            why.push_back(promotion_first_text(name));
        } else if (vacant && failover::in_sync_set(entries, vacant->lease)) {
            why.push_back(fmt::format(
                "Only {} and its fit standbys take over by themselves. With --force, {} does, and "
                "newer data is lost",
                failover::name_from_store(vacant->from), options.to));
        }
        return Error{ErrorCode::NotFound,
                     stuck.empty() ? fmt::format("{}", fmt::join(why, ". ")) : stuck};
    }
    return move;
}

// Why the machine that should run the service next didn't answer.
std::string why_refused(Session& session,
                        const std::string& service,
                        const std::string& unfit,
                        bool follows) {
    const std::string& to = session.options().run.to;
    if (const auto members = session.members_quietly()) {
        for (const ShownInstance& shown : shown_instances(*members, service)) {
            const std::string why = failed_start_of(*shown.instance);
            if (shown.member->name == to && !why.empty()) {
                return fmt::format("{} doesn't run on {}: {}", service, to, why);
            }
        }
        const MemberInfo* const found = members->find(to);
        if (found == nullptr) {
            return fmt::format("there is no member {}{}", to, suggestion_for(to, members->names()));
        }
        if (!found->is_on_ring()) {
            return to + (found->state == MemberState::Dead ? " is dead" : " has left the cluster");
        }
    }
    if (!unfit.empty()) {
        return unfit + ". " +
               (follows ? promotion_first_text(service)
                        : "With --force it takes over anyway, and data may be lost");
    }
    return fmt::format(
        "{0} doesn't wait for the lease of {1}. There, `memberctl services {1}` may say why", to,
        service);
}

// The reason that the holder's instance announces, which may explain a slow stop.
std::string reason_of_holder(Session& session, const std::string& holder) {
    const std::string& service = session.options().run.offer.service;
    if (const auto members = session.members_with(service)) {
        for (const ShownInstance& shown : shown_instances(*members, service)) {
            if (shown.member->name == holder) {
                return shown.reason();
            }
        }
    }
    return "";
}

// Returns true when the target holds the lease, and false if the holder hasn't stopped in time.
Result<bool> hand_over(Session& session,
                       failover::StoreClient& store,
                       const std::string& lease_name,
                       const failover::LeaseMove& move,
                       Instant begin) {
    Result<bool> is_done = false;
    while (is_done && !*is_done && os_now() < begin + kStopLimit) {
        // A holder that can't reach the store doesn't see the move request. So the target's agent
        // is told to stop extending the lease, which makes that holder stop.
        [[maybe_unused]] const auto answer =
            session.ask_quietly("failover_question", Document::value_t::object,
                                {{"question", "forbid"},
                                 {"service", lease_name},
                                 {"slot", move.lease},
                                 {"member", session.options().run.to}});
        is_done = failover::finish_move(store, move, kForbidAgain, session.options().timeout);
    }
    return is_done;
}

// Why the holder `from` hasn't handed over in time.
std::string why_not_moved(Session& session, failover::StoreClient& store, const std::string& from) {
    const std::string& name = session.options().run.offer.service;
    const auto entries = failover::ask_store(store, {}, session.options().timeout);
    if (std::string stuck = entries ? failover::stuck_text(name, *entries) : ""; !stuck.empty()) {
        return stuck;
    }
    const std::string reason = reason_of_holder(session, from);
    return fmt::format("{} has not stopped on {} yet{}. When it has, {} gets it", name, from,
                       reason.empty() ? "" : ": " + reason, session.options().run.to);
}

// `move --force` of a service that is switched off.
int move_at_start(Session& session,
                  failover::StoreClient& store,
                  const failover::Entries& entries) {
    const std::string& name = session.options().run.offer.service;
    const std::string& to = session.options().run.to;
    if (!failover::fitness_in(entries, failover::name_in_store(to))) {
        const auto members = session.members_quietly();
        if (members && members->find(to) == nullptr) {
            return session.refuse(
                fmt::format("there is no member {}{}", to, suggestion_for(to, members->names())));
        }
    }
    const Status chosen = failover::choose_next_holder(store, entries, failover::name_in_store(to),
                                                       session.options().timeout);
    if (!chosen) {
        return session.refuse(fmt::format("{} is switched off, and {}", name, chosen.error().text));
    }
    return session.print({{"to", to}, {"switched_off", true}},
                         printable(fmt::format(
                             "After `memberctl start {0}`, {0} runs on {1}, with the data that {1} "
                             "has then.",
                             name, to)) +
                             '\n');
}

int carry_out(Session& session,
              failover::StoreClient& store,
              const std::string& lease_name,
              const failover::Entries& entries,
              const failover::LeaseMove& move,
              bool follows,
              Duration poll_interval) {
    const std::string& name = session.options().run.offer.service;
    const Duration timeout = session.options().timeout;
    const std::string from = failover::name_from_store(move.from);
    const std::string& to = session.options().run.to;
    const OwnedFd mark = units::mark_lease_wait(name);
    Arrival arrival(session, name);
    const Instant begin = os_now();
    const Result<bool> is_accepted = failover::begin_move(store, move, kAcceptLimit, timeout);
    if (!is_accepted) {
        return session.fail(is_accepted.error());
    }
    if (!*is_accepted) {
        const auto now = failover::ask_store(store, {}, timeout);
        const bool may_be_unfit = now && !move.is_forced;
        return session.refuse(why_refused(
            session, name, may_be_unfit ? failover::unfit_text(name, *now, move) : "", follows));
    }
    if (!session.options().run.lost.empty()) {
        const auto freed = failover::free_lost_lease(store, entries, move, timeout);
        if (!freed) {
            return session.fail(freed.error());
        }
    }
    const Result<bool> is_done = hand_over(session, store, lease_name, move, begin);
    if (!is_done) {
        return session.fail(is_done.error());
    }
    if (!*is_done) {
        return session.refuse(why_not_moved(session, store, from));
    }
    const double took = seconds(os_now() - begin);
    const Status arrived = arrival.wait(store, move, poll_interval);
    if (!arrived) {
        return session.refuse(arrived.error().text);
    }
    return session.print(
        {{"from", from}, {"to", to}, {"seconds", took}},
        fmt::format("{} moved from {} to {} in {:.1f} s.\n", name, from, to, took));
}

// Removes the claims of those that --lost names, unless they are alive or may still hold a lease.
// `expired` is a holder whose lease is known to be over. True if there were any.
bool remove_lost_claims(Session& session,
                        const failover::StoreAddress& address,
                        const std::string& lease_name,
                        const failover::Entries& entries,
                        const std::string& expired) {
    const auto holds = [holders = units::find_holders(entries)](const std::string& name) {
        return holders.contains(failover::name_in_store(name));
    };
    if (expired.empty() && std::ranges::any_of(session.options().run.lost, holds)) {
        return false;  // The move was refused, and that refusal must show.
    }
    bool has_removed = false;
    for (const std::string& name : session.options().run.lost) {
        const std::string member = failover::name_in_store(name);
        const auto witnessed = witnessed_leases_of(session, lease_name)();
        if (witnessed && !witnessed->alive.contains(member) &&
            (member == expired || !holds(name))) {
            const auto claims = open_store(session, address, units::name_of_claims(lease_name));
            has_removed = units::remove_claims(*claims, member) || has_removed;
        }
    }
    return has_removed;
}

}  // namespace

int run_move(Session& session) {
    const StoreChoice choice = find_store(session);
    const auto& address = choice.address;
    if (!address) {
        return session.fail(address.error());
    }
    const std::string lease_name = find_lease(session, *address);
    const auto store = open_store(session, *address, lease_name);
    failover::Holders holders(witnessed_leases_of(session, lease_name),
                              failover::properties_of(*address));
    const auto entries = failover::find_holders(*store, holders, session.options().timeout);
    if (!entries) {
        return session.fail(entries.error());
    }
    if (const Status own = choice.check_owner(*entries); !own) {
        return session.fail(own.error());
    }
    // Force would put the address of a followed service on a replica. Without --force, the replica
    // refuses the move by itself.
    const Result<bool> followed = is_followed(session);
    if (!followed && session.options().move.force) {
        return session.fail(followed.error());
    }
    const bool follows = followed && *followed;
    if (session.options().move.force && entries->contains(failover::keys::kOff) && !follows) {
        return move_at_start(session, *store, *entries);
    }
    const Result<failover::LeaseMove> move = find_move(
        session, *store, failover::properties_of(*address), lease_name, *entries, holders, follows);
    // The target of a lost hot holder may wait for those claims, so they go before the request.
    if (remove_lost_claims(session, *address, lease_name, *entries, move ? move->from : "") &&
        !move) {
        return session.print({{"claims_removed", true}},
                             "The lost machine's disks are free. No lease has moved.\n");
    }
    if (!move) {
        return session.fail(move.error());
    }
    return carry_out(session, *store, lease_name, *entries, *move, follows,
                     failover::properties_of(*address).poll_interval);
}

}  // namespace memberd::ctl
