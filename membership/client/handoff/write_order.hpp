// Orders the writes that an owner sends to the replicas of a key.
//
// A write that has timed out may still reach the replica after a later one. The program passes on
// only the 32 bits of `held.token`, so the token carries both the replica-set fingerprint and a
// sequence number of 16 bits for the key. Sequence number 0 is the bare fingerprint, and has no
// order. An owner sends it while it lacks the handoff state of a replica.
//
// The owner can't know which tokens the program sends. A replica would take a number that is half
// the cycle ahead for an old one, so the owner limits how fast a key's number rises. Beyond that
// rate, holds within 4 ms share a number, and the replica accepts their writes in any order.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <unordered_map>

#include "membership/client/handoff/timeouts.hpp"

namespace memberd::handoff {

// The sequence number in a token, or nothing if the token is that of another replica set.
std::optional<std::uint16_t> sequence_in(std::uint32_t token, std::uint32_t fingerprint);

class WriteOrder {
  public:
    enum class Verdict : std::uint8_t {
        Apply,      // Call end_write() afterwards.
        Wait,       // The replica is still applying an earlier write.
        Overtaken,  // The replica has accepted a later write.
    };

    // On the owner: the token for the next write of the key. Never 0.
    std::uint32_t next_token(Time now, std::uint64_t key_hash, std::uint32_t fingerprint);

    // On a replica: decides whether to apply the write that carries this token.
    Verdict begin_write(Time now,
                        std::uint64_t key_hash,
                        std::uint32_t fingerprint,
                        std::uint32_t token);
    void end_write(std::uint64_t key_hash);

  private:
    struct Latest {
        Time at;  // On the owner: ahead of the clock while the number rises quickly.
        std::uint16_t sequence = 0;
        std::uint32_t fingerprint = 0;
        std::uint32_t open_count = 0;
    };

    void forget_old_writes(Time now);

    std::unordered_map<std::uint64_t, Latest> sent_;
    std::unordered_map<std::uint64_t, Latest> accepted_;
    Time next_sweep_;
};

}  // namespace memberd::handoff
