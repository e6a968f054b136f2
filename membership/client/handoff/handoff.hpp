// The handoff protocol of one instance of Cluster::keep(): which keys it may serve, and which
// callback is due. README.md has the invariants, and why each step keeps them.
//
//     while (true) {
//         const auto work = handoff.advance(now, view, held_hashes);
//         publish(handoff.wire_state());
//         if (work && run_callback(*work)) {
//             handoff.on_work_done();
//         }
//     }
//
// Has no thread, clock or connection, so chaos/model runs this very class. Part of the client
// package.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "membership/client/handoff/absence_detector.hpp"
#include "membership/client/handoff/agreements.hpp"
#include "membership/client/handoff/copies_conflict.hpp"
#include "membership/client/handoff/handoff_state.hpp"
#include "membership/client/handoff/notice.hpp"
#include "membership/client/handoff/quorum.hpp"
#include "membership/client/handoff/service_view.hpp"
#include "membership/client/handoff/session_state.hpp"
#include "membership/client/handoff/time_limit.hpp"
#include "membership/client/handoff/timeouts.hpp"
#include "membership/client/handoff/work_planner.hpp"

namespace memberd::handoff {

class Handoff {
  public:
    // `random` determines the session ids.
    Handoff(Config config, std::uint32_t random);

    // Call this after each change of the view, and twice a second. `held` has the hash of each key
    // that a request holds. Returns the callback that is due; its keys exclude the held ones.
    std::optional<Work> advance(Time now,
                                const ServiceView& view,
                                const std::vector<std::uint64_t>& held);

    // The callback from the latest advance() has succeeded. After a failure, just advance again.
    void on_work_done() { planner_.on_work_done(s_); }

    // Once a callback has been running for own_limit(), call this instead of advance() until the
    // callback returns.
    void on_work_overdue(Time now, const ServiceView& view, const std::vector<std::uint64_t>& held);

    // Only a replica publishes this. A stopping one keeps its keys for the peers: see stop_wait().
    void set_phase(ReplicaPhase phase) { phase_ = phase; }

    [[nodiscard]] ReplicaPhase phase() const { return phase_; }

    // The instance admits no request until its peers have answered an extra round.
    void begin_absence() { detector_.begin_absence(s_); }

    // Decides on a request. `token` is 0 for a request to the owner, and the owner's token for a
    // write to a replica. `latest` may be newer than the ring that advance() got. Returns the key's
    // replica set; an empty one if the key is elsewhere; nothing if the request must wait.
    [[nodiscard]] std::optional<ReplicaSet> admit(Time now,
                                                  const Ring& latest,
                                                  const AgentLink& link,
                                                  std::uint64_t key_hash,
                                                  std::uint32_t token) const;

    // True if this process has the latest value of the key, so that a new owner may fetch it.
    [[nodiscard]] bool has(std::uint64_t key_hash) const;

    // True if a new owner can fetch the keys only from this instance. The agent must then keep the
    // instance on the ring even while most members can't reach it, or the values would be lost.
    [[nodiscard]] bool has_only_copy() const;

    // True if all these replicas understand the tokens of WriteOrder.
    [[nodiscard]] bool can_order_writes(const ReplicaSet& replicas) const;

    [[nodiscard]] WireState wire_state() const;

    Notices take_notices();

    // Why this guarded instance refuses requests for its moving keys, or for all.
    [[nodiscard]] const Wait& wait() const { return wait_; }

    // Why this stopping replica must not end: a peer could still fetch keys from it. Nothing if its
    // own trouble prevents the handoff, since no wait would mend that.
    [[nodiscard]] Wait stop_wait() const {
        return is_stuck() || is_held_up_ ? Wait() : find_need();
    }

    // As Quorum::find_outvoting(). But an instance that may have missed an agreement doesn't know
    // the voters, so it wins no vote until its next agreement.
    [[nodiscard]] Names find_outvoting(const ServiceView& view, const Names& doubted) const;

