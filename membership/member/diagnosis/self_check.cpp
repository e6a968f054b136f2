#include "membership/member/diagnosis/self_check.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "gossip/claims/record_retention.hpp"
#include "membership/member/bootstrap/initial_sync.hpp"
#include "membership/member/diagnosis/find_problem.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// "14:03:20 UTC"
std::string clock_text(WallTime time) {
    return rfc3339(time).substr(11, 8) + " UTC";
}

constexpr Duration kLoadOver = 1min;

// `silence_s` is the same at every size, because `memberctl run --each` derives a wait from it.
Document phi_document(const Timing& timing, const EngineStatus& status) {
    // A death needs two accusers, so a member with a single peer waits as a sole survivor.
    const bool waits_alone = status.alive + status.suspect == 2 && !timing.pair_skips_wait;
    const Duration alone = timing.local_health.silence + survivor_wait(timing.local_health, 1);
    const Duration most = at_threshold(timing, timing.silence_max);
    return Document{{"threshold", timing.phi_threshold},
                    {"silence_s", seconds(at_threshold(timing, timing.silence_min))},
                    {"silence_max_s", seconds(waits_alone ? std::max(most, alone) : most)},
                    {"survivor_silence_s", waits_alone ? Document(seconds(alone)) : Document()},
                    {"tolerated_pause_s", seconds(longest_tolerated_pause(timing))}};
}

// Late timers also delay the acks that this member reads, so they are the likelier cause.
std::string load_text(const Load& load) {
    return 2 * load.timer_delay >= load.ack_delay
               ? fmt::format("timers fire {:.0f} ms late, for lack of CPU time",
                             milliseconds(load.timer_delay))
               : fmt::format(
                     "members answer late by {:.0f} ms, from jitter, packet loss or their "
                     "own load",
                     milliseconds(load.ack_delay));
}

}  // namespace

std::optional<Change> SelfCheck::watch_removal() {
    const auto has_others = [this] {
        const EngineStatus status = core_.engine.status(core_.now);
        return status.alive + status.suspect > 1;
    };
    const bool is_removed = core_.engine.is_held_back() && has_others();
    if (std::exchange(is_removed_, is_removed) == is_removed) {
        return std::nullopt;
    }
    doubted_at_.reset();  // The removal, or its end, supersedes an earlier doubt.
    return Change{core_.engine.self(), ChangeKind::State, false,
                  is_removed ? MemberState::Alive : MemberState::Dead,
                  core_.engine.services(core_.config.name)};
}

void SelfCheck::tick() {
    const EngineStatus status = core_.engine.status(core_.now);
    if (!status.doubt.empty()) {
        doubted_at_ = core_.now;
    } else if (doubted_at_ && core_.now - *doubted_at_ >= kCalm) {
        doubted_at_.reset();
        core_.log->info("{} is well again and may accuse others", core_.config.wording.self);
    }
    log_load();
    const bool is_full =
        status.alive + status.suspect + status.dead + status.left >= kRecordCountMax;
    if (!std::exchange(is_full_, is_full) && is_full) {
        core_.log->error("the member list has its limit of {} members, so {} ignores further ones",
                         kRecordCountMax, core_.config.wording.self);
    }
    const auto before = loss();
    losses_.note(core_.moment(), core_.recorder.view().members());
    if (const auto lost = loss(); lost && lost != before) {
        core_.log->warn(
            "{} of {} members were lost within a minute. They may only be partitioned, and go on "
            "without {}",
            lost->lost, lost->before, core_.config.wording.self);
    }
}

// The load varies from second to second. So the log has its beginning, each doubling of the
// silence, and its end.
void SelfCheck::log_load() {
    const Duration usual = at_threshold(core_.timing, core_.timing.silence_min);
    const Duration silence = at_threshold(core_.timing, core_.engine.timeouts().silence);
    if (is_notably_stretched(core_.timing, core_.engine.timeouts())) {
        loaded_at_ = core_.now;
        if (silence >= 2 * logged_silence_) {
            logged_silence_ = silence;
            core_.log->warn(
                "{}, so {} declares a silent member dead after {:.1f} s instead of {:.1f} s",
                load_text(core_.engine.load()), core_.config.wording.self, seconds(silence),
                seconds(usual));
        }
    } else if (logged_silence_ > Duration::zero() && core_.now - loaded_at_ >= kLoadOver) {
        logged_silence_ = {};
        core_.log->info("the load is over: {} declares a silent member dead after {:.1f} s again",
                        core_.config.wording.self, seconds(usual));
    }
}

void SelfCheck::announce() {
    const SharedView& view = core_.recorder.view();
    const bool has_become_ready = !is_ready_ && bootstrap_.is_ready();
    is_ready_ = is_ready_ || has_become_ready;
    const bool has_list_changed =
        std::exchange(was_list_partial_, is_list_partial()) != is_list_partial();
    if (view.seq() == checked_seq_ && core_.now < next_check_ && !has_become_ready &&
        !has_list_changed) {
        return;
    }
    if (const QuorumCount now = majority(); now.state != view.majority()) {
        core_.recorder.record_majority(now.state, core_.wall, core_.events);
        if (now.state == Majority::Minority) {
            core_.log->warn("{} is in a minority: {} of {} expected members are alive",
                            core_.config.wording.self, now.alive, now.expected);
        } else {
            core_.log->info("majority: {}", to_string(now.state));
        }
    }
    if (const Problem now = problem(); now != view.problem()) {
        core_.recorder.record_problem(now, core_.wall, core_.events);
    }
    checked_seq_ = view.seq();
    next_check_ = core_.engine.awaits_peer() ? core_.now : core_.now + 1s;
}

