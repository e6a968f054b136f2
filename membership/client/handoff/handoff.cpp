#include "membership/client/handoff/handoff.hpp"

#include <algorithm>
#include <map>
#include <set>

#include "membership/client/handoff/barrier.hpp"
#include "membership/client/handoff/recovery.hpp"
#include "membership/client/handoff/write_order.hpp"
#include "membership/view/member_lookup.hpp"

namespace memberd::handoff {
namespace {

// Checks that a replica write is meant for this replica set.
bool is_token_of(const ReplicaSet& replicas, std::uint32_t token) {
    const std::uint32_t fingerprint = fingerprint_of(replicas);
    return replicas.size() > 1 ? sequence_in(token, fingerprint).has_value() : token == fingerprint;
}

}  // namespace

Handoff::Handoff(Config config, std::uint32_t random)
    : config_(config),
      agreements_(config),
      quorum_(config.guards_copies()),
      planner_(config),
      limit_(config.limit),
      detector_(config),
      conflict_(config.copies) {
    s_.id = s_.published_session = session_id(random);
}

std::optional<Work> Handoff::advance(Time now,
                                     const ServiceView& view,
                                     const std::vector<std::uint64_t>& held) {
    planner_.clear();
    detect_absence(now, view.link);
    if (is_stuck()) {
        limit_.set_stage(Stuck::No);
        s_.waiting_since = now;  // The peers may not have seen the ring without this instance yet.
    }
    return next_work(now, view, held);
}

std::optional<Work> Handoff::next_work(Time now,
                                       const ServiceView& view,
                                       const std::vector<std::uint64_t>& held) {
    if (s_.absence && has_history_without_keys()) {
        begin_session();
        detector_.begin_absence(s_);
    }
    is_held_up_ = view.link.contact == Contact::AgentDied;
    if (view.link.contact != Contact::Current) {
        return flush_alone(now, held);
    }
    if (!accept_view(now, view) || yield_to_other_history(view)) {
        return std::nullopt;
    }
    const bool was_unwatched = !is_session_shown() && detector_.has_returned(view.link);
    detector_.accept_link(view.link);
    if (const bool has_lost_peer = follow_view(now, view);
        has_lost_peer && has_history_without_keys()) {
        begin_session();
        return std::nullopt;
    }
    if (was_unwatched || agreements_.lost_peer_while_absent(s_) ||
        !reconcile_agreements(now, s_, agreements_, notices_)) {
        discard_all();
        return std::nullopt;
    }
    quorum_.on_agreed(now, agreements_.latest(), s_, name_);
    // Work items run on through a new session.
    if (config_.is_guarded && (s_.absence || (!config_.has_take && agreements_.latest() == 0))) {
        quorum_.on_absence();
    }
    if (!await_verification(now, s_, agreements_, notices_)) {
        s_.progress_at = now;
        return std::nullopt;
    }
    review_pins(now, held);
    if (s_.step == Step::Draining) {
        const std::vector<std::uint64_t> hashes = s_.blocking(held);
        if (!hashes.empty() && now < s_.ring_changed_at + kDrainGrace) {
            return std::nullopt;
        }
        const bool may_pin = view.has_room_for_pins && is_session_shown() && s_.ring->has_owners();
        if (!hashes.empty() && !may_pin) {
            is_held_up_ = true;
            return flush_unheld(held);  // The round waits, and the limit may expire meanwhile.
        }
        s_.own_pins = pins_for(hashes);
        s_.pin(s_.own_pins);
    }
    std::optional<Work> work = run_round(now, view, held);
    if (!work) {
        s_.progress_at = now;
    }
    return work;
}

// Returns true if a peer's session has gone from the view.
bool Handoff::follow_view(Time now, const ServiceView& view) {
    if (const std::uint32_t shown = view.states.at(name_).report.run;
        shown != s_.published_session) {
        s_.published_session = shown;
        s_.ring = std::make_shared<const RingEpoch>(s_.ring->with_session(name_, shown));
        agreements_.forget_latest();  // Until now, no peer has heard this instance.
        s_.is_ring_agreed = s_.is_round_agreed = false;
    }
    if (view.is_cut_off) {
        s_.cut_off_at = now;
    }
    silent_hosts_ = view.silent_hosts;
    is_ephemeral_ = view.is_ephemeral;
    if (view.ring->text() != s_.ring->text() || s_.version == 0) {
        s_.change_ring(now, view.ring, name_);
    }
    s_.ring = view.ring;  // An address may have changed.

    const auto known = std::exchange(s_.peers, {});
    bool must_verify = false;
    for (const auto& [name, wire] : view.states) {
        if (name == name_ || wire.report.run == 0) {
            continue;
        }
        SessionState::Peer peer{decode(wire), now};
        const auto before = known.find(name);
        if (before == known.end() || before->second.session != peer.session) {
            peer.is_unverified = agreements_.is_outranked_by(peer);
            must_verify = must_verify || peer.is_unverified;
        } else if (static_cast<const State&>(before->second) == peer) {
            peer = before->second;
        } else {
            peer.is_unverified = before->second.is_unverified && agreements_.is_outranked_by(peer);
        }
        if (peer.round > s_.round && s_.ring->version(peer.round) == peer.version) {
            s_.begin_round(now, peer.round);
        }
        s_.peers.emplace_hint(s_.peers.end(), name, std::move(peer));
    }
    const auto is_gone_now = [this](const auto& before) {
        const auto peer = s_.peers.find(before.first);
        return peer == s_.peers.end() || peer->second.session != before.second.session;
    };
    const bool has_lost_peer = std::ranges::any_of(known, is_gone_now);
    if (has_lost_peer && is_guarding()) {
        // The peer may have crashed before a fetch, and a new process on its port answered with
        // nothing. The other sources don't make up for that if they were silent.
        refetch(now);
        must_verify = must_verify || !s_.round_pins.empty();  // The pins may have been its own.
    }
    if (config_.is_guarded && s_.has_weight(name_)) {
        agreements_.propose_founding(view.unix_ms);
    }
    if (must_verify) {
        s_.begin_extra_round(now);
    }
    conflict_.update(s_, name_);
    return has_lost_peer;
}

// Keys that requests still hold are pinned: left out of a whole handoff round. When a request has
// ended, the old owner begins an extra round to move its key.
void Handoff::review_pins(Time now, const std::vector<std::uint64_t>& held) {
    if (s_.step == Step::Draining) {
        return;
    }
    // A guarded instance abandons no key: the key's other replicas may have ended.
    if (now >= s_.ring_changed_at + own_limit() && s_.ring->has_owners() && !config_.is_guarded) {
        for (const std::uint64_t hash : s_.blocking(held)) {
            s_.moving.split_at({hash, hash});
            for (MovingRange& range : s_.moving.ranges) {
                if (range.first == hash && range.is_outgoing && std::exchange(range.has, false)) {
                    notices_.push_back({Notice::Kind::AbandonedHeldKey});
                }
            }
        }
    }
    const Pins needed = pins_for(s_.blocking(held));
    const bool is_over = s_.passed == Step::Evicted;
    // If requests still keep keys from moving after the time limit, repeat the handoff round, to
    // find out whether the instance with those requests still runs.
    const bool are_outdated = needed != s_.own_pins || s_.pins_of_all() != s_.round_pins ||
                              now >= s_.waiting_since + own_limit();
    if ((needed.empty() && !s_.own_pins.empty()) ||
        (is_over && !s_.round_pins.empty() && are_outdated)) {
        s_.begin_extra_round(now);
    }
}

std::optional<Work> Handoff::flush_unheld(const std::vector<std::uint64_t>& held) {
    s_.pin({});
    return config_.has_give ? planner_.begin_work(s_, Work::Kind::Give, held) : std::nullopt;
}

std::optional<Work> Handoff::run_round(Time now,
                                       const ServiceView& view,
                                       const std::vector<std::uint64_t>& held) {
    if (s_.step == Step::Draining && config_.has_give && !is_stuck() &&
        is_any_due(s_, Work::Kind::Give)) {
        return planner_.begin_work(s_, Work::Kind::Give, held);
    }
    agreements_.remember_flushed(s_.version);
    const auto needs_take = [this] {
        return is_any_due(s_, Work::Kind::Take) || is_any_due(s_, Work::Kind::Retake);
    };
    // A new instance with no keys to move reports the last step at once, so that it delays no peer.
    const bool is_bystander =
        agreements_.latest() == 0 && !has_moving_keys() && !config_.is_guarded;
    s_.reach(now, needs_take() ? Step::Flushed : is_bystander ? Step::Evicted : Step::Fetched);
    note_guarded_flush(view);
    if (is_guarding() && !quorum_.knows_ring() && yield_to_other_history(view)) {
        return std::nullopt;
    }
    const bool had_passed = s_.passed >= Step::Flushed;
    if (!pass_barrier(now, s_, Step::Flushed, notices_)) {
        return std::nullopt;
    }
    if (!had_passed) {
        s_.round_pins = s_.pins_of_all();
        s_.pin(s_.round_pins);
    }
    if (!pass_guard(now, view, Step::Fetched) ||
        !(is_guarding() ? agreements_.join_history(now, s_, name_)
                        : agreements_.agree_on_round(now, s_, name_))) {
        return std::nullopt;
    }
    if (is_guarding()) {
        refetch_from_returned_peers(now);
    }
    if (s_.step == Step::Draining) {
        return std::nullopt;  // That has begun an extra round.
    }
    if (needs_take()) {
        return planner_.begin_work(
            s_, is_any_due(s_, Work::Kind::Take) ? Work::Kind::Take : Work::Kind::Retake, held);
    }
    s_.reach(now, Step::Fetched);
    return evict_and_finish(now, view, held);
}

// If two histories without a common ring meet, discarding either would lose writes. So one leaves
// the ring with its state, until the other has ended. That is the younger one, unless no instance
// of the older one knows its ring: its peers may have outlived it, and ended, before the younger
// one was founded.
bool Handoff::yield_to_other_history(const ServiceView& view) {
    if (!config_.is_guarded) {
        return false;
    }
    const std::uint64_t own = agreements_.founded_ms();
    std::set<std::uint64_t> current;  // the histories that know their ring
    if (quorum_.knows_ring()) {
        current.insert(own);
    }
    std::map<std::string, std::uint64_t> rivals;
    for (const auto& [name, wire] : view.states) {
        const State peer = decode(wire);
        if (name == name_) {
            continue;
        }
        if (peer.knows_ring || (!peer.is_guarded && peer.agreed != 0)) {
            current.insert(peer.founded_ms);
        }
        // A peer that has yielded to this instance's outdated report publishes no agreement.
        const bool has_yielded = peer.knows_ring && peer.agreed == 0 && agreements_.latest() != 0;
        if (has_yielded || agreements_.is_foreign(peer)) {
            rivals.emplace(name, peer.founded_ms);
        }
    }
    const auto rank = [&](std::uint64_t history) {
        return std::pair(!current.contains(history), history);
    };
    const auto winner = std::ranges::find_if(
        rivals, [&](const auto& rival) { return rank(rival.second) < rank(own); });
    if (winner != rivals.end()) {
        wait_ = {Wait::Kind::OtherHistory, {winner->first}};
    } else if (is_yielding() &&
               !view.silent_members.contains(member_in_instance_name(wait_.names.front()))) {
        wait_ = {};
    }
    if (is_yielding()) {
        detector_.begin_absence(s_);
    }
    return is_yielding();
}

// If the instances with its keys end, such a history must not prevail over a peer that has older
// values, nor over a service that was founded anew.
bool Handoff::has_history_without_keys() const {
    const auto& ranges = s_.moving.ranges;
    return config_.is_guarded && agreements_.latest() != 0 &&
           !(s_.has_weight(name_) && s_.has_had_keys) &&
           std::ranges::none_of(ranges, [](const auto& range) { return range.has; });
}

// A new session may have fetched while an old replica was silent, and only a peer knew of that.
void Handoff::refetch_from_returned_peers(Time now) {
    const auto asked = std::exchange(s_.sources, {});
    bool has_returned = false;
    for (const auto& [name, peer] : s_.peers) {
        if (!peer.is_late) {
            s_.sources.insert(peer.session);
            has_returned = has_returned || (peer.agreed != 0 && !asked.contains(peer.session));
        }
    }
    if (has_returned) {
        refetch(now);
    }
}

void Handoff::refetch(Time now) {
    bool has_fetched = false;
    for (MovingRange& range : s_.moving.ranges) {
        range.must_refetch |= range.is_fetched;
        has_fetched = has_fetched || (range.is_fetched && !range.is_outgoing);
    }
    if (has_fetched && s_.step >= Step::Fetched) {
        s_.begin_extra_round(now);
    }
}

void Handoff::note_guarded_flush(const ServiceView& view) {
    if (!is_guarding()) {
        return;
    }
    quorum_.on_flushed(s_);
    // A peer that was late because it was a round ahead now waits for this instance.
    for (auto& [name, peer] : s_.peers) {
        peer.is_late = peer.is_late && (peer.version != s_.version || peer.step < s_.step);
    }
    quorum_.review(s_, view);
}

// Call this after each barrier before the agreement: a barrier may have found a peer late.
bool Handoff::pass_guard(Time now, const ServiceView& view, Step next) {
    wait_ = is_guarding() ? quorum_.find_wait(s_, view, next) : Wait();
    if (wait_.kind != Wait::Kind::None) {
        s_.waiting_since = now;  // The other peers wait too, so they aren't late afterwards.
    }
    return wait_.kind == Wait::Kind::None;
}

bool Handoff::confirm_and_agree(Time now, const ServiceView& view) {
    if (!pass_barrier(now, s_, Step::Fetched, notices_) ||
        !pass_guard(now, view, Step::Confirmed)) {
        return false;
    }
    quorum_.on_confirmed(now, s_, view);
    s_.reach(now, Step::Confirmed);
    if (!pass_barrier(now, s_, Step::Confirmed, notices_) ||
        !pass_guard(now, view, Step::Confirmed)) {
        return false;
    }
    if (s_.ring->has_owners() && quorum_.has_lost_keys(s_, view)) {
        notices_.push_back({Notice::Kind::StartedEmpty});
    }
    agreements_.agree_on_confirmed_round(now, s_);
    quorum_.on_agreed(now, agreements_.latest(), s_, name_);
    return true;
}

std::optional<Work> Handoff::evict_and_finish(Time now,
                                              const ServiceView& view,
                                              const std::vector<std::uint64_t>& held) {
    if (!s_.ring->has_owners() && has_moving_keys()) {
        // The outgoing keys have no new owner. The old owner keeps them: it may get them back.
        s_.reach(now, Step::Evicted);
        s_.passed = Step::Evicted;
        return std::nullopt;
    }
    if (is_guarding() && !confirm_and_agree(now, view)) {
        return std::nullopt;
    }
    // The winner of a vote agrees at once, so that the next vote is among the present owners. Only
    // its last step waits, and with it each peer.
    takeover_wait_ = quorum_.awaits_takeover(now, s_, view) ? view.takeover_time : Milliseconds(0);
    if (awaits_takeover()) {
        s_.waiting_since = now;
        return std::nullopt;
    }
    const bool must_evict = is_any_due(s_, Work::Kind::Forget);
    if (must_evict && config_.has_take && s_.do_all_keys_await_fetch()) {
        return std::nullopt;
    }
    const bool must_confirm = config_.copies > 1;
    if (!must_evict && !must_confirm) {
        s_.reach(now, Step::Evicted);
    }
    if (!pass_barrier(now, s_, Step::Fetched, notices_)) {
        return std::nullopt;
    }
    s_.reach(now, must_evict ? (must_confirm ? Step::Confirmed : Step::Fetched) : Step::Evicted);
    if (must_confirm && !pass_barrier(now, s_, Step::Confirmed, notices_)) {
        return std::nullopt;
    }
    if (auto work = planner_.begin_work(s_, Work::Kind::Forget, held); work && !is_stuck()) {
        return work;
    }
    s_.reach(now, Step::Evicted);
    if (pass_barrier(now, s_, Step::Evicted, notices_)) {
        std::erase_if(s_.moving.ranges, [](const MovingRange& range) {
            return !range.is_pinned && !range.is_outgoing;
        });
        s_.was_settled = is_settled();
        if (s_.was_settled && s_.has_weight(name_)) {
            limit_.reset();
        }
    }
    return std::nullopt;
}

std::optional<ReplicaSet> Handoff::admit(Time now,
                                         const Ring& latest,
                                         const AgentLink& link,
                                         std::uint64_t key_hash,
                                         std::uint32_t token) const {
    if (name_.empty()) {
        return std::nullopt;
    }
    const auto names = replica_names(latest, key_hash, config_.copies);
    const auto self = std::ranges::find(names, name_);
    ReplicaSet replicas = s_.ring->with_sessions(names);
    if (self == names.end() ||
        (token == 0 ? self != names.begin() : !is_token_of(replicas, token))) {
        return ReplicaSet();
    }
    // The other side takes over work items, and the keys of expired members, without a copy. So no
    // replica would refuse this instance's writes.
    if ((is_ephemeral_ || !config_.guards_copies()) && quorum_.was_out_of_contact()) {
        return std::nullopt;
    }
    const bool is_here = s_.moving.find(key_hash) == nullptr && !conflict_.is_with_owner() &&
                         s_.ring->replicas(key_hash) == replicas && is_current(now, link);
    return is_here ? std::optional(std::move(replicas)) : std::nullopt;
}

bool Handoff::has(std::uint64_t key_hash) const {
    if (const MovingRange* const range = s_.moving.find(key_hash)) {
        return range->has;
    }
    const ReplicaSet replicas = s_.ring->replicas(key_hash);
    return std::ranges::count(replicas, std::pair(name_, s_.published_session)) != 0;
}

bool Handoff::has_only_copy() const {
    return config_.has_take && config_.copies == 1;
}

bool Handoff::can_order_writes(const ReplicaSet& replicas) const {
    return replicas.size() > 1 && is_session_shown() &&
           std::ranges::all_of(replicas, [this](const auto& replica) {
               return replica.first == name_ || s_.peers.contains(replica.first);
           });
}

WireState Handoff::wire_state() const {
    State state{.session = s_.id,
                .limit = limit_.published() + takeover_wait_,
                .copies = published_copies(config_.copies)};
    state.phase = phase_;
    state.is_guarded = config_.is_guarded;
    state.knows_ring = quorum_.knows_ring();
    state.founded_ms = agreements_.founded_ms();
    if (is_yielding()) {
        state.limit = {};  // The peers go on at once, and see no history that could outrank theirs.
    } else if (is_session_shown()) {
        state.version = s_.version;
        state.round = s_.round;
        state.step = is_stuck() && limit_.stage() != Stuck::Fetchable ? Step::Draining : s_.step;
        state.agreed = agreements_.latest();
        state.support = agreements_.total_support();
        state.pins = s_.own_pins;
    }
    return encode(state);
}

Notices Handoff::take_notices() {
    // A guarded instance goes on without a late peer only if that loses nothing.
    std::erase_if(notices_, [this](const Notice& notice) {
        return config_.is_guarded && notice.kind == Notice::Kind::PeerTimedOut;
    });
    return std::exchange(notices_, {});
}

bool Handoff::has_handed_off() const {
    if (is_yielding() || (wait_.kind != Wait::Kind::None && agreements_.latest() == 0)) {
        return true;  // It has no key that a peer could take.
    }
    if (s_.absence && s_.absence->may_flush_alone) {
        return !is_any_due(s_, Work::Kind::Give);
    }
    const auto must_stay = [this](const MovingRange& range) {
        return range.is_pinned && range.has && s_.ring->has_owners();
    };
    // An end can overtake this instance's confirmation. A guarded peer would then miss the
    // agreement, and wait for the silent owners of the ring before.
    const auto misses_agreement = [this](const auto& peer) {
        return !peer.second.is_late && peer.second.version == s_.version &&
               agreements_.latest() == s_.version && peer.second.agreed != s_.version;
    };
    return s_.ring->table().ring().find(name_) != nullptr && !s_.has_weight(name_) &&
           s_.step == Step::Evicted && s_.own_pins.empty() &&
           std::ranges::none_of(s_.peers, misses_agreement) &&
           std::ranges::none_of(s_.moving.ranges, must_stay) &&
           find_need().kind == Wait::Kind::None;
}

// A peer with the weight 0 may only be stuck, or starting. So even on a ring without owners, the
// keys may go only if each peer says that it is stopping.
Wait Handoff::find_need() const {
    const auto can_hand_off = [this](const MovingRange& range) {
        return range.has && (!range.is_pinned || s_.own_pins.empty());
    };
    const bool has_keys = (s_.has_weight(name_) && s_.has_had_keys) ||
                          std::ranges::any_of(s_.moving.ranges, can_hand_off);
    if (!config_.guards_copies() || phase_ != ReplicaPhase::Stopping || !has_keys ||
        agreements_.latest() == 0 || is_yielding()) {
        return {};
    }
    Wait unfetched{Wait::Kind::Unfetched};
    for (const auto& [name, peer] : s_.peers) {
        if (peer.phase != ReplicaPhase::Stopping) {
            unfetched.names.push_back(name);
        }
    }
    if (unfetched.names.empty()) {
        return silent_hosts_.empty()
                   ? Wait()
                   : Wait{Wait::Kind::SilentMember, {silent_hosts_.begin(), silent_hosts_.end()}};
    }
    return wait_.kind == Wait::Kind::None ? unfetched : wait_;
}

Names Handoff::find_outvoting(const ServiceView& view, const Names& doubted) const {
    Names silent = view.silent_hosts;
    silent.insert(doubted.begin(), doubted.end());
    const bool may_have_missed_one =
        s_.absence || agreements_.latest() == 0 || quorum_.was_out_of_contact();
    return may_have_missed_one && !silent.empty() ? silent : quorum_.find_outvoting(view, doubted);
}

bool Handoff::is_settled() const {
    return s_.step == Step::Evicted && !has_moving_keys() && !is_yielding() &&
           std::ranges::all_of(s_.peers, [this](const auto& peer) {
               return peer.second.version == s_.version && peer.second.is_idle();
           });
}

void Handoff::detect_absence(Time now, const AgentLink& link) {
    detector_.detect(now, link, limit_, s_);
    // The peers may have finished the round without this instance.
    const bool may_be_left_out = now >= s_.progress_at + own_limit() ||
                                 (s_.absence && detector_.has_returned(link)) ||
                                 limit_.stage() == Stuck::Absent;
    // An instance that may have missed a handoff drops its outgoing keys.
    if (may_be_left_out && s_.ring->has_owners() && !s_.peers.empty()) {
        s_.progress_at = now;
        // Among guarded instances, these may be the last copies: see Quorum::on_agreed().
        if (!config_.is_guarded || !s_.are_peers_guarded()) {
            drop_outgoing(s_, notices_);
        }
        // Its ring will change before it can see the peers' agreement.
        if (limit_.stage() == Stuck::Awaited) {
            agreements_.remember_flushed(s_.version);
        }
        for (MovingRange& range : s_.moving.ranges) {
            range.must_refetch |= range.is_fetched && config_.copies > 1;
        }
    }
}

bool Handoff::accept_view(Time now, const ServiceView& view) {
    if (view.name != name_ && !std::exchange(name_, view.name).empty()) {
        discard_all();  // The agent is back under another name, so all keys have moved.
    }
    if (!detector_.await_rejoin(now, view, s_)) {
        return false;
    }
    const auto own = view.states.find(name_);
    return own != view.states.end() &&
           (own->second.report.run == s_.id || own->second.report.run == 0);
}

// The only instance of a service flushes its keys as soon as its agent dies, while no peer can have
// newer values. It stops trying at the handoff's time limit, when that is no longer certain.
std::optional<Work> Handoff::flush_alone(Time now, const std::vector<std::uint64_t>& held) {
    if (!s_.absence->may_flush_alone) {
        return std::nullopt;
    }
    if (s_.ring->has_owners()) {
        s_.change_ring(now, std::make_shared<const RingEpoch>(), name_);
    }
    return now < s_.ring_changed_at + own_limit() ? flush_unheld(held) : std::nullopt;
}

void Handoff::discard_all() {
    begin_session();
    notices_.push_back({Notice::Kind::DiscardedAll});
}

// To the peers, this looks like a crash and a restart.
void Handoff::begin_session() {
    const std::uint32_t id = session_id(short_hash(name_ + ' ' + std::to_string(s_.id)));
    agreements_.restart();
    quorum_ = Quorum(config_.guards_copies());
    wait_ = {};
    takeover_wait_ = {};
    s_ = SessionState();
    s_.id = s_.published_session = id;
    s_.moving.mark_all_stale();
}

void Handoff::on_work_overdue(Time now,
                              const ServiceView& view,
                              const std::vector<std::uint64_t>& held) {
    if (!is_stuck()) {
        const bool may_have_only_copy =
            config_.copies == 1 && s_.has_had_keys && (config_.has_give || config_.has_take);
        may_have_only_copy ? renew_limit(now, view.link) : give_up();
        limit_.increase();
    } else if (limit_.stage() == Stuck::Awaited && view.states.size() <= 1) {
        renew_limit(now, view.link);  // It has no peer, so it keeps none waiting.
    } else if (limit_.stage() == Stuck::Awaited && detector_.pause(now) >= own_limit()) {
        renew_limit(now, view.link);
        config_.has_take ? abandon_work() : give_up();
    }
    if (limit_.stage() != Stuck::Fetchable) {
        return;
    }
    detect_absence(now, view.link);
    next_work(now, view, held);
    planner_.clear();
    // An instance with a stuck callback gives up keys that aren't fetched within the time limit:
    // the callback may block the new owners' fetches, as by holding the lock of the program's map.
    const auto& ranges = s_.moving.ranges;
    if (s_.ring->has_owners() && now >= s_.ring_changed_at + own_limit() &&
        std::ranges::any_of(ranges, [](const auto& range) { return range.has; })) {
        give_up();
    }
}

// An instance whose callback overruns the time limit publishes a longer one, which restarts the
// peers' timeout. Within kLimitMargin, no peer has timed it out yet, so its state is still valid.
void Handoff::renew_limit(Time now, const AgentLink& link) {
    detector_.excuse_callback(now, link, limit_, s_);
    limit_.set_stage(Stuck::Awaited);
    detect_absence(now, link);
}

void Handoff::abandon_work() {
    limit_.set_stage(Stuck::Fetchable);
    planner_.abandon(s_);
    if (config_.has_give) {
        notices_.push_back({Notice::Kind::SkippedFlush});
    }
}

void Handoff::give_up() {
    limit_.set_stage(Stuck::Absent);
    detector_.begin_absence(s_);
    s_.absence->is_long = true;
}

}  // namespace memberd::handoff
