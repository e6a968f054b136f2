// What an instance knows in one session: its ring, its moving keys, its peers, and its progress in
// the current round. A discard resets all of it.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "membership/client/handoff/handoff_state.hpp"
#include "membership/client/handoff/moving_keys.hpp"
#include "membership/client/handoff/ring_epoch.hpp"

namespace memberd::handoff {

struct SessionState {
    struct Peer : State {
        Time changed_at;
        bool is_late = false;  // This instance doesn't wait for the peer until its state changes.
        // The peer outranked this instance when it appeared. Its state may predate an absence, so
        // this instance discards nothing for it until the peer has answered the current round.
        bool is_unverified = false;
    };

    // A period in which the peers may have gone on without this instance. It lasts until they
    // answer.
    struct Absence {
        // The session id and the agreed ring of each peer before the absence.
        std::map<std::string, std::pair<std::uint32_t, std::uint32_t>> known;
        bool is_long = false;
        bool may_be_declared_dead = false;
        bool has_asked_peers = false;
        bool may_flush_alone = false;
    };

    std::uint32_t id = 0;
    std::uint32_t published_session = 0;  // `id`, or 0 if the agent can't publish it
    std::shared_ptr<const RingEpoch> ring = std::make_shared<const RingEpoch>();
    std::shared_ptr<const RingEpoch> settled_ring;  // the ring before, if it was settled
    bool was_settled = false;                       // on `ring`
    Time ring_changed_at;
    MovingKeys moving;
    bool has_had_keys = false;
    std::map<std::string, Peer, std::less<>> peers;
    // If guarded: the sessions that were present when it could last fetch.
    std::set<std::uint32_t> sources;
    std::optional<Absence> absence;

    std::uint32_t first_round = 0;  // of `ring`
    std::uint32_t round = 0;
    std::uint32_t version = 0;
    Step step = Step::Draining;    // of this instance
    Step passed = Step::Draining;  // what all peers have reached, unless they are late
    bool is_round_agreed = false;
    Time waiting_since;  // for the peers' next step
    Time progress_at;    // when this instance last made a step, or kept no peer waiting
    Pins own_pins;
    Pins round_pins;  // of all instances

    bool is_ring_agreed = false;
    Time cut_off_at;

    [[nodiscard]] bool has_moving_keys() const { return !moving.ranges.empty(); }

    void change_ring(Time now, std::shared_ptr<const RingEpoch> next, const std::string& self);
    void begin_round(Time now, std::uint32_t number);
    void begin_extra_round(Time now);
    [[nodiscard]] std::uint32_t highest_round_left() const;
    void reach(Time now, Step next);
    [[nodiscard]] std::vector<std::uint64_t> blocking(const std::vector<std::uint64_t>& held) const;
    [[nodiscard]] Pins pins_of_all() const;
    void pin(const Pins& pins);
    [[nodiscard]] bool do_all_keys_await_fetch() const;
    [[nodiscard]] std::vector<const State*> surviving_peers() const;
    [[nodiscard]] bool are_peers_guarded() const;
    [[nodiscard]] std::uint32_t support_of_ring() const;
    [[nodiscard]] bool has_weight(const std::string& name) const;
};

}  // namespace memberd::handoff
