#include "membership/member/core/event_recorder.hpp"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <tuple>
#include <utility>

#include "membership/member/core/cordoned_view.hpp"
#include "membership/member/core/omitted_status.hpp"
#include "membership/ring/table.hpp"
#include "membership/ring/weight.hpp"

namespace memberd {
namespace {

// Three decimals are enough for phi and for round trips in milliseconds.
double rounded(double number) {
    return std::round(number * 1000.0) / 1000.0;
}

// The instances of a departed member that retain their keys, marked as ended.
std::vector<ServiceInstance> held(std::vector<ServiceInstance> services) {
    std::erase_if(services, [](const ServiceInstance& instance) { return instance.hold_ms == 0; });
    for (ServiceInstance& instance : services) {
        instance.state = ServiceState::Ended;
        instance.reason.clear();
    }
    return services;
}

bool precedes(const ServiceInstance& a, const ServiceInstance& b) {
    return std::tie(a.service, a.number) < std::tie(b.service, b.number);
}

// True if the two differ only in their handoff state.
bool differ_in_keys(const ServiceInstance& before, const ServiceInstance& after) {
    ServiceInstance same = before;
    same.keys = after.keys;
    return before.keys != after.keys && same == after;
}

std::uint64_t digest_term(const MemberInfo& member) {
    return ring_digest_term(member.name, member.address, member.weight_milli, member.zone);
}

// Carries a member's restart count, broken link, ejected instances and cause of failure over from
// `known`, its record before the change, which is null for a new member.
void add_history(MemberInfo& member, const MemberInfo* known, std::string_view cause) {
    const bool is_new_run = known != nullptr && known->id != member.id;
    member.restarts = known == nullptr ? 0 : known->restarts + (is_new_run ? 1 : 0);
    member.has_broken_link =
        known != nullptr && !is_new_run && member.is_on_ring() && known->has_broken_link;
    if (known != nullptr && !is_new_run && member.is_on_ring()) {
        member.resting = known->resting;
    }
    const bool has_failed =
        member.state == MemberState::Suspect || member.state == MemberState::Dead;
    if (has_failed && member.cause.empty()) {
        member.cause = cause.empty() && known != nullptr && !is_new_run ? known->cause : cause;
    }
}

}  // namespace

MemberInfo member_info(const Claim& claim, const Metadata& metadata) {
    MemberInfo member;
    member.name = metadata.name;
    member.id = hex16(claim.instance);
    member.address = to_string(metadata.endpoint);
    member.state = claim.state;
    member.generation = claim.generation;
    member.incarnation = claim.incarnation;
    member.zone = metadata.zone;
    member.weight_milli = metadata.weight_milli;
    member.set_weight_milli = metadata.set_weight_milli;
    member.tags.insert(metadata.tags.begin(), metadata.tags.end());
    member.health = metadata.health;
    if (metadata.restarting && claim.state != MemberState::Left) {
        member.cause = kCauseRestarting;
    } else if (claim.state == MemberState::Alive ||
               metadata.trouble ==
                   (claim.state == MemberState::Left ? kTroubleStatusOmitted : kCauseUnreached)) {
        member.cause = metadata.trouble;
    }
    return member;
}

void add_observation(MemberInfo& member, const std::optional<Observation>& observation) {
    member.phi.reset();
    member.rtt_ms.reset();
    if (!observation) {
        return;
    }
    if (std::isfinite(observation->phi)) {
        member.phi = rounded(observation->phi);
    }
    if (observation->round_trip) {
        member.rtt_ms = rounded(milliseconds(*observation->round_trip));
    }
}

EventRecorder::EventRecorder(std::uint64_t epoch, std::string agent)
    : view_(View(epoch, 0, hex16(Ring().digest()), Members())) {
    view_.set_agent(std::move(agent));
}

void EventRecorder::shift_times(Duration change) {
    view_.shift_times(change);
    shared_view_.reset();
}

std::shared_ptr<const SharedView> EventRecorder::shared_view() {
    if (!shared_view_ || shared_view_->seq() != view_.seq()) {
        shared_view_ = std::make_shared<const SharedView>(view_);
    }
    return shared_view_;
}

void EventRecorder::record(const Change& change,
                           const MetadataPool& pool,
                           const Moment& now,
                           std::vector<Event>& events,
                           std::string_view cause) {
    MemberInfo member = member_info(change.claim, pool.open(change.metadata));
    add_observation(member, change.observation);
    const bool has_departed = is_gone(member.state);
    member.services = has_departed ? held(change.services) : change.services;
    apply_cordons(member, cordons_);
    const MemberInfo* known = view_.find(member.name);
    const bool is_forgotten = change.kind == ChangeKind::Forgotten;
    if (is_forgotten && known == nullptr) {
        return;
    }
    const bool has_new_state = known == nullptr || (!is_forgotten && known->state != member.state);
    // If this agent first hears of a member after its death or leave, `since` is the time of that.
    const bool had_departed_before = change.is_new && has_departed;
    member.since = !has_new_state        ? known->since
                   : had_departed_before ? rfc3339(wall_time_of(change.since, now))
                                         : rfc3339(now.wall);
    add_history(member, known, cause);
    if (change.kind == ChangeKind::Returned) {
        // This member is back in contact, and peers may have owned its keys meanwhile. The client
        // libraries of all releases learn that from a higher restart count, so the agent raises it.
        ++member.restarts;
    }
    if (change.kind == ChangeKind::Services && !has_new_state) {
        std::vector<ServiceInstance> changed = change.services;
        apply_cordons(member.name, changed, cordons_);
        record_services(std::move(member), changed, now.wall, events);
        return;
    }
    Event event;
    event.type = is_forgotten ? EventType::Forgotten
                              : (has_new_state ? event_type(member.state) : EventType::Updated);
    event.member = std::move(member);
    announce(std::move(event), now.wall, events);
}

void EventRecorder::record_link(std::string_view name,
                                LinkCondition condition,
                                WallTime wall,
                                std::vector<Event>& events) {
    const MemberInfo* known = view_.find(name);
    if (known == nullptr) {
        return;
    }
    Event event;
    event.type = EventType::Link;
    event.member = *known;
    event.member->has_broken_link = condition == LinkCondition::Broken;
    event.link = condition;
    announce(std::move(event), wall, events);
}

void EventRecorder::forget_link(std::string_view name, WallTime wall, std::vector<Event>& events) {
    const MemberInfo* known = view_.find(name);
    if (known == nullptr || !known->has_broken_link) {
        return;
    }
    Event event;
    event.type = EventType::Updated;
    event.member = *known;
    event.member->has_broken_link = false;
    announce(std::move(event), wall, events);
}

void EventRecorder::record_ejection(std::string_view instance,
                                    bool rests,
                                    WallTime wall,
                                    std::vector<Event>& events) {
    const auto [member, found] = view_.find_instance(instance);
    if (found == nullptr || member->rests(*found) == rests) {
        return;
    }
    Event event;
    event.type = EventType::Service;
    event.instance = *found;
    event.service_change = ServiceChange::Changed;
    event.member = *member;
    if (rests) {
        event.member->resting.emplace(instance);
    } else {
        event.member->resting.erase(std::string(instance));
    }
    announce(std::move(event), wall, events);
}

void EventRecorder::record_majority(Majority majority, WallTime wall, std::vector<Event>& events) {
    Event event;
    event.type = EventType::Majority;
    event.majority = majority;
    announce(std::move(event), wall, events);
}

void EventRecorder::record_problem(const Problem& problem,
                                   WallTime wall,
                                   std::vector<Event>& events) {
    Event event;
    event.type = EventType::Problem;
    event.problem = problem;
    announce(std::move(event), wall, events);
}

void EventRecorder::record_silence(Silence change, WallTime wall, std::vector<Event>& events) {
    Event event;
    event.type = EventType::Silence;
    event.silence = std::move(change);
    announce(std::move(event), wall, events);
}

void EventRecorder::record_services(MemberInfo member,
                                    const std::vector<ServiceInstance>& changed,
                                    WallTime wall,
                                    std::vector<Event>& events) {
    std::vector<ServiceInstance>& services = member.services;
    services = view_.find(member.name)->services;
    std::vector<std::pair<ServiceInstance, ServiceChange>> news;
    std::vector<Event> reports;
    bool has_hold_expired = false;
    for (const ServiceInstance& instance : changed) {
        const auto place = std::ranges::lower_bound(services, instance, precedes);
        const bool is_known = place != services.end() && place->is_same_place(instance);
        const bool has_ended = instance.state == ServiceState::Ended;
        const bool had_ended = is_known && place->state == ServiceState::Ended;
        if (has_ended && instance.hold_ms == 0) {
            if (had_ended) {
                // The ended instance no longer keeps its keys. Subscribers know of its end already.
                has_hold_expired = true;
            } else if (is_known) {
                news.emplace_back(*place, ServiceChange::Ended);
            }
            services.erase(place, is_known ? std::next(place) : place);
        } else if (!is_known) {
            news.emplace_back(instance, ServiceChange::Started);
            services.insert(place, instance);
        } else if (differ_in_keys(*place, instance)) {
            Event& report = reports.emplace_back();
            report.type = EventType::Keys;
            report.keeper = instance_name(member.name, instance);
            report.keys = instance.keys;
        } else if (*place != instance) {
            news.emplace_back(instance, has_ended   ? ServiceChange::Ended
                                        : had_ended ? ServiceChange::Started
                                                    : ServiceChange::Changed);
            *place = instance;
        }
    }
    for (const auto& [instance, change] : news) {
        if (change != ServiceChange::Changed) {
            member.resting.erase(instance_name(member.name, instance));
        }
    }
    Event event;
    event.member = std::move(member);
    event.type = EventType::Service;
    for (const auto& [instance, change] : news) {
        event.instance = instance;
        event.service_change = change;
        announce(event, wall, events);
    }
    if (has_hold_expired) {
        event.type = EventType::Updated;
        event.instance.reset();
        announce(event, wall, events);
    }
    for (Event& report : reports) {
        announce(std::move(report), wall, events);
    }
}

// Notes what the event, which the view doesn't have yet, changes on the ring.
void EventRecorder::note_ring(const Event& event, WallTime wall, std::vector<Event>& events) {
    const std::string& name = event.member->name;
    const MemberInfo* const before = view_.find(name);
    const MemberInfo* const after = member_after(event);
    const RingChange change = ring_change(before, after);
    if (change == RingChange::None) {
        return;
    }
    // `memberctl why` reads who got a dead member's keys from the next ring event, so the churn
    // that has waited until now gets an event of its own.
    if (change == RingChange::Other && has_only_churn() && !is_ring_update_taken_) {
        renew_ring(wall, events);
    }
    ring_change_ = std::max(ring_change_, change);
    if (before != nullptr && before->is_on_ring()) {
        members_digest_.remove(digest_term(*before));
        changed_point_count_ += ring_vnode_count(before->weight_milli);
    }
    if (after != nullptr && after->is_on_ring()) {
        members_digest_.add(digest_term(*after));
        changed_point_count_ += ring_vnode_count(after->weight_milli);
        ring_removed_.erase(name);
        ring_put_.insert_or_assign(name, ring_member(*after));
    } else {
        ring_put_.erase(name);
        ring_removed_.insert(name);
    }
}

bool RingUpdate::only_evens_shares() const {
    return removed.empty() && std::ranges::all_of(put, [this](const RingMember& member) {
               const RingMember* const known = table_of(before).members.find(member.name);
               return known != nullptr && known->weight_milli > 0 && member.weight_milli > 0 &&
                      known->fair_weight() == member.fair_weight();
           });
}

void RingUpdate::compute() {
    after = before.change(put, removed);
    if (after.digest() == before.digest()) {
        return;
    }
    auto ranges = moved_ranges_up_to(before, after, kMovedRangesTotalMax);
    truncated = !ranges;
    moved = std::move(ranges).value_or(std::vector<MovedRange>());
}

std::size_t RingUpdate::point_count() const {
    std::size_t count = 0;
    for (const std::string& name : removed) {
        const RingMember* const member = table_of(before).members.find(name);
        count += member == nullptr ? 0 : ring_vnode_count(member->weight_milli);
    }
    for (const RingMember& member : put) {
        count += ring_vnode_count(member.weight_milli);
    }
    return count;
}

void EventRecorder::renew_ring(WallTime wall, std::vector<Event>& events) {
    if (std::optional<RingUpdate> update = take_ring_update()) {
        update->compute();
        finish_ring_update(*std::move(update), wall, events);
    }
}

std::optional<RingUpdate> EventRecorder::take_ring_update() {
    RingUpdate update;
    for (auto& [name, member] : ring_put_) {
        const RingMember* known = table_of(ring_).members.find(name);
        if (known == nullptr || *known != member) {
            update.put.push_back(std::move(member));
        }
    }
    std::ranges::copy_if(
        ring_removed_, std::back_inserter(update.removed),
        [&](const std::string& name) { return table_of(ring_).members.find(name) != nullptr; });
    ring_put_.clear();
    ring_removed_.clear();
    ring_change_ = RingChange::None;
    changed_point_count_ = 0;
    if (update.put.empty() && update.removed.empty()) {
        return std::nullopt;
    }
    update.before = ring_;
    is_ring_update_taken_ = true;
    return update;
}

void EventRecorder::finish_ring_update(RingUpdate update,
                                       WallTime wall,
                                       std::vector<Event>& events) {
    ring_ = update.after;
    is_ring_update_taken_ = false;
    if (ring_.digest() == update.before.digest()) {
        return;
    }
    const std::size_t total = update.moved.size();
    const std::size_t parts =
        std::max<std::size_t>(1, (total + kMovedRangesMax - 1) / kMovedRangesMax);
    for (std::size_t i = 0; i < parts; ++i) {
        Event event;
        event.type = EventType::Ring;
        event.ring_digest = hex16(ring_.digest());
        event.truncated = update.truncated;
        event.evens_shares = update.only_evens_shares() && total > 0;
        event.part = static_cast<std::uint32_t>(i + 1);
        event.parts = static_cast<std::uint32_t>(parts);
        const auto first = update.moved.begin() + static_cast<std::ptrdiff_t>(i * kMovedRangesMax);
        const auto last = update.moved.begin() +
                          static_cast<std::ptrdiff_t>(std::min(total, (i + 1) * kMovedRangesMax));
        event.moved.assign(std::make_move_iterator(first), std::make_move_iterator(last));
        announce(std::move(event), wall, events);
    }
}

void EventRecorder::announce(Event event, WallTime wall, std::vector<Event>& events) {
    if (event.member) {
        note_ring(event, wall, events);
    }
    event.seq = view_.seq() + 1;
    event.time = rfc3339(wall);
    view_.apply(event);
    events.push_back(std::move(event));
}

}  // namespace memberd
