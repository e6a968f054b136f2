// Decides when a starting agent knows its cluster.
//
// An agent starts with an empty member table, and gets the others from the first peer that welcomes
// it. Until then, "there is no such service" would be a guess, and clients such as nginx take it
// for final. So the state goes from Pending to Done, by way of Overdue if no peer answers. It never
// goes back: SelfCheck reports later partitions.
//
// After an announced restart, the agent has the table of its last run. It then begins as Restored,
// and needs only the answer of any peer.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "membership/member/bootstrap/bootstrap.hpp"
#include "membership/member/bootstrap/initial_sync_state.hpp"
#include "membership/member/core/core.hpp"

namespace memberd {

class InitialSync {
  public:
    // Shorter than the 5 s for which the C library waits for a DNS answer. The time begins anew
    // whenever the member list grows: thousands of members take longer to arrive, and a part of
    // them would give most keys a wrong owner.
    static constexpr Duration kPendingMax = std::chrono::seconds(3);
    // The network may come up long after the agent.
    static constexpr Duration kOverdueMax = std::chrono::seconds(60);
    // How long a member that has joined waits for seeds and saved peers that it hasn't met.
    static constexpr Duration kLearningMax = std::chrono::seconds(1);

    // Both must outlive this object.
    InitialSync(AgentCore& core, const Bootstrap& bootstrap);

    // Call this before the first advance() if the engine has inherited a table.
    void begin_with_table();

    // Call this when the agent first contacts its peers. Loading the state of a large cluster must
    // not use up their time to answer.
    void begin_wait() { pending_for_ = core_.now - core_.started.at + kPendingMax; }

    // Call this in each iteration, after the engine's changes have been applied to the view.
    void advance();
    [[nodiscard]] Instant next_deadline() const;

    [[nodiscard]] InitialSyncState state() const { return state_; }

    // True until a peer has answered, or is overdue.
    [[nodiscard]] bool is_waiting() const {
        return state_ == InitialSyncState::Pending || state_ == InitialSyncState::Restored;
    }

  private:
    [[nodiscard]] bool finish_learning();
    [[nodiscard]] Duration wait_limit() const;  // from this member's start
    void enter(InitialSyncState state);

    AgentCore& core_;
    const Bootstrap& bootstrap_;
    InitialSyncState state_ = InitialSyncState::Pending;
    std::optional<InitialSyncState> after_ring_;  // the next state, once the list has its ring
    Instant learns_until_ = kNever;               // set when this member has joined
    Duration pending_for_ = kPendingMax;          // from this member's start
    std::uint64_t received_ = 1;                  // grows with the members and service lists
    bool has_table_ = false;                      // of the last run
};

// "pending", "restored", "overdue" or "done", as in the op `info`.
std::string_view to_string(InitialSyncState state);

}  // namespace memberd
