#include "gossip/removal.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace memberd {
namespace {

// Before it returns after it was declared dead, this member pings kProbes others. All but one
// in kExcusedPart must answer.
constexpr std::size_t kProbes = 16;
constexpr std::size_t kExcusedPart = 4;
// If so many have answered any ping, or half of the others, the next try asks these. A link that
// loses most messages loses them again. But if the others are cut off, that is no fault of this
// member.
constexpr std::uint32_t kAskedAgainMin = 4;
// Answers count if they take at most this many times as long as the quickest one, or the shortest
// probe timeout if that is longer.
constexpr int kQuickestAnswers = 3;
// The pause after the first try, in probe periods. It doubles after each of the next
// kPausesDoubled tries, unless the answers are steady.
constexpr int kPausePeriods = 2;
constexpr int kPausesDoubled = 3;
// If so many others hold this member alive, the network was split, and nobody was removed. A single
// one may be at fault itself. But in a small cluster it may be the only one on this side.
constexpr std::size_t kWitnesses = 2;
constexpr std::uint32_t kSmallCluster = 8;
// Or whoever answered a try answers the next ones too, for this many tries. Then the others are at
// fault.
constexpr int kSteadyTries = 3;
// An answer is ignored if its ping is older than this many times the longest silence of a live
// member.
constexpr int kProbeDepths = 2;

}  // namespace

bool Removal::must_wait(const Update& death) {
    const Claim& claim = death.claim;
    const Record& own = core_.table[core_.self];
    if (claim.state != MemberState::Dead || claim.generation != own.generation) {
        return false;
    }
    if (held_until_ == kNever) {
        // A single accuser may be the one at fault. And nobody can have observed an incarnation
        // that we never had.
        if (death.accuser_count < 2 || claim.incarnation > own.incarnation) {
            return false;
        }
        tries_ = 0;
        is_removed_ = false;
        held_incarnation_ = 0;
        is_asking_ = false;
        asked_at_ = kNever;
        reachable_.clear();
        witnesses_.clear();
        steady_tries_ = 0;
        if (death.age_s == 0) {
            // Until the others have heard of it.
            wait_until(core_.now + core_.timing.membership.digest_settle);
        } else if (!ask_others()) {
            held_until_ = kNever;
            return false;
        }
    }
    held_incarnation_ = std::max(held_incarnation_, claim.incarnation);
    return true;
}

void Removal::wait_until(Instant next) {
    held_until_ = next;
    core_.timers.set(next, TimerKind::HoldEnd);
}

void Removal::on_request() {
    if (std::exchange(waits_to_be_reached_, false) && !is_asking_) {
        wait_until(core_.now);
    }
}

bool Removal::on_timer() {
    if (held_until_ == kNever || core_.now < held_until_ || core_.is_leaving) {
        return false;
    }
    return is_asking_ ? judge_answers() : !ask_others();
}

// Pings random members. Their answers decide whether this member returns. Returns false if there is
// nobody to ask. One answer is not enough: a member that loses most messages would return and be
// declared dead again and again.
bool Removal::ask_others() {
    std::vector<Row> asked = std::exchange(reachable_, {});
    std::erase_if(asked, [this](Row row) { return !core_.table.is_live(row); });
    if (asked.size() < std::clamp(core_.table.live() / 2, 2U, kAskedAgainMin)) {
        core_.pick_live(kProbes, {}, asked);
    }
    is_asking_ = true;
    asked_at_ = core_.now;
    asked_count_ = asked.size();
    answer_count_ = 0;
    wait_until(core_.now + core_.timing.probe_timeout_max);
    ++tries_;
    for (const Row row : asked) {
        OpenPing open_ping;
        open_ping.sequence = core_.next_sequence();
        open_ping.asked_by = AskedBy::Return;
        open_ping.instance = core_.table.profile(row).instance;
        open_ping.sent = core_.now;
        open_ping.until = core_.now + core_.timing.silence_max * kProbeDepths;
        core_.open_pings.add(core_.now, open_ping);
        ++core_.counters.probes;
        core_.begin().message(core_.envelope(), Ping{open_ping.sequence}, 0);
        // Old connections may be stuck after a cut.
        core_.request(core_.endpoint_of(row), true);
    }
    return !asked.empty();
}

