#include "membership/agent/events/deploy_filter.hpp"

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "membership/addons/status/status_tags.hpp"

namespace memberd {
namespace {

// Beyond this many names, the filter learns the leases anew from the next events.
constexpr std::size_t kLeasedMax = 10'000;

std::set<std::string_view> services_listed_by(const MemberInfo& member) {
    std::set<std::string_view> names;
    for (const ServiceInstance& instance : member.services) {
        names.insert(instance.service);
    }
    return names;
}

// These tags come and go when a standby's supervisor restarts, and when a program ends without
// stopping its instance, as one does that has no handler for SIGTERM.
bool is_tag_of_deploy(const std::pair<const std::string, std::string>& tag) {
    const StatusTags facts = status_tags_in({tag});
    return !facts.waits.empty() || facts.renews_in_store ||
           (!facts.failures.empty() && facts.failures.front().kind == FailedProgram::Kind::Gone);
}

// A deploy causes `updated` when a hold time ends, or one of those tags changes.
bool is_update_of_deploy(MemberInfo before, MemberInfo after) {
    if (before.services == after.services && before.tags == after.tags) {
        return false;  // A refutation raises only the incarnation.
    }
    for (MemberInfo* const member : {&before, &after}) {
        member->services.clear();
        std::erase_if(member->tags, is_tag_of_deploy);
        member->incarnation = 0;
        member->phi = member->rtt_ms = 0.0;
    }
    return before == after;
}

}  // namespace

bool DeployFilter::detect_deploy(const MemberInfo* before, const Event& event) {
    const MemberInfo& member = *event.member;
    note_leases(member);
    if (before == nullptr || !member.is_on_ring() || note_services(*before, member)) {
        return false;
    }
    return event.type == EventType::Service
               ? !leased_.contains(event.instance->service)
               : event.type == EventType::Updated && is_update_of_deploy(*before, member);
}

void DeployFilter::note_leases(const MemberInfo& member) {
    if (leased_.size() >= kLeasedMax) {
        leased_.clear();
    }
    const StatusTags tags = status_tags_in(member.tags);
    leased_.insert_range(tags.held_leases);
    leased_.insert_range(tags.waits);
}

// Returns true if a service has started that the member's latest lasting event doesn't list.
bool DeployFilter::note_services(const MemberInfo& before, const MemberInfo& after) {
    std::set<std::string>& ended = ended_[after.name];
    std::set<std::string_view> missing = services_listed_by(before);
    bool has_new = false;
    for (const std::string_view service : services_listed_by(after)) {
        const bool is_known = missing.erase(service) > 0 || ended.erase(std::string(service)) > 0;
        has_new = has_new || !is_known;
    }
    for (const std::string_view service : missing) {
        ended.emplace(service);
    }
    if (ended.empty()) {
        reset(after.name);
    }
    return has_new;
}

}  // namespace memberd
