// The rings on which an instance has agreed with its peers. After an absence or a network
// partition, they decide which instance keeps its state and which discards it: see README.md.
//
// Each change of the ring begins a round, and a version names the ring of one round. Instances
// agree on a version once each has flushed: it has saved the keys that it gives up. An instance's
// support is the number of owners, summed over all its agreed rings. Of two histories that have
// diverged, the one with more support wins.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>

#include "membership/client/handoff/session_state.hpp"
#include "membership/client/handoff/work_planner.hpp"

namespace memberd::handoff {

class Agreements {
  public:
    explicit Agreements(const Config& config) : config_(config) {}

    // The version of the latest agreed ring; 0 if there is none.
    [[nodiscard]] std::uint32_t latest() const { return agreed_; }

    [[nodiscard]] std::uint32_t total_support() const { return support_; }

    // The Unix time that names a guarded instance's history. Before its first agreement: a
    // proposal.
    [[nodiscard]] std::uint64_t founded_ms() const { return founded_ms_; }

    // Call this when the instance is an owner, before it flushes.
    void propose_founding(std::uint64_t unix_ms);

    void forget_latest() { agreed_ = support_ = 0; }

    // The next agreement adds its owners to at least the present support plus `extra`.
    void raise_next_support(std::uint32_t extra) { inherited_support_ = support_ + extra; }

    // Begins anew, for a new session.
    void restart();
    // Call this once all peers have flushed, or are late. False: the round must wait.
    bool agree_on_round(Time now, SessionState& session, const std::string& self);
    // A guarded instance does that in two parts: once all peers have flushed, and once all have
    // confirmed. So a peer that has missed the round discards its state only when the new replicas
    // have all keys.
    bool join_history(Time now, SessionState& session, const std::string& self);
    void agree_on_confirmed_round(Time now, SessionState& session);
    // True if the peer's history has no ring in common with this guarded instance's.
    [[nodiscard]] bool is_foreign(const State& peer) const;
    // Adopts the ring that a peer has agreed on, unless this instance has agreed on a later one.
    // Then it raises its support above the peer's, so that the peer follows it.
    void adopt_agreement(Time now, SessionState& session, const State& peer);
    void remember_flushed(std::uint32_t version);
    // True if the peer's history has diverged from this instance's, and has the higher rank.
    [[nodiscard]] bool is_outranked_by(const State& peer) const;
    // True if this instance has missed only the peers' change to its present ring, and so may
    // retain the keys that didn't move. A replicated instance refetches all keys instead, which
    // loses nothing.
    [[nodiscard]] bool missed_only_present_ring(const SessionState& session,
                                                const SessionState::Peer& peer) const;
    // True if this instance must discard its state because a peer ended while it was out of
    // contact: the peer may have saved newer values of its keys. Replicas keep their state: they
    // have no other.
    [[nodiscard]] bool lost_peer_while_absent(const SessionState& session) const;
    // True if this instance must discard its state because of this peer: the peer outranks it, or
    // has served during its absence.
    [[nodiscard]] bool is_superseded_by(const SessionState& session,
                                        const std::string& name,
                                        const SessionState::Peer& peer) const;

  private:
    friend struct HandoffInspector;

    // True if the peer has agreed on a ring without this instance.
    [[nodiscard]] bool has_diverged(const State& peer) const;

    // True if a round can move this instance's only copy of a key without a vote.
    [[nodiscard]] bool has_unguarded_copy() const {
        return config_.copies == 1 && !config_.is_guarded;
    }

    [[nodiscard]] bool has_one_history(const SessionState& session) const;
    [[nodiscard]] std::uint32_t next_support(const SessionState& session) const;
    void record_agreement(Time now,
                          SessionState& session,
                          std::uint32_t version,
                          std::uint32_t support);
    [[nodiscard]] bool may_all_replicas_be_gone(const SessionState& session,
                                                const std::string& self) const;

    Config config_;
    std::uint64_t founded_ms_ = 0;
    std::deque<std::uint32_t> flushed_versions_;  // the latest that it has published as flushed
    std::uint32_t agreed_ = 0;
    std::uint32_t support_ = 0;
    std::uint32_t inherited_support_ = 0;               // see restart() and raise_next_support()
    std::map<std::string, std::string> agreed_owners_;  // with their zones
};

}  // namespace memberd::handoff
