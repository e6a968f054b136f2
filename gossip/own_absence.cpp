#include "gossip/own_absence.hpp"

#include <algorithm>
#include <utility>

namespace memberd {
namespace {

// A majority that has outlasted a death by this long is the whole cluster from then on.
constexpr Duration kLossCountsFor = std::chrono::minutes(1);
// A member hears of its death from the first peer that it reaches again. It shows the others as
// alive within this time (GUARANTEES.md, rule 2), which is no second return.
constexpr Duration kHealingAfterDeath = std::chrono::seconds(30);

// The least silence after which any peer shows this member as dead, less a probe period: the
// peer's first unanswered ping may be that much older than this member's.
Duration short_absence(const Timing& timing) {
    return timing.local_health.silence - timing.period;
}

// The same for a peer that waits as a sole survivor, with another probe period as a margin.
Duration long_absence(const Timing& timing) {
    return short_absence(timing) + survivor_wait(timing.local_health, 1) - timing.period;
}

}  // namespace

OwnAbsence::OwnAbsence(Core& core,
                       OwnClaim& own_claim,
                       const Removal& removal,
                       Detection& detection)
    : core_(core),
      own_claim_(own_claim),
      removal_(removal),
      detection_(detection),
      in_contact_at_(core.now),
      seeks_known_peers_(core.config.had_peers),
      next_expiry_(core.now) {}

void OwnAbsence::begin_input() {
    if (core_.table.live() > 1 && core_.timers.next() < core_.now) {
        begin_silence(core_.timers.next());  // An overdue timer shows a pause.
    }
    const bool is_refused = detection_.health().has_skipped_wait();
    was_silent_ = was_silent_ ||
                  has_lasted(is_refused ? short_absence(core_.timing) : long_absence(core_.timing));
}

void OwnAbsence::on_event(const MembershipEvent& event) {
    // The record of a member that has restarted unnoticed keeps its time, unlike a newcomer's.
    if (event.kind == MembershipEventKind::Arrived && has_lasted(short_absence(core_.timing)) &&
        core_.table[event.member].since < silence_.since) {
        silence_.restarted.insert(event.member);
    }
}

void OwnAbsence::on_ack(Row peer, Instant sent) {
    if (core_.now - sent > core_.timeouts.silence) {
        return;  // The peer may have given up on this member since.
    }
    was_silent_ = was_silent_ || silence_.restarted.contains(peer);
    is_answered_ = true;
    end_silence();
}

void OwnAbsence::end_input(bool awaits_peer) {
    if (own_claim_.return_count() != returns_seen_) {
        note_return(kHealingAfterDeath);
    }
    follow_silence(awaits_peer);
    follow_losses();
    const bool is_back = std::exchange(is_answered_, false) && was_absent();
    // A member that waits to refute its death hasn't got its keys back yet.
    if (is_back && removal_.held_for(core_.now) == Duration::zero() && !core_.life.is_leaving()) {
        own_claim_.return_from_absence();
        note_return(core_.timing.silence_min);
    }
}

void OwnAbsence::follow_silence(bool awaits_peer) {
    const LocalHealth& health = detection_.health();
    const bool has_peers = core_.table.live() > 1;
    seeks_known_peers_ = seeks_known_peers_ && !has_peers;
    // After its own restart, this member can't tell restarting peers from a partition. Peers that
    // run wait for it only until its grace ends.
    was_silent_ = was_silent_ || (awaits_peer && core_.now >= grace_end_);
    const bool is_excused = awaits_peer || health.awaits_restarts(core_.now);
    if (seeks_known_peers_) {
        begin_silence(core_.now);
    } else if (has_peers && !is_excused && health.unanswered_since() != kNever) {
        begin_silence(health.unanswered_since());
    } else {
        end_silence();
    }
}

void OwnAbsence::follow_losses() {
    if (core_.now >= next_expiry_ && has_majority()) {
        next_expiry_ = core_.now + core_.timing.period;
        std::erase_if(
            lost_, [this](const auto& loss) { return loss.second < core_.now - kLossCountsFor; });
    }
    for (const Change& change : core_.view.new_changes()) {
        const std::uint64_t key = core_.pool[change.profile].key;
        if (change.kind == ChangeKind::Forgotten || change.claim.state != MemberState::Dead) {
            lost_.erase(key);
        } else if (change.kind == ChangeKind::State && !is_gone(change.previous)) {
            lost_[key] = core_.now;
            heals_until_ = core_.now;
        }
    }
    was_in_minority_ = was_in_minority_ || (!has_majority() && core_.now >= heals_until_);
}

// One return covers the whole absence, and the peers that turn up within `healing`.
void OwnAbsence::note_return(Duration healing) {
    returns_seen_ = own_claim_.return_count();
    was_silent_ = false;
    was_in_minority_ = false;
    heals_until_ = core_.now + healing;
    end_silence();
}

void OwnAbsence::begin_silence(Instant since) {
    silence_.since = std::min(silence_.since, std::max(since, in_contact_at_));
}

void OwnAbsence::end_silence() {
    silence_.since = kNever;
    silence_.restarted.clear();
    in_contact_at_ = core_.now;
}

bool OwnAbsence::has_lasted(Duration length) const {
    return silence_.since <= core_.now - length;
}

// Exactly half is no majority: the other half may have gone on too. A small group that is cut off
// shows the others as alive during its whole roll call.
bool OwnAbsence::has_majority() const {
    const RollCall& roll_call = detection_.roll_call();
    return core_.table.live() - core_.table.missing() > lost_.size() &&
           !(roll_call.has_mates() && roll_call.has_few_answers());
}

// A minority returns only once it is in a majority again.
bool OwnAbsence::was_absent() const {
    return was_silent_ || (was_in_minority_ && has_majority());
}

std::vector<std::uint64_t> OwnAbsence::lost_majority() const {
    std::vector<std::uint64_t> keys;
    if (was_in_minority_) {
        for (const auto& [key, since] : lost_) {
            keys.push_back(key);
        }
    }
    return keys;
}

// A run that still seeks its known peers has shown programs a cluster of one. Its table can't tell
// the next run for how long.
bool OwnAbsence::is_return_due() const {
    return was_absent() || seeks_known_peers_;
}

void OwnAbsence::inherit(std::span<const std::uint64_t> lost,
                         bool is_return_due,
                         Instant grace_end) {
    for (const std::uint64_t key : lost) {
        if (core_.table.find_key(key) != kNoRow) {
            lost_[key] = core_.now;
        }
    }
    was_in_minority_ = !lost.empty();
    was_silent_ = is_return_due;
    seeks_known_peers_ = false;
    grace_end_ = grace_end;
}

}  // namespace memberd
