// Decides whether a guarded instance may go on with a round although peers are missing. README.md,
// "Guarded rounds", has the invariant: an acknowledged write is lost only if every process that
// stored it ends.
//
// The instance remembers the latest agreed ring, and each later ring that it has confirmed: a peer
// may have agreed on that one just before a partition. Each owner of those rings is *present* in
// the round, has *ended*, or is *silent*. Each instance decides for itself, and withholds its
// confirmation. So one instance that knows the rings stops a round for all.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "membership/client/handoff/notice.hpp"
#include "membership/client/handoff/service_view.hpp"
#include "membership/client/handoff/session_state.hpp"

namespace memberd::handoff {

// Why a guarded instance refuses requests. No timeout ends that.
struct Wait {
    enum class Kind : std::uint8_t {
        None,
        SilentMember,
        SilentSeed,
        LatePeer,
        HeldKey,       // The name is that of a silent instance.
        OlderHistory,  // This instance must stay off the ring, and keeps its state.
    };

    Kind kind = Kind::None;
    std::string name = {};  // of the member, the seed or the peer
};

class Quorum {
  public:
    // False until this session has taken part in an agreement without pins, and while owners that
    // have ended since may have agreed on a later ring without it.
    [[nodiscard]] bool knows_ring() const { return knows_ring_; }

    void on_absence() { was_out_of_contact_ = true; }

    // Updates knows_ring(). Call this before the instance publishes a step.
    void review(const SessionState& session, const ServiceView& view);

    // Call these when the instance publishes those steps, in a round that isn't agreed yet.
    void on_flushed(const SessionState& session);
    void on_confirmed(const SessionState& session);
    // The instance has recorded or adopted this agreement. Drops the keys that it took away.
    void on_agreed(Time now, std::uint32_t version, SessionState& session, const std::string& self);

    // What keeps the instance from the step `next`, which is Fetched or Confirmed.
    [[nodiscard]] Wait find_wait(const SessionState& session,
                                 const ServiceView& view,
                                 Step next) const;

    // True if all copies of some keys have ended.
    [[nodiscard]] bool has_lost_keys(const SessionState& session, const ServiceView& view) const;

  private:
    friend struct HandoffInspector;

    using Rings = std::vector<std::shared_ptr<const RingEpoch>>;

    struct Round {
        std::uint32_t version = 0;
        std::shared_ptr<const RingEpoch> ring;
        bool are_all_guarded = true;
        bool is_confirmed = false;
        bool has_pins = false;
    };

    [[nodiscard]] Rings rings() const;

    Rings agreed_;                     // the latest, and earlier ones that still have pinned keys
    std::deque<Round> later_;          // the rounds that it has flushed since
    bool was_out_of_contact_ = false;  // since the latest agreement: absent, or without a quorum
    bool knows_ring_ = false;
};

}  // namespace memberd::handoff
