#include "membership/addons/leases/rules/store_sync.hpp"

#include <chrono>
#include <utility>

namespace memberd::failover {
namespace {

// The backoff after a failed request. It doubles up to StoreProperties::retry_max.
constexpr Duration kRetryFirst = std::chrono::milliseconds(50);
// The pause between reads while the store doesn't yet show a revision that a witness has announced.
constexpr Duration kReadAgain = std::chrono::seconds(1);
// Reads of an older revision are ignored as stale for this long. Then the store counts as reset.
constexpr Duration kStaleReadsMax = std::chrono::seconds(10);

}  // namespace

void StoreSync::on_sent(Instant now) {
    is_in_flight_ = true;
    unanswered_at_ = std::min(unanswered_at_, now);
}

bool StoreSync::apply_reply(Instant now, const StoreReply& reply, LeaseView& view) {
    is_in_flight_ = false;
    const bool is_stale = view.options.store.may_return_stale_data &&
                          reply.newest_write < newest_write_ && !reply.entries.empty() &&
                          now < newest_write_at_ + kStaleReadsMax;
    if (!reply.is_answered || is_stale) {
        // An unanswered write may still take effect, so a candidate rereads before it acts again.
        view.has_read = false;
        read_at_ = now;
        retry_ = std::clamp(2 * retry_, kRetryFirst, view.options.store.retry_max);
        not_before_ = now + retry_;
        return false;
    }
    if (reply.newest_write != newest_write_) {
        newest_write_ = reply.newest_write;
        newest_write_at_ = now;
    }
    count_as_read(now, view);
    unanswered_at_ = kNever;
    retry_ = Duration::zero();
    view.has_read = !std::exchange(must_reread_, false);
    view.entries = reply.entries;
    add_newer(view.entries, std::exchange(early_changes_, {}));
    return true;
}

bool StoreSync::apply_change(const std::string& key, const Entry& entry, LeaseView& view) {
    const auto known = view.entries.find(key);
    if (known != view.entries.end() && known->second.revision >= entry.revision) {
        return false;
    }
    if (is_in_flight_) {
        early_changes_[key] = entry;  // The reply in flight may be older.
    }
    view.entries[key] = entry;
    return true;
}

void StoreSync::on_watch_gap(LeaseView& view) {
    view.has_read = false;
    must_reread_ = is_in_flight_;
}

void StoreSync::count_as_read(Instant now, const LeaseView& view) {
    replied_at_ = now;
    postpone_read(now, view);
}

void StoreSync::on_revision_announced(Instant now, std::uint64_t revision, const LeaseView& view) {
    if (!view.options.store.has_watch && revision > newest_write_) {
        const bool is_new = revision > std::exchange(announced_write_, revision);
        read_at_ = std::min(read_at_, is_new ? now : replied_at_ + kReadAgain);
    }
}

}  // namespace memberd::failover
