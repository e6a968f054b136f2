#include "membership/agent/events/churn_filter.hpp"

#include <algorithm>
#include <string_view>

#include "membership/addons/status/status_tags.hpp"
#include "membership/member/diagnosis/ephemeral.hpp"

namespace memberd {
namespace {

// A forgotten member stays notable, since it may return. Beyond this many, the filter begins anew:
// their events have pushed all older ones out of the history by then.
constexpr std::size_t kNotableMax = 10'000;

// True if the two events are about instances of one member that have changed at once.
bool is_same_change(const Event& event, const Event& next) {
    return event.type == EventType::Service && next.type == EventType::Service &&
           next.member->name == event.member->name &&
           !next.instance->is_same_place(*event.instance);
}

void add_ready(const MemberInfo* member, int step, std::map<std::string_view, int>& steps) {
    if (member == nullptr || !member->is_on_ring()) {
        return;
    }
    for (const ServiceInstance& instance : member->services) {
        if (instance.state == ServiceState::Ready) {
            steps[instance.service] += step;
        }
    }
}

}  // namespace

std::set<std::uint64_t> ChurnFilter::select(const SharedMembers& before,
                                            const std::vector<Event>& events) {
    std::set<std::uint64_t> churn;
    std::map<std::string_view, const MemberInfo*> latest;  // after the events so far
    // The first event of a change already has all of it in its `member`, so the further ones seem
    // to change nothing. They last if it does.
    bool is_in_lasting_change = false;
    for (std::size_t i = 0; i < events.size(); ++i) {
        const Event& event = events[i];
        bool is_routine = false;
        if (event.type == EventType::Ring) {
            is_routine = ring_change_ == RingChange::Churn;
            ring_change_ = event.part < event.parts ? ring_change_ : RingChange::None;
        } else if (event.member) {
            const std::string& name = event.member->name;
            const MemberInfo*& known = latest.try_emplace(name, before.get(name)).first->second;
            const bool lasts = !detect_churn(known, event) || is_in_lasting_change;
            const bool goes_on = i + 1 < events.size() && is_same_change(event, events[i + 1]);
            is_in_lasting_change = lasts && goes_on;
            // The next event repeats this one, except for the reason of an end.
            is_routine = !lasts || (goes_on && event.service_change != ServiceChange::Ended);
            if (lasts || event.type == EventType::Forgotten) {
                deploys_.reset(name);
            }
            known = member_after(event);
        }
        if (is_routine) {
            churn.insert(churn.end(), event.seq);
        }
    }
    return churn;
}

bool ChurnFilter::is_routine(const MemberInfo& member) const {
    return ephemeral_time(member) && member.name != self_ && !notable_.contains(member.name);
}

bool ChurnFilter::detect_churn(const MemberInfo* before, const Event& event) {
    const MemberInfo& member = *event.member;
    const MemberInfo* const after = member_after(event);
    const std::vector<std::string> turned = count_ready(before, after);
    const bool is_part_of_outage = !turned.empty();
    if (is_routine(member) &&
        (is_part_of_outage || !status_tags_in(member.tags).held_leases.empty())) {
        if (notable_.size() >= kNotableMax) {
            notable_.clear();
        }
        notable_.insert(member.name);
    }
    const bool is_deploy = !is_routine(member) && deploys_.detect_deploy(before, event);
    if (event.instance) {
        gaps_.on_instance_event(event);
    }
    for (const std::string& service : turned) {
        // Only a drain begins a deploy's gap, and no drain ends one. The state alone doesn't tell:
        // the end of a draining instance may arrive together with its ready successor.
        if (is_deploy && turned.size() == 1 && event.instance &&
            event.instance->service == service &&
            ready_.contains(service) != (event.instance->state == ServiceState::Draining)) {
            gaps_.on_deploy_turn(event);
        } else {
            gaps_.on_other_turn(service);
        }
    }
    const bool is_churn = is_routine(member) || (is_deploy && !is_part_of_outage);
    if (ring_change(before, after) != RingChange::None) {
        ring_change_ = std::max(ring_change_, is_churn ? RingChange::Churn : RingChange::Other);
    }
    return is_churn;
}

// Returns the services that have lost their last ready instance, or have got their first.
std::vector<std::string> ChurnFilter::count_ready(const MemberInfo* before,
                                                  const MemberInfo* after) {
    std::map<std::string_view, int> steps;
    add_ready(before, -1, steps);
    add_ready(after, 1, steps);
    std::vector<std::string> turned;
    for (const auto& [service, step] : steps) {
        if (step == 0) {
            continue;
        }
        const auto [entry, is_first] = ready_.try_emplace(std::string(service), 0);
        entry->second += step;
        if (is_first || entry->second == 0) {
            turned.emplace_back(service);
        }
        if (entry->second == 0) {
            ready_.erase(entry);
        }
    }
    return turned;
}

}  // namespace memberd
