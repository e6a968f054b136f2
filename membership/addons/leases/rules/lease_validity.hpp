// The holder's account of until when its lease is valid, from its writes and the extensions of its
// witnesses. It also decides when the holder writes next, and which witnesses that write names.
//
// The store may have applied an unanswered write, or may yet. So candidates may see any write since
// the last that the holder has read back, and the holder obeys the one that expires first.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/fast_takeover.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/addons/leases/rules/store.hpp"
#include "membership/addons/leases/rules/witnesses.hpp"

namespace memberd::failover {

class LeaseValidity {
  public:
    explicit LeaseValidity(const StoreProperties& store) : store_(store) {}

    // Call this before each write. Returns its LeaseRecord::sequence.
    std::uint64_t on_write_sent(Instant now, const Witnesses& witnesses);

    // The holder has read this write of its own back from the store.
    void on_record_read(Instant now, const LeaseRecord& value);

    // Call this before the holder writes `free` or `stuck`. The holder then stops relying on its
    // earlier writes, because the store may apply the new one at any time.
    void invalidate();

    // The process is no longer the holder.
    void reset();

    void on_extension(Instant now, const Questions::Asked& asked, const Answer& answer);
    void on_fast_extension(Instant now, const Questions::Asked& asked, const Answer& answer);

    // Whether the latest write allows a fast takeover.
    [[nodiscard]] bool is_fast() const { return is_fast_; }

    [[nodiscard]] Instant fast_start() const { return fast_.ttl_start(); }

    // The TTL has passed, or invalidate() was called. Only a new write makes the lease valid again.
    [[nodiscard]] bool has_expired() const { return has_expired_; }

    // A holder that had to stop its command asks for no extension, which would delay the takeover.
    [[nodiscard]] bool needs_extensions(Instant now) const {
        return now < std::max(ttl_start(), written_at()) + kStopAfter;
    }

    // The members to ask for extensions. The empty name stands for the holder's own agent.
    [[nodiscard]] std::vector<std::string> members_to_ask() const;

    // The time from which the holder's limits count: the later of a write and the oldest extension
    // of its witnesses, for the earliest-expiring write that the store may have. `extra_ttl_alone`
    // can put it in the future. Instant(): the acquisition isn't confirmed, so no command may run.
    [[nodiscard]] Instant ttl_start() const;

    // When the holder sent the latest write that it has read back.
    [[nodiscard]] Instant written_at() const;

    [[nodiscard]] Instant renew_at() const;

    // The holder has sent a write that it hasn't read back.
    [[nodiscard]] bool is_in_doubt() const { return writes_.size() > 1; }

    [[nodiscard]] Witnesses next_witnesses(Instant now) const;

    // A witness that doesn't answer, or an empty text.
    [[nodiscard]] std::string silent_member(Instant now) const;

  private:
    struct Write {
        Instant at;
        Witnesses witnesses;
        // A witness may have granted a takeover since this write, so no extension prolongs it.
        bool has_gap = false;
    };

    [[nodiscard]] Witnesses required_witnesses() const;
    // Like ttl_start(), but ignores that a rival's concurrent write may still undo the acquisition.
    [[nodiscard]] Instant unconfirmed_ttl_start() const;
    [[nodiscard]] Instant ttl_start(const Write& write) const;
    void check_expiry(Instant now);

    const StoreProperties store_;
    std::uint64_t sequence_ = 0;
    std::map<std::uint64_t, Write> writes_;  // by sequence; the first is the one read back
    bool has_record_ = false;
    bool has_token_ = false;     // The record has its token, so the holder has written twice.
    bool is_confirmed_ = false;  // No candidate's write can replace the holder's acquisition.
    Instant found_at_;
    bool has_expired_ = true;
    WitnessSet witnesses_;
    FastValidity fast_;
    bool is_fast_ = false;
};

}  // namespace memberd::failover
