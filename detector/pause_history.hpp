// The pauses of peers, which lengthen the silence that their death needs (PROTOCOL.md, "Silence
// and phi"). A *pause* is a silence from which the same run of a peer has come back.
//
// Pauses are kept apart from RoundTrips for three reasons. They must outlast the peer's death,
// which is the mistake to learn from. They must delay no suspicion. And they fade by time, because
// the rate of samples depends on the size of the cluster.
//
// Not thread-safe. Every operation is O(peers that have paused or died lately), at most kPeersMax.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "detector/accusations.hpp"
#include "detector/base/time.hpp"

namespace memberd {

struct PeerPause {
    // A pause weighs as much as one sample of RoundTrips at first, and nothing after this time.
    static constexpr Duration kFadesIn = std::chrono::minutes(50);

    // The standard deviation that the pause gives to otherwise equal response times:
    // length * sqrt(weight).
    [[nodiscard]] Duration deviation(Instant now) const;

    Duration length{};
    Instant ended_at{};
};

class PauseHistory {
  public:
    static constexpr std::size_t kPeersMax = 256;

    // A silence of more than `pause_max` is an outage, and teaches nothing.
    explicit PauseHistory(Duration pause_max) : pause_max_(pause_max) {}

    // The member's pause that weighs most. Its length is zero if there is none.
    [[nodiscard]] PeerPause of(MemberId member) const;

    // The member has ended a silence that began at `since`.
    void add(Instant now, MemberId member, Instant since);

    // The run `boot_id` is shown as dead. `silent_since` is kNever if its silence is no evidence.
    void on_death(Instant now, MemberId member, std::uint64_t boot_id, Instant silent_since);
    // The member is shown as alive. If it was shown as dead, the silence before that was a pause.
    void end_fatal_silence(Instant now, MemberId member);
    // Forgets the member's pause, unless `boot_id` is the run that was shown as dead.
    void on_arrival(MemberId member, std::uint64_t boot_id);

    // The observer itself was absent until now, so no silence that has already begun is a pause.
    void on_own_absence(Instant now);
    // The same for a pause of the observer, except that a silence which had led to a death before
    // still counts, less that `gap`. A backup often pauses one machine right after another.
    void on_own_pause(Instant now, Duration gap);

    void drop_ended_since(Instant time);

  private:
    struct Entry {
        MemberId member = kNoMember;
        std::uint64_t boot_id = 0;      // of the run that was last shown as dead
        Instant silent_since = kNever;  // set only while the member is shown as dead
        PeerPause pause{};
    };

    Entry* find(MemberId member);
    Entry* find_or_add(Instant now, MemberId member);
    void remember(Instant now, MemberId member, Instant since);

    Duration pause_max_;
    Instant absent_until_ = Instant::min();
    std::vector<Entry> entries_;
};

}  // namespace memberd
