#include "membership/member/view_updater.hpp"

#include <algorithm>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "gossip/detection/incidents.hpp"

namespace memberd {
namespace {

// A ring update of more virtual nodes than this runs on another thread, so that the agent keeps
// answering probes. On a machine that is short of CPU time, the first ring takes many seconds.
constexpr std::size_t kPointsInLoopMax = 10'000;
// While a request waits for the hash ring, the event loop itself computes an update of up to this
// many virtual nodes.
constexpr std::size_t kAwaitedPointsInLoopMax = 200'000;

// A burst of membership changes ends after this long without a change. The more members it has
// changed, counted up to kBurstMax, the longer the agent batches updates of the ring.
constexpr Duration kBurstEndsAfter = std::chrono::seconds(5);
constexpr std::size_t kBurstMax = 200;
// The pause between two updates of the ring is this much for each member of the burst, at most
// kRingPauseMax. It batches the changes while hundreds of members start, since each update costs
// every program time. The pause follows an update, so it doesn't delay the first one of a burst.
constexpr Duration kRingPause = std::chrono::milliseconds(3);
constexpr Duration kRingPauseMax = std::chrono::milliseconds(250);
// If no program follows the ring, its update waits until the members have been stable for this long
// for each member of the burst, times a jitter of 1 to 2. Otherwise hundreds of agents that start
// on one machine would all compute rings at once, and stall it. A request still gets the current
// ring.
constexpr Duration kUnreadRingPause = std::chrono::milliseconds(10);
// The update waits at most this long, and arrivals and leaves of ephemeral members always do. A
// longer wait saves little, and puts their ring event further from them in the history.
constexpr Duration kUnreadRingLagMax = std::chrono::seconds(60);
// A subscriber asks for a snapshot first, and the agent notices its subscription within this time.
constexpr Duration kSubscriberNoticedWithin = std::chrono::seconds(2);

std::string state_text(const Change& change) {
    const auto state = to_string(change.claim.state);
    return change.is_new ? fmt::format("{} (new)", state)
                         : fmt::format("{} (was {})", state, to_string(change.previous));
}

// Why a peer has failed, judged only by this agent's own evidence. Empty if there is none.
std::string_view own_finding(const FlightRecorder& recorder, const std::string& name) {
    std::vector<SourcedEvidence> evidence;
    for (EvidenceEntry& entry : recorder.about(name)) {
        evidence.push_back({"", std::move(entry)});
    }
    return to_string(cause_of(findings_of(evidence, latest_of(incidents_of(evidence, "")))));
}

// False if either member refuses the other's encryption key, so that they can't connect. A member
// that uses no keys, or doesn't announce which, counts as accepting all.
bool have_common_keys(const Metadata& a, const Metadata& b) {
    const auto accepts = [](const Metadata& who, std::uint32_t key) {
        const auto& keys = who.accepted_keys;
        return key == 0 || keys.empty() || std::ranges::find(keys, key) != keys.end();
    };
    return accepts(a, b.key_id) && accepts(b, a.key_id);
}

std::string change_text(const Change& change, bool is_new_run) {
    switch (change.kind) {
        case ChangeKind::State:
            return state_text(change);
        case ChangeKind::Updated:
            return is_new_run ? "restarted" : "updated";
        case ChangeKind::Forgotten:
            return "forgotten";
        case ChangeKind::Services:
            return "offers other services";
        case ChangeKind::Returned:
            return "returned";
    }
    return "";
}

// This member's service instances that still keep their keys: peers declared this member dead less
// than the instance's `hold_ms` ago.
std::vector<ServiceInstance> held_while_removed(const AgentCore& core) {
    std::vector<ServiceInstance> instances = core.engine.services(core.config.name);
    std::erase_if(instances, [&core](const ServiceInstance& instance) {
        return core.now - core.engine.declared_dead_at() >=
               std::chrono::milliseconds(instance.hold_ms);
    });
    return instances;
}

}  // namespace

ViewUpdater::ViewUpdater(AgentCore& core, const SelfCheck& self_check, std::shared_ptr<Inbox> inbox)
    : core_(core),
      self_check_(self_check),
      inbox_(std::move(inbox)) {}

void ViewUpdater::begin() {
    for (const MemberView& member : core_.engine.members()) {
        Change change{member, ChangeKind::State, true};
        change.services = core_.engine.services(core_.pool[member.metadata].name());
        on_change(std::move(change));
    }
}

void ViewUpdater::on_change(Change change) {
    const std::string name(core_.pool[change.metadata].name());
    const bool is_forgotten = change.kind == ChangeKind::Forgotten;
    const bool is_self = name == core_.config.name;
    if (is_self && self_check_.is_removed() && !is_gone(change.claim.state)) {
        if (change.kind == ChangeKind::Services) {
            return;  // The other members ignore the services of a dead member.
        }
        change.claim.state = MemberState::Dead;
        change.services = held_while_removed(core_);
    }
    if (change.kind == ChangeKind::Returned) {
        core_.log->info("{} is back in contact; other members may have owned its keys meanwhile",
                        core_.config.wording.self);
    }
    forget_ended_link(change, name);
    const bool has_failed = !is_forgotten && (change.claim.state == MemberState::Suspect ||
                                              change.claim.state == MemberState::Dead);
    const std::string_view cause =
        !has_failed ? std::string_view()
        : is_self   ? kCauseNoAnswer
        : !have_common_keys(core_.pool.open(core_.engine.self().metadata),
                            core_.pool.open(change.metadata))
            ? kCauseOtherKey
            : own_finding(core_.engine.flight_recorder(), name);
    const MemberInfo* known = core_.recorder.view().find(name);
    const std::string id = known == nullptr ? "" : known->id;
    const std::string address = known == nullptr ? "" : known->address;
    core_.recorder.record(change, core_.pool, core_.moment(), core_.events, cause);
    if (core_.recorder.is_ring_old() && !ring_old_since_) {
        ring_old_since_ = core_.now;
    }
    if (change.kind != ChangeKind::Services && !defers_churn()) {
        note_in_burst(name);
    }
    known = core_.recorder.view().find(name);
    const bool is_new_run = known != nullptr && !id.empty() && known->id != id;
    const bool has_moved = known != nullptr && !address.empty() && known->address != address;
    const bool is_news =
        change.kind == ChangeKind::State || is_forgotten || is_new_run || has_moved;
    core_.log->log(is_news ? spdlog::level::info : spdlog::level::debug, "member {}: {}{}{}", name,
                   change_text(change, is_new_run), has_moved ? ", now at " + known->address : "",
                   cause.empty() ? "" : fmt::format(": {}", cause));
}

void ViewUpdater::note_in_burst(const std::string& name) {
    if (core_.now >= std::exchange(changed_at_, core_.now) + kBurstEndsAfter) {
        burst_.clear();
    }
    if (burst_.size() < kBurstMax) {
        burst_.insert(name);
    }
}

void ViewUpdater::show_again(const std::string& name) {
    const std::optional<MemberView> member = core_.engine.find(name);
    const MemberInfo* const known = core_.recorder.view().find(name);
    if (!member || known == nullptr) {
        return;
    }
    Change change{*member, ChangeKind::Services, false, member->claim.state};
    change.services = core_.engine.services(name);
    if (!is_gone(known->state)) {
        on_change(change);
    }
    change.kind = ChangeKind::Updated;
    on_change(std::move(change));
}

// Forgets the reported condition of the link to a member that has gone or restarted, because that
// condition says nothing about the member's next run.
void ViewUpdater::forget_ended_link(const Change& change, const std::string& name) {
    const MemberInfo* known = core_.recorder.view().find(name);
    if (change.kind == ChangeKind::Forgotten || is_gone(change.claim.state) || known == nullptr ||
        known->id != hex16(change.claim.instance)) {
        links_.forget(name);
    }
}

void ViewUpdater::on_notice(const Notice& notice) {
    if (notice.kind == NoticeKind::LinkBroken) {
        core_.log->warn("{} answers other members, but not {}", notice.member,
                        core_.config.wording.self);
        links_.note(notice.member, LinkCondition::Broken);
    } else if (notice.kind == NoticeKind::LinkUnwatched) {
        links_.forget(notice.member);
        core_.recorder.forget_link(notice.member, core_.wall, core_.events);
    } else {
        core_.log->info("{} answers {} again", notice.member, core_.config.wording.self);
        links_.note(notice.member, LinkCondition::Mended);
    }
    announce_links();
}

void ViewUpdater::tick() {
    announce_links();
    const MemberInfo* const self = core_.recorder.view().find(core_.config.name);
    if (self_check_.is_removed() && self != nullptr &&
        held_while_removed(core_).size() < self->services.size()) {
        show_again(core_.config.name);
    }
}

void ViewUpdater::announce_links() {
    for (const LinkReport& report : links_.due(core_.now)) {
        core_.recorder.record_link(report.name, report.condition, core_.wall, core_.events);
    }
}

// Starts to update the ring. While another thread computes one, changes wait for the next update.
void ViewUpdater::begin_ring(std::size_t points_in_loop_max) {
    if (computed_ || core_.first_list == FirstList::Arriving) {
        return;
    }
    std::optional<RingUpdate> update = core_.recorder.take_ring_update();
    ring_old_since_.reset();
    if (!update) {
        return;
    }
    const auto changed = static_cast<std::int64_t>(std::max<std::size_t>(1, burst_.size()));
    next_ring_ = core_.now + std::min(kRingPause * changed, kRingPauseMax);
    if (update->point_count() > points_in_loop_max && inbox_) {
        if (!ring_worker_) {
            ring_worker_ = std::make_unique<Worker>(1);
        }
        const bool is_begun =
            ring_worker_->post([this, inbox = inbox_, update, number = ++ring_number_]() mutable {
                update->compute();
                // The worker thread never uses `this`: the inbox runs this lambda on the event
                // loop.
                inbox->put([this, number, update = std::move(update)] {
                    if (computed_ && number == ring_number_) {
                        computed_.reset();
                        core_.recorder.finish_ring_update(*update, core_.wall, core_.events);
                    }
                });
            });
        if (is_begun) {
            computed_ = std::move(update);
            return;
        }
    }
    finish_ring(*std::move(update));  // The ring is small, or there is no other thread.
}

void ViewUpdater::finish_ring(RingUpdate update) {
    update.compute();
    core_.recorder.finish_ring_update(std::move(update), core_.wall, core_.events);
}

void ViewUpdater::renew_ring() {
    asked_at_ = core_.now;
    // A request needs the ring now. So the loop computes the worker's update itself and ignores the
    // worker's result, unless the update exceeds kAwaitedPointsInLoopMax.
    if (computed_ && computed_->point_count() <= kAwaitedPointsInLoopMax) {
        finish_ring(*std::exchange(computed_, std::nullopt));
    }
    begin_ring(kAwaitedPointsInLoopMax);
}

void ViewUpdater::compute_first_ring() {
    begin_ring(std::numeric_limits<std::size_t>::max());
}

void ViewUpdater::advance() {
    if (core_.first_list == FirstList::NeedsRing) {
        if (!computed_ && !std::exchange(has_first_list_, true)) {
            begin_ring(kPointsInLoopMax);
        }
        core_.first_list = computed_ ? FirstList::NeedsRing : FirstList::Shown;
    }
    if (core_.now >= ring_deadline()) {
        begin_ring(kPointsInLoopMax);
    }
}

Instant ViewUpdater::next_deadline() const {
    const bool waits =
        core_.recorder.is_ring_old() && !computed_ && core_.first_list != FirstList::Arriving;
    return waits ? ring_deadline() : kNever;
}

// True if only churn is pending, and no subscriber waits for its ring event.
bool ViewUpdater::defers_churn() const {
    return core_.recorder.has_only_churn() && !core_.is_ring_read && !core_.is_in_program &&
           ring_old_since_ > asked_at_ + kSubscriberNoticedWithin;
}

// The earliest time at which pending changes of members are applied to the ring.
Instant ViewUpdater::ring_deadline() const {
    if (core_.is_ring_read) {
        return next_ring_;
    }
    const Instant latest = ring_old_since_.value_or(core_.now) + kUnreadRingLagMax;
    if (defers_churn()) {
        return latest;
    }
    constexpr std::uint64_t kSteps = 1000;
    const std::uint64_t own_step = core_.engine.self().claim.instance % kSteps;
    const Duration pause = kUnreadRingPause * burst_.size();
    return std::min<Instant>(latest, changed_at_ + pause + pause * own_step / kSteps);
}

}  // namespace memberd
