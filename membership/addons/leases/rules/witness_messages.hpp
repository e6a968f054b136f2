// What holders and candidates ask witnesses, and the answers. The agent of the asking machine
// relays a question to the witness, where LeaseWitness (witness.hpp) decides.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/store_claims.hpp"

namespace memberd::failover {

// A question about a lease key with this suffix is about a fast takeover: fast_takeover.hpp.
inline constexpr char kFastSuffix = '~';

struct Question {
    enum class Kind : std::uint8_t {
        Extend,    // The holder: "Grant no takeover for kTakeoverDelay."
        Takeover,  // A candidate: "Have your extensions ended?" Yes is a takeover grant.
        Notify,    // Only passes on the fields below.
    };
    Kind kind = Kind::Extend;
    std::uint64_t number = 0;  // starts at random, so that answers to an earlier run match nothing
    std::string member;        // the witness; empty: the agent of this machine
    std::string lease;         // a lease key, such as "slot/000"
    // The newest revision that the sender knows; 0: not stated. The witness passes it on. After a
    // takeover grant, it extends only for a holder that knows a later revision than the candidate.
    std::uint64_t newest_write = 0;
    Duration store_silence = Duration::zero();  // how long the store has not answered
    // The sender's role, which its agent gossips: "active" for the holder of a service, a Standing
    // for its candidate, "lock" for a candidate of a lock, or "overdue" for the holder of a job
    // that is due again. Empty in most questions.
    std::string role = {};
    // A candidate tells its own agent which member it has just seen renew a lease.
    std::string holder = {};
    // If set, the sender asks its own agent only for a verdict on this claim.
    std::optional<StoreUse> use = std::nullopt;
};

struct Answer {
    std::uint64_t number = 0;
    std::string member;  // the witness
    std::string id;      // of its data directory, so that a rebuilt machine is another witness
    bool is_yes = false;
    bool is_in_maintenance = false;       // The witness may soon be switched off.
    std::vector<std::string> candidates;  // members that have asked within kCandidateTtl
    std::uint64_t newest_write = 0;       // the highest revision that this witness was told
    // The witness's clock, so that a holder notices a pause of its own. 0: the answer has none.
    std::uint64_t clock_ms = 0;
    StoreVerdict verdict = StoreVerdict::Clear;  // on Question::use
    std::string rival = {};                      // the member that blocks that claim
};

}  // namespace memberd::failover