bool Removal::on_answer(Row from, const OpenPing& ping, bool holds_us_dead) {
    const bool is_of_try = ping.asked_by == AskedBy::Return && ping.sent == asked_at_;
    if (held_until_ == kNever || core_.is_leaving || (ping.sent <= asked_at_ && !is_of_try)) {
        return false;
    }
    std::erase(witnesses_, from);
    if (!holds_us_dead) {
        witnesses_.push_back(from);
    }
    if (witnesses_.size() >= (core_.table.live() > kSmallCluster ? kWitnesses : 1)) {
        return true;
    }
    if (reachable_.size() < kProbes &&
        std::find(reachable_.begin(), reachable_.end(), from) == reachable_.end()) {
        reachable_.push_back(from);
    }
    if (!is_asking_ && tries_ > 0 && answer_count_ == 0) {
        // Nobody answered the last try, because this member was cut off. Now it isn't any more, so
        // the tries begin anew.
        tries_ = 1;
        wait_until(std::min(held_until_, std::max(core_.now, asked_at_ + core_.timing.period)));
    }
    if (!is_asking_ || !is_of_try || core_.now > held_until_) {
        return false;
    }
    if (answer_count_ == 0) {
        const Duration slow = (core_.now - asked_at_) * kQuickestAnswers;
        wait_until(asked_at_ + std::max(core_.timing.probe_timeout_min, slow));
    }
    return ++answer_count_ == asked_count_ && judge_answers();
}

// Too few hold this member alive. Returns true if it may return now.
bool Removal::judge_answers() {
    is_asking_ = false;
    // Rounded up: even if there are only two or three, one may have failed meanwhile.
    const std::size_t excused = (asked_count_ + kExcusedPart - 1) / kExcusedPart;
    if (answer_count_ < std::max<std::size_t>(asked_count_ - excused, 1) && !is_steady()) {
        const int doubled = std::clamp(tries_ - steady_tries_, 0, kPausesDoubled);
        const Duration pause = std::min(core_.timing.period * (kPausePeriods << doubled),
                                        core_.timing.membership.flapping.next);
        // At least one probe period, even if flap damping is turned off.
        wait_until(asked_at_ + std::max(pause, core_.timing.period));
        if (tries_ == 2) {
            note_held(pause, false);
        }
        return false;
    }
    steady_tries_ = 0;
    if (core_.request_count == requests_at_return_) {
        // It keeps asking, because the others may all end, or forget it.
        waits_to_be_reached_ = true;
        wait_until(core_.now + core_.timing.period * (kPausePeriods << kPausesDoubled));
        return false;
    }
    if (std::exchange(is_removed_, true)) {
        return true;
    }
    const Duration hold = flapping_.removed(core_.now, core_.timing.membership.flapping);
    if (hold == Duration::zero()) {
        return true;
    }
    tries_ = 0;
    wait_until(core_.now + hold);
    note_held(hold, true);
    return false;
}

// True if whoever answered one of the last tries has answered the next ones too. A link that loses
// messages would lose some of these answers.
bool Removal::is_steady() {
    std::vector<Row> answered = reachable_;
    std::sort(answered.begin(), answered.end());
    const bool have_all_again = !answered_before_.empty() &&
                                std::includes(answered.begin(), answered.end(),
                                              answered_before_.begin(), answered_before_.end());
    steady_tries_ = have_all_again ? steady_tries_ + 1 : 1;
    answered_before_ = std::move(answered);
    return steady_tries_ >= kSteadyTries;
}

Claim Removal::death() const {
    Claim death = core_.table.claim(core_.self);
    death.state = MemberState::Dead;
    death.incarnation = std::max(death.incarnation, held_incarnation_);
    return death;
}

void Removal::ended() {
    if (held_until_ != kNever) {
        held_until_ = kNever;
        waits_to_be_reached_ = false;
        requests_at_return_ = core_.request_count;
        if (is_removed_) {
            flapping_.returned(core_.now);
        }
    }
}

void Removal::resumed() {
    if (held_until_ != kNever && tries_ > 0) {
        --tries_;
        is_asking_ = false;
        wait_until(core_.now);
    }
}

void Removal::note_held(Duration pause, bool is_answered) {
    core_.note_evidence(EvidenceKind::HeldBack, core_.self, kNoRow, pause);
    core_.notice(NoticeKind::HeldBack, is_answered ? 1 : 0, {},
                 static_cast<std::uint64_t>(
                     std::chrono::duration_cast<std::chrono::milliseconds>(pause).count()));
}

Duration Removal::held_for(Instant now) const {
    // The time may be over before its timer fires. Then return the shortest possible duration.
    constexpr Duration kAtOnce = std::chrono::nanoseconds(1);
    return held_until_ == kNever ? Duration::zero() : std::max(held_until_ - now, kAtOnce);
}

bool Removal::stays_away() const {
    const bool is_first_try = !is_removed_ && (tries_ == 0 || (tries_ == 1 && is_asking_));
    return held_until_ != kNever && !is_first_try;
}

}  // namespace memberd
