// The rings on which an instance has agreed with its peers. After an absence or a network
// partition, they decide which instance keeps its state and which discards it: see README.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>

#include "membership/client/handoff/session_state.hpp"

namespace memberd::handoff {

class Agreements {
  public:
    explicit Agreements(std::size_t copies) : copies_(copies) {}

    // See State::agreed and State::support.
    [[nodiscard]] std::uint32_t latest() const { return agreed_; }

    [[nodiscard]] std::uint32_t total_support() const { return support_; }

    void forget_latest() { agreed_ = support_ = 0; }

    void raise_next_support(std::uint32_t extra) { inherited_support_ = support_ + extra; }

    void restart();
    bool agree_on_round(Time now, SessionState& session, const std::string& self);
    void adopt_agreement(Time now, SessionState& session, const State& peer);
    void remember_flushed(std::uint32_t version);
    [[nodiscard]] bool is_outranked_by(const State& peer) const;
    [[nodiscard]] bool took_only_outgoing(const SessionState& session,
                                          const SessionState::Peer& peer) const;
    [[nodiscard]] bool has_lost_witnesses(const SessionState& session) const;
    [[nodiscard]] bool is_superseded_by(const SessionState& session,
                                        const std::string& name,
                                        const SessionState::Peer& peer) const;

  private:
    friend struct HandoffInspector;

    [[nodiscard]] bool has_diverged(const State& peer) const;
    void record_agreement(Time now,
                          SessionState& session,
                          std::uint32_t version,
                          std::uint32_t support);
    [[nodiscard]] bool may_all_replicas_be_gone(const SessionState& session,
                                                const std::string& self) const;

    std::size_t copies_;
    std::deque<std::uint32_t> flushed_versions_;  // the latest that it has published as flushed
    std::uint32_t agreed_ = 0;
    std::uint32_t support_ = 0;
    std::uint32_t inherited_support_ = 0;  // the least support that the next agreement adds to
    std::map<std::string, std::string> agreed_owners_;  // with their zones
};

}  // namespace memberd::handoff
