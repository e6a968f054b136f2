#include "membership/member/core/shared_view.hpp"

#include <algorithm>
#include <vector>

#include "membership/ring/change.hpp"
#include "membership/service_ring.hpp"
#include "membership/view/member_lookup.hpp"

namespace memberd {

SharedMembers::SharedMembers(const Members& members) {
    for (const auto& [name, member] : members) {
        set(name, member);
    }
}

// Keeps the counts and not_alive() true across a change of this member's record.
template <typename Edit>
void SharedMembers::edit(const std::string& name, const Edit& change) {
    if (const MemberInfo* const before = get(name)) {
        --counts_.at(static_cast<std::size_t>(before->state));
    }
    change();
    const MemberInfo* const after = get(name);
    if (after != nullptr) {
        ++counts_.at(static_cast<std::size_t>(after->state));
    }
    not_alive_.share(*this, name, after != nullptr && after->state != MemberState::Alive);
}

void SharedMembers::set(std::string name, MemberInfo member) {
    edit(name, [&] { SharedMap::set(name, std::move(member)); });
}

void SharedMembers::erase(std::string_view name) {
    edit(std::string(name), [&] { SharedMap::erase(name); });
}

void SharedMembers::share(const SharedMembers& whole, std::string_view name, bool is_wanted) {
    edit(std::string(name), [&] { SharedMap::share(whole, name, is_wanted); });
}

SharedView::SharedView(const View& view) : rest_(view), members_(view.members()) {
    rest_.mutable_members().clear();
}

// View::apply() has the rules. It gets the one member that the event may change.
void SharedView::apply(const Event& event) {
    const MemberInfo* const keeper =
        event.type == EventType::Keys ? find_instance(event.keeper).member : nullptr;
    if (keeper != nullptr) {
        rest_.mutable_members().emplace(keeper->name, *keeper);
    }
    rest_.apply(event);
    if (event.type == EventType::Forgotten) {
        members_.erase(event.member->name);
        joined_at_.erase(event.member->name);
    }
    for (auto& [name, member] : rest_.mutable_members()) {
        if (member.state == MemberState::Left) {
            joined_at_.erase(name);
        } else if (member.is_on_ring() && !joined_at_.contains(name)) {
            joined_at_.set(name, wall_time_in(member.since));
        }
        members_.set(name, std::move(member));
    }
    rest_.mutable_members().clear();
}

void SharedView::shift_times(Duration change) {
    const SharedView before = *this;
    for (const auto& [name, known] : before.members_) {
        MemberInfo member = known;
        member.since = rfc3339(time_after(wall_time_in(member.since), change));
        members_.set(name, std::move(member));
    }
    for (const auto& [name, time] : before.joined_at_) {
        joined_at_.set(name, time_after(time, change));
    }
}

FoundInstance SharedView::find_instance(std::string_view name) const {
    return instance_named(name, find(member_in_instance_name(name)));
}

View SharedView::copy() const {
    View view = rest_;
    view.mutable_members().insert(members_.begin(), members_.end());
    return view;
}

View SharedView::copy_of_service(std::string_view service) const {
    const auto is_its = [service](const ServiceInstance& each) { return each.service == service; };
    View view = rest_;
    for (const auto& [name, member] : members_) {
        if (std::ranges::any_of(member.services, is_its)) {
            MemberInfo& copy = view.mutable_members()[name] = member;
            std::erase_if(copy.services, [&is_its](const auto& each) { return !is_its(each); });
        }
    }
    return view;
}

Ring service_ring(const SharedView& view, std::string_view service, const Ring& before) {
    std::vector<RingMember> places;
    for (const auto& [name, member] : view.members()) {
        for (const ServiceInstance& instance : member.services) {
            if (instance.service == service) {
                places.push_back(ring_member(member, instance));
            }
        }
    }
    std::ranges::sort(places,
                      [](const RingMember& a, const RingMember& b) { return a.name < b.name; });
    return with_members(before, places);
}

Ring members_ring(const SharedView& view, const Ring& before) {
    std::vector<RingMember> places;
    for (const auto& [name, member] : view.members()) {
        if (member.is_on_ring()) {
            places.push_back(ring_member(member));
        }
    }
    return with_members(before, places);
}

}  // namespace memberd
