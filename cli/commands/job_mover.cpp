#include "cli/commands/job_mover.hpp"

#include <algorithm>
#include <functional>
#include <utility>

#include <fmt/format.h>

#include "cli/commands/arrival.hpp"
#include "cli/commands/store_admin/run_store.hpp"
#include "cli/commands/witnessed_leases.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/session.hpp"
#include "membership/addons/failover/lease_client/switchover.hpp"
#include "membership/addons/leases/rules/lease_machine.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {
namespace {

// A candidate usually accepts a move within milliseconds. So the first round over the members uses
// the short timeout, and members that are no candidates cost little time.
constexpr Duration kQuickAnswer = std::chrono::milliseconds(200);
constexpr Duration kSlowAnswer = std::chrono::milliseconds(1500);
// A command may take 30 s to end.
constexpr Duration kEndLimit = std::chrono::seconds(60);
constexpr Duration kLookAtMaintenanceEvery = std::chrono::milliseconds(500);

}  // namespace

JobMover::JobMover(Session& session,
                   StoreChoice store,
                   const std::string& member,
                   std::string place,
                   Observer observer)
    : session_(session),
      store_(std::move(store)),
      member_(failover::name_in_store(member)),
      place_(std::move(place)),
      observer_(std::move(observer)),
      timeout_(session.options().timeout) {}

std::string JobMover::work(const std::set<std::string>& services,
                           const std::set<std::string>& followed,
                           const std::vector<std::string>& others,
                           Instant limit) {
    primaries_.clear();
    for (const std::string& service : services) {
        Job& job = job_of(service);
        const auto entries = failover::find_holders(*job.store, job.holders, timeout_);
        if (!entries) {
            return entries.error().text;
        }
        if (!store_.check_owner(*entries)) {
            continue;  // The other cluster's holder may have this machine's name.
        }
        for (const auto& [key, entry] : *entries) {
            const failover::LeaseRecord value = failover::parse_record(entry.value);
            if (failover::is_lease_key(key) && value.state == failover::RecordState::Stuck &&
                value.member == member_) {
                return failover::stuck_text(service, *entries);
            }
        }
        for (const Document& holder : job.holders.list()) {
            if (failover::name_in_store(text_at(holder, "member")) != member_) {
                continue;
            }
            if (followed.contains(service)) {
                primaries_.insert(service);
                continue;
            }
            std::string obstacle =
                move(service, job, "slot/" + text_at(holder, "slot"), others, limit);
            if (!obstacle.empty()) {
                return obstacle;
            }
        }
    }
    return "";
}

Result<std::set<std::string>> JobMover::find_recorded(const std::set<std::string>& services,
                                                      failover::RecordState state) {
    std::set<std::string> found;
    for (const std::string& service : services) {
        const auto entries = failover::ask_store(*job_of(service).store, {}, timeout_);
        if (!entries) {
            return entries.error();
        }
        if (!store_.check_owner(*entries)) {
            continue;
        }
        for (const auto& [key, entry] : *entries) {
            const failover::LeaseRecord record = failover::parse_record(entry.value);
            if (failover::is_lease_key(key) && record.state == state && record.member == member_) {
                found.insert(service);
            }
        }
    }
    return found;
}

JobMover::Job& JobMover::job_of(const std::string& service) {
    Job& job = jobs_[service];
    if (job.store == nullptr) {
        job.store = open_store(session_, *store_.address, service);
        job.holders = failover::Holders(witnessed_leases_of(session_, service),
                                        failover::properties_of(*store_.address));
        job.successor.emplace(session_, service, member_, place_);
    }
    return job;
}

std::string JobMover::find_unserved(const std::set<std::string>& services) {
    for (const std::string& service : services) {
        Job& job = job_of(service);
        const Result<std::string> member = job.successor->find(*job.store, job.holders);
        if (!member) {
            return member.error().text;
        }
        missing_.erase(service);
        moved_.erase(service);
        if (!member->empty()) {
            moved_[service] = *member;
        }
    }
    return "";
}

