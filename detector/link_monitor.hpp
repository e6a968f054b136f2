// Finds broken links: peers that answer other members, but not this one. It also schedules the
// probes of the peers that this machine's programs use. PROTOCOL.md, "Checking a link", has the
// rules. Indirect acks rightly keep such a peer alive, but requests to it would time out.
//
// The monitor accuses no member, so it has no part in a death. It returns the members to probe, and
// the caller sends the pings through the FailureDetector.
//
// Not thread-safe. `now` must never fall. A call is O(used peers + links that are silent).
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <vector>

#include "detector/accusations.hpp"
#include "detector/base/random.hpp"
#include "detector/base/time.hpp"
#include "detector/timing.hpp"

namespace memberd {

// Invariant: a link becomes broken only if the peer has answered helpers twice while it sent this
// member no ack. So a peer's death alone breaks no link. Each member has at most one Link.
class LinkMonitor {
  public:
    struct Probe {
        MemberId member = kNoMember;
        // If not zero, also ask helpers whether the member has answered them within this time.
        Duration proof_within{};
        bool is_broken = false;
    };

    // Both must outlive this.
    LinkMonitor(const LinkTiming& timing, const Timeouts& timeouts)
        : timing_(timing),
          timeouts_(timeouts) {}

    // Programs use these peers from now on. `member_count` is the size of the cluster.
    void set_used(Instant now,
                  std::vector<MemberId> members,
                  std::uint32_t member_count,
                  Random& random);
    [[nodiscard]] bool is_used(MemberId member) const;

    // Call this for each ping to the member. The link counts as broken if, for `timeout`, the
    // member answers the pings of other members (helpers) but not those of this one.
    void on_ping_sent(Instant now, MemberId member, Duration timeout);
    // The member has answered a ping that left at `sent`. Returns true if that mends a broken link.
    [[nodiscard]] bool on_ack(Instant now, MemberId member, Instant sent);
    // The member has answered a helper's ping that left at `sent`. Returns true if the link counts
    // as broken from now on.
    [[nodiscard]] bool on_indirect_ack(Instant now, MemberId member, Instant sent);

    // Call this when this member doubts its local health. It may have caused the silences that are
    // being checked, and must not report these links as broken.
    void cancel_checks();

    void forget(MemberId member);
    // Forgets the unanswered pings of each member for which `is_dropped` is true. Returns those of
    // them whose link was broken.
    std::vector<MemberId> drop_links(const std::function<bool(MemberId)>& is_dropped);

    [[nodiscard]] std::vector<Probe> advance(Instant now);
    [[nodiscard]] Instant deadline() const;

    [[nodiscard]] std::vector<MemberId> broken() const;

  private:
    // A link on which a ping waits for its ack.
    struct Link {
        MemberId member = kNoMember;
        Instant silent_since;        // the send time of the first unanswered ping
        Duration timeout{};          // the link timeout when that ping was sent
        Instant proven_at = kNever;  // when the first indirect ack of this silence arrived
        int steps = 0;  // the halves or quarters of `timeout` so far; each ends with a probe
        bool is_broken = false;
    };

    // A peer that offers a service which a program on this machine uses.
    struct Used {
        MemberId member = kNoMember;
        Instant due;             // the time of its next probe, unless a rate limit delays that
        bool is_broken = false;  // whether its link was broken when `due` was set
    };

    [[nodiscard]] static Instant next_step(const Link& link);
    [[nodiscard]] Link* find_link(MemberId member);
    [[nodiscard]] Used* find_used(MemberId member);
    [[nodiscard]] Instant probe_time_of(const Used& used) const;
    void postpone(Instant now, MemberId member);
    void find_first_due();

    const LinkTiming& timing_;
    const Timeouts& timeouts_;
    std::vector<Link> links_;
    std::vector<Used> used_;              // sorted by member
    Duration interval_{};                 // the time between two probes of one intact link
    Instant first_due_ = kNever;          // the earliest probe_time_of() among `used_`
    Instant may_probe_ = Instant::min();  // rate limit: no used peer is probed before this time
    // A stricter rate limit for intact links, because their probes can cost a handshake.
    Instant may_connect_ = Instant::min();
};

}  // namespace memberd
