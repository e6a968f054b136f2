#include "membership/addons/leases/rules/witness.hpp"

#include <algorithm>

#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/addons/leases/rules/witness_messages.hpp"

namespace memberd {
namespace {

constexpr Duration kSweepPause = std::chrono::seconds(1);

bool is_fast(const LeaseWitness::LeaseId& lease) {
    return lease.name.ends_with(failover::kFastSuffix);
}

Duration extension_time(const LeaseWitness::LeaseId& lease) {
    return is_fast(lease) ? failover::kFastTakeoverDelay : failover::kTakeoverDelay;
}

}  // namespace

bool LeaseWitness::extend(Instant now,
                          const LeaseId& lease,
                          const std::string& holder,
                          std::uint64_t revision) {
    Tracked* const state = track(now, lease);
    if (state == nullptr || (revision != 0 && revision < state->min_revision)) {
        return false;
    }
    if (!state->holder.empty() && state->holder != holder) {
        state->forbidden_until = {};  // The lease has moved, which was the purpose.
    }
    if (now < state->forbidden_until) {
        return false;
    }
    state->min_revision = std::max(state->min_revision, revision);
    if (now >= state->extended_until || state->holder != holder) {
        state->holder = holder;
        state->since = now;
    }
    state->extended_until = now + extension_time(lease);
    state->candidates.erase(holder);
    // A witness that has just started refuses to extend a fast-takeover lease: a takeover that it
    // granted before the restart may still count. The refused request still blocks further grants.
    return !is_fast(lease) || !has_just_started(now, lease);
}

bool LeaseWitness::grant_takeover(Instant now,
                                  const LeaseId& lease,
                                  const std::string& candidate,
                                  std::uint64_t revision) {
    Tracked* const state = track(now, lease);
    if (state == nullptr) {
        return !has_just_started(now, lease);  // An untracked lease has no extension.
    }
    std::erase_if(state->candidates, [now](const auto& entry) { return now >= entry.second; });
    // A full list of candidates admits no new one, so the holder keeps choosing the same witnesses.
    if (state->candidates.size() < kWaitingCountMax || state->candidates.contains(candidate)) {
        state->candidates[candidate] = now + failover::kCandidateTtl;
    }
    if (has_just_started(now, lease) || now < state->extended_until) {
        return false;
    }
    state->min_revision = std::max(state->min_revision, revision + 1);
    return true;
}

bool LeaseWitness::forbid(Instant now, const LeaseId& lease) {
    Tracked* const state = track(now, lease);
    if (state != nullptr) {
        state->forbidden_until = now + failover::kForbidTtl;
    }
    return state != nullptr;
}

std::uint64_t LeaseWitness::note_revision(Instant now, const LeaseId& lease, std::uint64_t number) {
    Tracked* const state = track(now, lease);
    if (state == nullptr) {
        return 0;
    }
    state->newest_write = std::max(state->newest_write, number);
    return state->newest_write;
}

std::vector<std::string> LeaseWitness::candidates(Instant now, const LeaseId& lease) const {
    std::vector<std::string> members;
    if (const auto state = leases_.find(lease); state != leases_.end()) {
        for (const auto& [member, until] : state->second.candidates) {
            if (now < until) {
                members.push_back(member);
            }
        }
    }
    return members;
}

std::vector<LeaseWitness::Extension> LeaseWitness::extensions(Instant now) const {
    std::vector<Extension> leases;
    for (const auto& [lease, state] : leases_) {
        if (now < state.extended_until && !is_fast(lease)) {
            leases.push_back({lease, state.holder, state.since});
        }
    }
    return leases;
}

// True while a lease extension that this agent gave before its restart may still be in force.
bool LeaseWitness::has_just_started(Instant now, const LeaseId& lease) const {
    return now < started_at_ + extension_time(lease);
}

// The witness's state for a lease, created on demand. Null if the table has no room for it.
LeaseWitness::Tracked* LeaseWitness::track(Instant now, const LeaseId& lease) {
    if (const auto found = leases_.find(lease); found != leases_.end()) {
        Tracked& state = found->second;
        // A witness forgets the minimum revision that it demands of a holder once the lease is
        // unused. Otherwise it would refuse all holders after the store is restored from a backup.
        state.min_revision =
            now >= state.asked_at + failover::kCandidateTtl ? 0 : state.min_revision;
        state.asked_at = now;
        return &state;
    }
    if (leases_.size() >= kLeasesMax && now >= sweep_at_) {
        sweep_at_ = now + kSweepPause;
        std::erase_if(leases_, [now](const auto& entry) {
            const Tracked& state = entry.second;
            const auto has_ended = [now](const auto& wait) { return now >= wait.second; };
            return now >= state.extended_until && now >= state.forbidden_until &&
                   std::ranges::all_of(state.candidates, has_ended);
        });
    }
    if (leases_.size() >= kLeasesMax) {
        return nullptr;
    }
    Tracked& state = leases_[lease];
    state.asked_at = now;
    return &state;
}

}  // namespace memberd
