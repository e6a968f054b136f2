// Keeps a LeaseView up to date with the lease store, and decides when the store may be asked: it
// has the periodic read, and the backoff after a failed request.
//
// At most one transaction is in flight. LeaseView::has_read is false from a failed request or a gap
// in the watch until the store has answered a later request.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/lease_view.hpp"
#include "membership/addons/leases/rules/store.hpp"

namespace memberd::failover {

class StoreSync {
  public:
    [[nodiscard]] bool may_send(Instant now) const { return !is_in_flight_ && now >= not_before_; }

    void on_sent(Instant now);

    // Copies the reply's entries into the view. False if the request failed, or the reply is stale.
    bool apply_reply(Instant now, const StoreReply& reply, LeaseView& view);
    // Copies a change that the watch reports into the view. False if the view has it already.
    bool apply_change(const std::string& key, const Entry& entry, LeaseView& view);
    void on_watch_gap(LeaseView& view);

    // Counts a change that the watch has reported as a read.
    void count_as_read(Instant now, const LeaseView& view);
    // A witness has passed on the newest revision that it knows. Without a watch, that prompts a
    // read.
    void on_revision_announced(Instant now, std::uint64_t revision, const LeaseView& view);

    void postpone_read(Instant now, const LeaseView& view) {
        read_at_ = now + view.options.store.read_interval;
    }

    [[nodiscard]] bool is_in_flight() const { return is_in_flight_; }

    // True from a failed request until the next reply.
    [[nodiscard]] bool is_failing() const { return retry_ > Duration::zero(); }

    // The end of the backoff or the pause, before which no transaction is sent.
    [[nodiscard]] Instant not_before() const { return not_before_; }

    // When the next read is due.
    [[nodiscard]] Instant read_at() const { return read_at_; }

    [[nodiscard]] Instant replied_at() const { return replied_at_; }

    // For how long requests have gone unanswered.
    [[nodiscard]] Duration silence(Instant now) const {
        return now - std::min(unanswered_at_, now);
    }

    // StoreReply::newest_write of the latest reply.
    [[nodiscard]] std::uint64_t newest_write() const { return newest_write_; }

  private:
    bool is_in_flight_ = false;
    bool must_reread_ = false;        // The watch had a gap while a transaction was in flight.
    Entries early_changes_;           // what the watch reported while a transaction was in flight
    Instant unanswered_at_ = kNever;  // the first request since the latest reply
    Instant replied_at_;
    Instant read_at_;
    Instant not_before_;
    Duration retry_ = Duration::zero();
    // For a store that has no watch, or may return stale data:
    std::uint64_t newest_write_ = 0;
    Instant newest_write_at_;
    std::uint64_t announced_write_ = 0;  // the revision that a witness has announced
};

}  // namespace memberd::failover
