#include "membership/addons/leases/rules/fast_takeover.hpp"

#include <algorithm>
#include <functional>
#include <iterator>
#include <utility>
#include <vector>

#include "membership/addons/leases/rules/lease_timing.hpp"

namespace memberd::failover {
namespace {

constexpr std::size_t kFastWitnesses = 3;

// Of one time per witness, the second latest: a quorum, two of three, is at least this recent.
Instant quorum_time(std::vector<Instant> times) {
    if (times.size() < 2) {
        return Instant();
    }
    std::ranges::sort(times, std::greater<>());
    return times[1];
}

}  // namespace

void FastValidity::on_extension(Instant now, const Questions::Asked& asked, const Answer& answer) {
    check_expiry(now);
    // An extension without a clock doesn't count: the holder couldn't notice the gap below.
    if (!answer.is_yes || answer.id.empty() || answer.clock_ms == 0) {
        return;
    }
    const std::string from = witness_id(answer);
    Extension& extension = extensions_[from];
    // A restarted witness may have forgotten that it granted a takeover, and extend the lease. That
    // shows as a gap of two takeover delays between its extensions: one before the grant, one after
    // its start. The holder then stops counting this witness for the renewals sent so far.
    if (has_clock_gap(extension.clock_ms, answer.clock_ms, 2 * kFastTakeoverDelay)) {
        next_.lapsed.insert(from);
        for (auto& [sequence, write] : writes_) {
            write.lapsed.insert(from);
        }
    }
    if (asked.at > extension.at) {
        extension = {asked.at, answer.clock_ms};
    }
}

void FastValidity::enable(Instant now, const Witnesses& witnesses) {
    const bool have_all_extended = std::ranges::all_of(witnesses, [&](const std::string& witness) {
        const auto extension = extensions_.find(witness);
        return extension != extensions_.end() && now < extension->second.at + kFastQuorumFresh;
    });
    if (next_.witnesses.empty() && witnesses.size() == kFastWitnesses && have_all_extended) {
        next_ = {witnesses, {}};
    }
}

bool FastValidity::on_write_sent(Instant now, std::uint64_t sequence, const Witnesses& witnesses) {
    check_expiry(now);
    const bool is_wanted = next_.witnesses == witnesses;  // Else the watchdog lacks the limit.
    next_ = {witnesses, {}};
    if (!is_wanted || witnesses.size() != kFastWitnesses ||
        now >= quorum_extended_at(next_) + kFastQuorumFresh) {
        next_ = {};
        return false;
    }
    writes_[sequence] = next_;
    // The holder may forget some unanswered renewals, because they all name the same witnesses.
    if (writes_.size() > 3) {
        writes_.erase(std::next(writes_.begin(), 2));
    }
    return true;
}

void FastValidity::on_record_read(Instant now, const LeaseRecord& value) {
    check_expiry(now);
    // For a renewal that it has forgotten, the holder distrusts the same witnesses as for the
    // oldest one that it remembers. That is safe, because the forgotten one was sent later.
    const auto known = writes_.find(value.sequence);
    const Witnesses lapsed = known != writes_.end() ? known->second.lapsed
                             : writes_.empty()      ? Witnesses()
                                                    : writes_.begin()->second.lapsed;
    writes_.erase(writes_.begin(), writes_.upper_bound(value.sequence));
    if (value.is_fast) {
        writes_[value.sequence] = {parse_witnesses(value.witnesses), lapsed};
    }
}

Instant FastValidity::ttl_start() const {
    Instant result = next_.witnesses.empty() ? kNever : quorum_extended_at(next_);
    for (const auto& [sequence, write] : writes_) {
        result = std::min(result, quorum_extended_at(write));
    }
    return result;
}

Instant FastValidity::downgrade_at() const {
    return writes_.empty() ? kNever : ttl_start() + kFastQuorumFresh;
}

Instant FastValidity::quorum_extended_at(const Write& write) const {
    std::vector<Instant> times;
    for (const std::string& witness : write.witnesses) {
        const auto extension = extensions_.find(witness);
        if (extension != extensions_.end() && !write.lapsed.contains(witness)) {
            times.push_back(extension->second.at);
        }
    }
    return quorum_time(std::move(times));
}

// Once the holder had to kill its command, a candidate may have a quorum of takeover grants. So the
// holder ignores the witnesses' extensions until it has written the lease record again.
void FastValidity::check_expiry(Instant now) {
    if (const Instant at = ttl_start(); at == kNever || now < at + kFastKillAfter) {
        return;
    }
    next_ = {};
    for (auto& [sequence, write] : writes_) {
        write.lapsed = write.witnesses;
    }
}

void FastGrants::on_answer(Instant now,
                           const Questions::Asked& asked,
                           const Answer& answer,
                           const LeaseRecord& value,
                           std::uint64_t revision,
                           Instant first_at) {
    Grant& grant = grants_[asked.question.lease];
    if (grant.revision != revision) {
        grant = {revision, {}, kNever, {}};
    }
    const Witnesses witnesses = parse_witnesses(value.witnesses);
    const std::string from = witness_id(answer);
    // A grant counts only if the holder had already missed a renewal when the candidate asked.
    if (!value.is_fast || !answer.is_yes || !witnesses.contains(from) ||
        asked.at < first_at + kFastAskAfter) {
        return;
    }
    grant.granted[from] = std::max(grant.granted[from], asked.at);
    std::vector<Instant> times;
    for (const auto& [witness, at] : grant.granted) {
        times.push_back(at);
    }
    if (const Instant until = quorum_time(std::move(times)) + kFastGrantTtl; now < until) {
        grant.since = std::min(grant.since, now);
        grant.until = until;
    }
}

std::optional<Instant> FastGrants::quorum_since(const std::string& lease,
                                                std::uint64_t revision) const {
    const auto grant = grants_.find(lease);
    const bool is_given = grant != grants_.end() && grant->second.revision == revision &&
                          grant->second.since != kNever;
    return is_given ? std::optional(grant->second.since) : std::nullopt;
}

void FastGrants::drop_expired(Instant now) {
    std::erase_if(grants_, [now](const auto& grant) {
        return grant.second.since != kNever && now >= grant.second.until;
    });
}

}  // namespace memberd::failover