std::optional<LossWatch::Loss> SelfCheck::loss() const {
    return losses_.loss(core_.wall, core_.recorder.view().members());
}

bool SelfCheck::is_peer_overdue() const {
    return core_.engine.awaits_peer() && core_.now >= core_.started.at + InitialSync::kPendingMax;
}

// Every start has a partial list for a moment. That is no problem while programs still wait, as
// they do for kPendingMax.
bool SelfCheck::is_list_partial() const {
    return core_.now >= core_.started.at + InitialSync::kPendingMax / 2 &&
           core_.engine.list_progress().is_partial;
}

QuorumCount SelfCheck::majority() const {
    const EngineStatus status = core_.engine.status(core_.now);
    return count_majority({core_.config.expected, core_.config.roster},
                          core_.recorder.view().members(),
                          !status.doubt.empty() || is_peer_overdue());
}

Problem SelfCheck::problem() const {
    Situation situation;
    situation.name = core_.config.name;
    situation.now = core_.wall;
    situation.wording = core_.config.wording;
    situation.status = core_.engine.status(core_.now);
    situation.is_in_doubt = doubted_at_ || !situation.status.doubt.empty();
    situation.majority = majority();
    situation.loss = loss();
    situation.unreached = metadata_.problem();
    situation.has_given_up_keys = core_.reach == Reach::PoorForLong && core_.withheld.has_members;
    situation.lost_address = core_.lost_address;
    situation.silent_seed = core_.silent_seed;
    situation.waits_for_seed = bootstrap_.waits_for_seed();
    situation.is_peer_overdue = is_peer_overdue();
    situation.is_list_partial = is_list_partial();
    situation.obstacle = bootstrap_.obstacle();
    if (is_removed_) {
        const Instant at = metadata_.returns_at().value_or(core_.now + situation.status.held_for);
        situation.returns_at = clock_text(wall_time_of(at, core_.clock));
    }
    return find_problem(situation, core_.recorder.view().members());
}

void SelfCheck::on_notice(const Notice& notice) {
    if (notice.kind == NoticeKind::DoubtBegan) {
        if (!doubted_at_) {
            core_.log->warn("{} may be at fault itself, so it accuses no member: {}",
                            core_.config.wording.self, notice.text);
        }
        doubted_at_ = core_.now;
        if (notice.doubt != DoubtReason::Silence) {
            // Poor local health is reported at the next regular check, unless its cause is that the
            // peers are silent. That is urgent: they may be about to take over this member's keys.
            return;
        }
    } else if (notice.kind == NoticeKind::DoubtEnded) {
        doubted_at_ = core_.now;
    } else if (notice.kind == NoticeKind::Alone && notice.peer_count > 0) {
        core_.log->warn(
            "only {} of the other members answer {}, so it shows the rest as dead until they do. "
            "Either they have failed, or this group of machines is partitioned from them",
            notice.peer_count, core_.config.wording.self);
    } else if (notice.kind == NoticeKind::Alone) {
        doubted_at_.reset();
        core_.log->warn(
            "no other member answers {}, so it shows all as dead until one does. Either "
            "all have failed, or this machine is partitioned",
            core_.config.wording.self);
    } else if (notice.kind == NoticeKind::HeldBack && !notice.is_flapping) {
        core_.log->warn(
            "the other members hold {} dead, and it gets too few answers: it tries to "
            "return in {} s. Restart it to return at once",
            core_.config.wording.self, notice.wait.count() / 1000);
    }
    next_check_ = core_.now;
}

void SelfCheck::add_to(Document& info) const {
    const Problem now = problem();
    const std::string_view doubt = core_.engine.status(core_.now).doubt;
    const bool has_reason = now.kind == ProblemKind::Doubt && !doubt.empty();
    info["problem"] =
        now ? Document(now.text + (has_reason ? fmt::format(" Reason: {}.", doubt) : std::string()))
            : Document();
    info["problem_kind"] = now ? Document(to_string(now.kind)) : Document();
    if (is_full_) {
        info["full_tables"].push_back("members");
    }
    const Load& load = core_.engine.load();
    const Timeouts& timeouts = core_.engine.timeouts();
    const bool is_notable = is_notably_stretched(core_.timing, timeouts);
    const Duration usual = at_threshold(core_.timing, core_.timing.silence_min);
    const Duration silence = at_threshold(core_.timing, timeouts.silence);
    info["phi"] = phi_document(core_.timing, core_.engine.status(core_.now));
    info["load"] = Document{{"ack_delay_s", seconds(load.ack_delay)},
                            {"timer_delay_s", seconds(load.timer_delay)},
                            {"silence_s", seconds(silence)},
                            {"stretch", seconds(silence) / seconds(usual)},
                            {"cause", is_notable ? Document(load_text(load)) : Document()}};
    info["majority"] = Document();
    if (const QuorumCount count = majority(); count.state != Majority::NotSet) {
        info["majority"] = Document{{"state", to_string(count.state)},
                                    {"alive", count.alive},
                                    {"expected", count.expected}};
    }
    info["lost"] = Document();
    if (const auto lost = loss()) {
        info["lost"] = Document{{"members", lost->lost}, {"of", lost->before}};
    }
}

}  // namespace memberd
