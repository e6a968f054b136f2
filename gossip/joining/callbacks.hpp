// A seed admits a newcomer only after a member has connected back to it, which the wire protocol
// calls a callback. Otherwise a newcomer behind NAT or a firewall would get keys and requests until
// it is declared dead (PROTOCOL.md, "Joining").
//
// A newcomer asks for the callback until a peer has reached it. The seed skips the callback in two
// cases: it still lists a live member with the newcomer's name and address, or it has already begun
// callbacks to 64 other newcomers in the last 5 s.
#pragma once

#include <cstdint>
#include <vector>

#include "gossip/core/core.hpp"

namespace memberd {

// Values of Join::wants_callback.
inline constexpr std::uint64_t kCallbackToSender = 1;  // a newcomer asks the seed to connect to it
// A seed asks another member to connect to the newcomer that the join's update names.
inline constexpr std::uint64_t kCallbackForSeed = 2;
// The seed and the newcomer each tell their operator if a callback takes longer than this.
inline constexpr Duration kCallbackLate = std::chrono::milliseconds(2500);

class Callbacks {
  public:
    explicit Callbacks(Core& core) : core_(core) {}

    // Returns true if the seed has refused the join for now, and has sent a callback.
    bool defer_join(const Update& newcomer, ReplyToken token);
    // Connects to a newcomer on behalf of a seed that can't reach it.
    void help_seed(Row seed, const Update& newcomer);

  private:
    struct Callback {
        std::uint64_t instance = 0;  // the newcomer's boot id
        Instant at;                  // when this seed first tried to connect to it
    };

    void ask_helpers_to_call_back(const Update& newcomer);

    Core& core_;
    std::vector<Callback> callbacks_;  // one for each newcomer first called in the last 5 s
};

}  // namespace memberd