std::string JobMover::find_need(const Document& extensions) {
    for (const Document& extension : extensions) {
        const std::string service = text_at(extension, "service");
        const std::string holder = text_at(extension, "holder");
        if (failover::name_in_store(holder) == member_) {
            continue;
        }
        auto entries = failover::ask_store(*job_of(service).store, {}, timeout_);
        if (!entries) {
            return fmt::format(
                "{} runs {}, and stops it without this machine while the lease store is "
                "unreachable",
                holder, service);
        }
        const auto record = failover::parse_record((*entries)[text_at(extension, "slot")].value);
        for (const std::string& witness : failover::parse_witnesses(record.witnesses)) {
            if (failover::member_of(witness) == member_ && record.member != member_) {
                return fmt::format("{} on {} still counts on this machine", service, holder);
            }
        }
    }
    return "";
}

std::string JobMover::move(const std::string& service,
                           Job& job,
                           const std::string& lease,
                           std::vector<std::string> others,
                           Instant limit) {
    if (!others.empty()) {  // Spread the jobs over the other members.
        const std::size_t first = std::hash<std::string>()(service) % others.size();
        std::rotate(others.begin(), others.begin() + static_cast<std::ptrdiff_t>(first),
                    others.end());
    }
    const auto known = failover::ask_store(*job.store, {}, timeout_);
    others = known ? failover::by_priority(*known, others) : others;
    std::string unfit;
    for (const std::string& other : others) {
        if (is_cancelled()) {
            return fmt::format("{} runs {}", service, place_);
        }
        failover::LeaseMove move{member_, failover::name_in_store(other), lease};
        const std::string why = known ? failover::unfit_text(service, *known, move) : "";
        unfit = why.empty() ? unfit : why;
        // --force, which lets an unfit standby take the lease, applies only from the third round of
        // asking the members. So a fit standby wins, even a slow one.
        move.is_forced = session_.options().drain.force && job.refused_count >= 2;
        Arrival arrival(session_, service);
        const Result<bool> is_accepted = failover::begin_move(
            *job.store, move, job.refused_count > 0 ? kSlowAnswer : kQuickAnswer, timeout_);
        if (!is_accepted) {
            return is_accepted.error().text;
        }
        if (*is_accepted) {
            observer_.on_move_accepted(service);
            return follow_move(service, *job.store, move, arrival, limit);
        }
        if (os_now() >= limit) {
            break;
        }
    }
    ++job.refused_count;
    if (!unfit.empty()) {
        return fmt::format("{} runs {}, and {}. With --force it moves anyway, and data may be lost",
                           service, place_, unfit);
    }
    return fmt::format("{} runs {}, and no other machine waits for the lease", service, place_);
}

bool JobMover::is_cancelled() const {
    return observer_.awaits_starts && observer_.has_maintenance_ended();
}

std::string JobMover::follow_move(const std::string& service,
                                  failover::StoreClient& store,
                                  const failover::LeaseMove& move,
                                  Arrival& arrival,
                                  Instant limit) {
    Result<bool> is_done = false;
    for (const Instant end = os_now() + kEndLimit;
         is_done && !*is_done && os_now() < end && !is_cancelled();) {
        is_done = failover::finish_move(store, move, kLookAtMaintenanceEvery, timeout_);
    }
    if (!is_done) {
        return is_done.error().text;
    }
    if (!*is_done) {
        const auto entries = failover::ask_store(store, {}, timeout_);
        const std::string stuck = entries ? failover::stuck_text(service, *entries) : "";
        return stuck.empty() ? fmt::format("{} has not stopped {} yet", service, place_) : stuck;
    }
    const Status arrived = arrival.wait(
        store, move, failover::properties_of(*store_.address).poll_interval,
        [&] { return (observer_.awaits_starts && os_now() >= limit) || is_cancelled(); });
    (arrived ? moved_ : missing_)[service] =
        arrived ? failover::name_from_store(move.to) : arrived.error().text;
    return "";
}

}  // namespace memberd::ctl
