#include "chaos/sim/program_views.hpp"

#include <algorithm>
#include <vector>

#include <fmt/format.h>

#include "membership/member_info.hpp"
#include "membership/service_ring.hpp"

namespace memberd::sim {
namespace {

std::string text_of_instances(const std::vector<ServiceInstance>& instances) {
    std::string text;
    for (const ServiceInstance& one : instances) {
        text += fmt::format("{}{}/{} {} weight {} step {}", text.empty() ? "" : ", ", one.service,
                            one.number, to_string(one.state), one.weight_milli, one.keys.step);
    }
    return text;
}

std::string find_wrong_member(const Cluster& cluster, const SharedView& view, Member member) {
    const MemberInfo* shown = view.find(cluster.name(member));
    const Engine& engine = cluster.engine(member);
    if (shown == nullptr || shown->state != MemberState::Alive) {
        return shown == nullptr ? "nothing" : std::string(to_string(shown->state));
    }
    if (shown->id != hex16(engine.self().claim.instance)) {
        return "an earlier run";
    }
    const std::vector<ServiceInstance> offered = engine.services(cluster.name(member));
    return shown->services == offered
               ? ""
               : fmt::format("the instances [{}] instead of [{}]",
                             text_of_instances(shown->services), text_of_instances(offered));
}

}  // namespace

std::string find_wrong_view(const Cluster& cluster, std::span<const Member> members) {
    const EventRecorder& first = cluster.seen_by_programs(members.front());
    const std::uint64_t ring = first.ring().digest();
    const std::uint64_t services = service_ring(first.view(), kSimulatedService).digest();
    for (const Member observer : members) {
        const EventRecorder& seen = cluster.seen_by_programs(observer);
        const SharedView& view = seen.view();
        for (const Member member : members) {
            if (const std::string shown = find_wrong_member(cluster, view, member);
                !shown.empty()) {
                return fmt::format("programs at {} see {} of {}", name_of(observer), shown,
                                   name_of(member));
            }
        }
        const auto live = std::ranges::count_if(
            view.members(), [](const auto& entry) { return entry.second.is_on_ring(); });
        if (static_cast<std::size_t>(live) != members.size()) {
            return fmt::format("programs at {} see {} live members", name_of(observer), live);
        }
        if (seen.ring().digest() != ring || view.build_ring().digest() != ring) {
            return fmt::format("programs at {} see other owners", name_of(observer));
        }
        if (service_ring(view, kSimulatedService).digest() != services) {
            return fmt::format("programs at {} see other owners among the services",
                               name_of(observer));
        }
        // A split may still be announced: whoever lost many members at once can't know more.
        const ProblemKind problem = view.problem().kind;
        if (problem != ProblemKind::None && problem != ProblemKind::Minority &&
            members.size() > 1) {
            return fmt::format("programs at {} are told: {}", name_of(observer),
                               view.problem().text);
        }
    }
    return "";
}

}  // namespace memberd::sim