    // True while no key moves, because silent members may still be running them as work items.
    [[nodiscard]] bool awaits_takeover() const { return takeover_wait_.count() > 0; }

    // Meanwhile, the instance must announce weight 0.
    [[nodiscard]] bool is_off_ring() const {
        return is_stuck() || !refused_by().empty() || is_yielding();
    }

    [[nodiscard]] bool is_stuck() const { return limit_.is_stuck(); }

    // The peer whose different number of replicas prevails over this instance's, or "".
    [[nodiscard]] const std::string& refused_by() const { return conflict_.refused_by(); }

    [[nodiscard]] Milliseconds own_limit() const { return limit_.own(); }

    // False if a peer may have taken over this instance's keys without this process knowing yet.
    [[nodiscard]] bool is_current(Time now, const AgentLink& link) const {
        return detector_.is_current(now, link, limit_, s_);
    }

    // False while the agent's view lists this instance without its session id. Then no peer waits
    // for this instance.
    [[nodiscard]] bool is_session_shown() const { return s_.published_session != 0; }

    [[nodiscard]] const RingEpoch& ring() const { return *s_.ring; }

    [[nodiscard]] bool has_moving_keys() const { return s_.has_moving_keys(); }

    // True if this instance owns no key, and no peer needs anything from it. It may then end.
    [[nodiscard]] bool has_handed_off() const;

    // True if all instances have all their keys.
    [[nodiscard]] bool is_settled() const;

  private:
    friend struct HandoffInspector;  // The model checker hashes the state.

    std::optional<Work> next_work(Time now,
                                  const ServiceView& view,
                                  const std::vector<std::uint64_t>& held);
    bool follow_view(Time now, const ServiceView& view);
    void review_pins(Time now, const std::vector<std::uint64_t>& held);
    std::optional<Work> flush_unheld(const std::vector<std::uint64_t>& held);
    std::optional<Work> run_round(Time now,
                                  const ServiceView& view,
                                  const std::vector<std::uint64_t>& held);
    std::optional<Work> evict_and_finish(Time now,
                                         const ServiceView& view,
                                         const std::vector<std::uint64_t>& held);

    // True until a guarded instance has agreed on its round.
    [[nodiscard]] bool is_guarding() const { return config_.is_guarded && !s_.is_round_agreed; }

    [[nodiscard]] bool is_yielding() const { return wait_.kind == Wait::Kind::OtherHistory; }

    [[nodiscard]] Wait find_need() const;
    bool yield_to_other_history(const ServiceView& view);
    [[nodiscard]] bool has_history_without_keys() const;
    void refetch_from_returned_peers(Time now);
    void refetch(Time now);
    void note_guarded_flush(const ServiceView& view);
    bool pass_guard(Time now, const ServiceView& view, Step next);
    bool confirm_and_agree(Time now, const ServiceView& view);

    void detect_absence(Time now, const AgentLink& link);
    bool accept_view(Time now, const ServiceView& view);
    std::optional<Work> flush_alone(Time now, const std::vector<std::uint64_t>& held);
    void discard_all();
    void begin_session();

    void renew_limit(Time now, const AgentLink& link);
    void abandon_work();
    void give_up();

    Config config_;
    std::string name_;
    SessionState s_;
    Agreements agreements_;
    Quorum quorum_;
    Wait wait_;
    Milliseconds takeover_wait_{0};  // The peers must allow this instance so much more time.
    ReplicaPhase phase_ = ReplicaPhase::Serving;
    bool is_held_up_ = false;  // by a request whose key it can't pin, or by the death of its agent
    Names silent_hosts_;       // these two as of the latest usable view
    bool is_ephemeral_ = false;
    WorkPlanner planner_;
    TimeLimit limit_;
    AbsenceDetector detector_;
    CopiesConflict conflict_;
    Notices notices_;
};

}  // namespace memberd::handoff
