#include "cli/run_each/line_handoff.hpp"

#include <algorithm>
#include <memory>
#include <utility>

#include "membership/client/sharding/handoff_view.hpp"
#include "membership/config/words.hpp"
#include "membership/view/member_lookup.hpp"

namespace memberd::failover {
namespace {

constexpr Duration kAdvanceWhileBusy = std::chrono::milliseconds(100);
constexpr Duration kAdvanceWhileIdle = std::chrono::milliseconds(500);

handoff::Time handoff_time(Instant now) {
    return handoff::Time(now.time_since_epoch());
}

}  // namespace

LineHandoff::LineHandoff(Duration limit, std::uint32_t random) : random_(random) {
    config_.limit = std::chrono::ceil<handoff::Milliseconds>(limit);
    config_.is_guarded = true;
    view_.ring = std::make_shared<const RingEpoch>();
    begin_session();
}

// A new session would forget the voters, and so could lose its place in the vote.
void LineHandoff::resume() {
    is_yielding() ? begin_session() : handoff_->begin_absence();
}

void LineHandoff::begin_session() {
    random_ = short_hash(std::to_string(random_));
    handoff_.emplace(config_, random_);
    founds_at_ = kNever;
    has_begun_ = false;
}

void LineHandoff::on_view(const View& view,
                          const std::string& service,
                          const std::string& instance,
                          Duration takeover_time) {
    view_.name = instance;
    view_.states.clear();
    Sessions sessions;
    for (const auto& [member_name, member] : view.members()) {
        for (const ServiceInstance& each : member.services) {
            if (each.service != service || each.state == ServiceState::Ended) {
                continue;
            }
            const std::string name = instance_name(member_name, each);
            view_.states[name] = wire_state_of(each);
            sessions.emplace(name, each.keys.run);
            if (name == instance) {
                view_.has_room_for_pins = handoff::has_room_for_pins(each);
            }
        }
    }
    table_ = table_.updated(view, service);
    view_.ring = std::make_shared<const RingEpoch>(table_, std::move(sessions), config_.copies);
    view_.is_cut_off = static_cast<bool>(view.problem());
    add_silence(view, service, view_);
    view_.takeover_time =
        std::chrono::ceil<handoff::Milliseconds>(takeover_time + LineQuorum::kWinnerMargin);
    // A work item has no copy to wait for, so an expired member is as good as forgotten.
    const auto has_expired = [this](std::string_view member) {
        return view_.expired_members.contains(member);
    };
    std::erase_if(view_.silent_members, has_expired);
    view_.voters.clear();
    if (const auto voters = view.silence().voters.find(service);
        voters != view.silence().voters.end()) {
        view_.voters.insert_range(voters->second);
    }
    std::erase_if(view_.voters,
                  [&](const auto& voter) { return has_expired(member_in_instance_name(voter)); });
}

// Such a peer knows the other instances, and agrees to no ring that lacks one of them.
bool LineHandoff::has_founded_peer() const {
    return std::ranges::any_of(view_.states, [this](const auto& entry) {
        return entry.first != view_.name && entry.second.report.agreed != 0;
    });
}

void LineHandoff::work(Instant now,
                       const handoff::AgentLink& link,
                       bool knows_peers,
                       const std::vector<std::string>& running) {
    view_.link = link;
    const bool is_listed = view_.states.contains(view_.name);
    founds_at_ = is_listed && knows_peers ? std::min(founds_at_, now + kFounding) : kNever;
    has_begun_ = has_begun_ || now >= founds_at_ || (is_listed && has_founded_peer());
    if (!has_begun_) {
        return;
    }
    // An item that stays here isn't held, or a new session would wait for the end of its process.
    std::vector<std::uint64_t> held;
    for (const std::string& line : running) {
        const std::uint64_t hash = ring_key_hash(line);
        if (const RingMember* const owner = table_.ring().owner(hash);
            owner != nullptr && owner->name != view_.name) {
            held.push_back(hash);
        }
    }
    while (handoff_->advance(handoff_time(now), view_, held)) {
        handoff_->on_work_done();  // An item without a process has nothing to forget.
    }
    const bool waits = handoff_->wait().kind != handoff::Wait::Kind::None;
    reports_wait_at_ = waits ? std::min(reports_wait_at_, now + kWaitReportedAfter) : kNever;
}

std::string LineHandoff::obstacle(Instant now, std::size_t cause_bytes_max) const {
    const std::string cause = cause_of(handoff_->wait(), Remedy::Memberctl, cause_bytes_max);
    return now < reports_wait_at_ || cause.empty() || is_yielding()
               ? ""
               : "its work items wait: " + cause;
}

bool LineHandoff::may_start(Instant now, std::string_view line) const {
    const auto replicas =
        handoff_->admit(handoff_time(now), table_.ring(), view_.link, ring_key_hash(line), 0);
    return replicas && !replicas->empty();
}

void LineHandoff::add_state(ServiceInstance& offer) const {
    const handoff::WireState state = handoff_->wire_state();
    offer.keys = state.report;
    for (const auto& tag : tags_of(state)) {
        offer.tags.emplace_back(tag);
    }
}

std::vector<std::string> LineHandoff::take_messages() {
    std::vector<std::string> messages;
    // Its notices are about lost values, and a work item has none.
    static_cast<void>(handoff_->take_notices());
    if (!std::exchange(has_told_takeover_, handoff_->awaits_takeover()) && has_told_takeover_) {
        messages.push_back("a silent machine may still run its lines, so they move in " +
                           duration_text(view_.takeover_time));
    }
    return messages;
}

Instant LineHandoff::wake_at(Instant now) const {
    return now +
           (has_begun_ && !handoff_->has_moving_keys() ? kAdvanceWhileIdle : kAdvanceWhileBusy);
}

}  // namespace memberd::failover
