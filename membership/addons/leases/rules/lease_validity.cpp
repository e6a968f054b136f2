#include "membership/addons/leases/rules/lease_validity.hpp"

#include <algorithm>
#include <iterator>

namespace memberd::failover {
namespace {

// The holder remembers only this many renewals: unanswered ones all name the same witnesses.
constexpr std::size_t kWritesMax = 20;
// Without atomic conditions, the writes of two candidates can both succeed. After this time the
// store has applied both, so only one of the two can write again.
constexpr Duration kConfirmAfter = std::chrono::milliseconds(300);

}  // namespace

std::uint64_t LeaseValidity::on_write_sent(Instant now, const Witnesses& witnesses) {
    writes_[++sequence_] = {now, witnesses, false};
    if (writes_.size() > kWritesMax) {
        writes_.erase(std::next(writes_.begin(), 2));
    }
    is_fast_ = fast_.on_write_sent(now, sequence_, witnesses);
    return sequence_;
}

void LeaseValidity::on_record_read(Instant now, const LeaseRecord& value) {
    check_expiry(now);
    const auto sent = writes_.find(value.sequence);
    const Instant sent_at = sent != writes_.end() ? sent->second.at : written_at();
    // A long gap between a witness's extensions voids them for earlier renewals. For a forgotten
    // renewal, use the verdict on the oldest remembered one, which has seen at least the same gaps.
    const bool has_gap =
        !writes_.empty() && (sent != writes_.end() ? sent : writes_.begin())->second.has_gap;
    if (!has_record_ || value.sequence != writes_.begin()->first) {
        found_at_ = now;
        // If the lease has been valid since the previous write, no candidate raced with this one.
        is_confirmed_ =
            store_.has_atomic_conditions || (value.token != 0 && has_record_ && !has_expired_);
    }
    writes_.erase(writes_.begin(), writes_.lower_bound(value.sequence));
    writes_[value.sequence] = {sent_at, parse_witnesses(value.witnesses), has_gap};
    fast_.on_record_read(now, value);
    has_record_ = true;
    has_token_ = value.token != 0;
    // An expired lease becomes valid again only when the holder reads back its latest write.
    // Reading an earlier write proves nothing, because the read may be stale.
    const bool is_new = value.sequence == sequence_ && now < sent_at + kStopAfter;
    has_expired_ = has_expired_ && !is_new;
}

void LeaseValidity::invalidate() {
    ++sequence_;
    has_expired_ = true;
}

void LeaseValidity::reset() {
    invalidate();
    has_record_ = false;
    witnesses_ = {};
    fast_.reset();
}

void LeaseValidity::on_extension(Instant now, const Questions::Asked& asked, const Answer& answer) {
    check_expiry(now);
    const std::string witness = witnesses_.on_extension(asked, answer);
    for (auto& [sequence, write] : writes_) {
        write.has_gap = write.has_gap || write.witnesses.contains(witness);
    }
}

void LeaseValidity::on_fast_extension(Instant now,
                                      const Questions::Asked& asked,
                                      const Answer& answer) {
    fast_.on_extension(now, asked, answer);
    if (has_record_ && !is_in_doubt() && !has_expired_) {
        fast_.enable(now, writes_.begin()->second.witnesses);
    }
}

// Once the TTL has passed, a witness may have granted a takeover, even if it extends again now.
void LeaseValidity::check_expiry(Instant now) {
    has_expired_ = has_expired_ || now >= unconfirmed_ttl_start() + kLeaseTtl;
}

// The holder needs extensions from the witnesses of each renewal that the store may have now.
Witnesses LeaseValidity::required_witnesses() const {
    Witnesses result;
    for (const auto& [sequence, write] : writes_) {
        result.insert_range(write.witnesses);
    }
    return result;
}

std::vector<std::string> LeaseValidity::members_to_ask() const {
    return witnesses_.members_to_ask(required_witnesses());
}

std::string LeaseValidity::silent_member(Instant now) const {
    return witnesses_.silent_member(now, required_witnesses());
}

Instant LeaseValidity::written_at() const {
    return has_record_ ? writes_.begin()->second.at : Instant();
}

Instant LeaseValidity::ttl_start() const {
    return is_confirmed_ ? unconfirmed_ttl_start() : Instant();
}

Instant LeaseValidity::unconfirmed_ttl_start() const {
    if (!has_record_ || has_expired_) {
        return written_at();
    }
    Instant result = kNever;
    for (const auto& [sequence, write] : writes_) {
        result = std::min(result, ttl_start(write));
    }
    return result;
}

// The holder's TTL starts when it sent the write, before any candidate could see it, or when all
// witnesses last extended the lease: all, because one's grant suffices for a takeover. Without a
// remote witness, a candidate only waits out a longer TTL, so no extension counts beyond that.
Instant LeaseValidity::ttl_start(const Write& write) const {
    const Instant extended_at = write.has_gap ? Instant() : witnesses_.extended_at(write.witnesses);
    const Instant extended = write.witnesses.empty() ? kNever : std::max(write.at, extended_at);
    const Duration extra = has_token_ ? store_.extra_ttl_alone : Duration::zero();
    return write.witnesses.size() > 1 ? extended : std::min(extended, write.at + extra);
}

Instant LeaseValidity::renew_at() const {
    const Write& found = writes_.begin()->second;
    if (!is_confirmed_) {
        return found_at_ + kConfirmAfter;
    }
    if (is_in_doubt() || has_expired_) {
        return std::prev(writes_.end())->second.at + kRenewInterval;
    }
    // The holder drops a failed witness from the record soon, while it still reaches the store.
    const Instant soon =
        std::min(fast_.downgrade_at(),
                 std::max(found.has_gap ? Instant() : witnesses_.replace_at(found.witnesses),
                          found.at + kRenewInterval));
    if (found.witnesses.size() >= 2) {
        return std::min(soon, found.at + store_.max_write_interval);
    }
    // As soon as a candidate's agent extends the lease, the holder names it as a witness.
    return std::min(soon, found.at + (witnesses_.has_remote_witness() ? kRenewInterval
                                                                      : store_.min_write_interval));
}

// After an unanswered renewal, the holder keeps its witnesses, or it would need both old and new.
Witnesses LeaseValidity::next_witnesses(Instant now) const {
    return is_in_doubt() ? std::prev(writes_.end())->second.witnesses
                         : witnesses_.choose(now, required_witnesses(),
                                             store_.allows_frequent_writes() ? 2 : 1);
}

}  // namespace memberd::failover
