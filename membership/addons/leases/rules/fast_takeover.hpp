// A takeover after 2 s. A holder with three witnesses may mark its record as fast (the word
// `quick`). Then, in addition to the rules for every lease:
//
// * The holder needs extensions from two of the three witnesses, each for kFastTakeoverDelay.
// * A candidate may acquire the lease with the grants of two of the three.
//
// Any two such quorums share a witness, which grants nothing while its extension lasts.
// chaos/model/fast_takeover_model.cpp visits all states of these classes.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/witnesses.hpp"

namespace memberd {
struct ModelInspector;  // of chaos/model/fast_takeover_model.cpp, which must tell states apart
}

namespace memberd::failover {

// The holder's part.
class FastValidity {
  public:
    void on_extension(Instant now, const Questions::Asked& asked, const Answer& answer);

    // Makes the holder's next writes fast, if all three witnesses have extended lately. The shorter
    // TTL applies at once, because the watchdog must enforce it before a candidate sees the record.
    void enable(Instant now, const Witnesses& witnesses);

    // Call this before each write. Returns whether its record is fast.
    bool on_write_sent(Instant now, std::uint64_t sequence, const Witnesses& witnesses);
    // The holder has read this write of its own back from the store.
    void on_record_read(Instant now, const LeaseRecord& value);

    // The process is no longer the holder.
    void reset() { *this = {}; }

    // When a quorum last extended the lease. kNever: no fast limit applies.
    [[nodiscard]] Instant ttl_start() const;

    // When the holder, lacking a quorum of fresh extensions, must write a record that isn't fast.
    [[nodiscard]] Instant downgrade_at() const;

  private:
    friend ModelInspector;

    struct Extension {
        Instant at;
        std::uint64_t clock_ms = 0;  // Answer::clock_ms
    };

    struct Write {
        Witnesses witnesses;
        Witnesses lapsed;  // witnesses that may have granted a takeover since the write was sent
    };

    [[nodiscard]] Instant quorum_extended_at(const Write& write) const;
    void check_expiry(Instant now);

    std::map<std::string, Extension> extensions_;  // by witness
    // The fast writes that may be the one in the store, by sequence.
    std::map<std::uint64_t, Write> writes_;
    Write next_;  // Without witnesses: the next write isn't fast.
};

// The candidate's part.
class FastGrants {
  public:
    // `first_at`: when the candidate first saw this record and revision.
    void on_answer(Instant now,
                   const Questions::Asked& asked,
                   const Answer& answer,
                   const LeaseRecord& value,
                   std::uint64_t revision,
                   Instant first_at);

    // Since when the candidate has had a quorum of grants for this revision.
    [[nodiscard]] std::optional<Instant> quorum_since(const std::string& lease,
                                                      std::uint64_t revision) const;

    // The candidate drops its grants after kFastGrantTtl: a restarted witness forgets its grant.
    void drop_expired(Instant now);

  private:
    friend ModelInspector;

    struct Grant {
        std::uint64_t revision = 0;
        std::map<std::string, Instant> granted;  // when the candidate asked, by witness
        Instant since = kNever;
        Instant until;
    };

    std::map<std::string, Grant> grants_;  // by lease
};

}  // namespace memberd::failover
