#include "cli/run_each/line_quorum.hpp"

#include <utility>

#include "cli/run_each/line_owner.hpp"
#include "membership/client/sharding/handoff_view.hpp"
#include "membership/config/words.hpp"

namespace memberd::failover {
namespace {

constexpr std::size_t kDoubtedNamed = 3;

}  // namespace

bool is_sharer(const MemberInfo& member, const std::string& service) {
    const auto runs = [&service](const ServiceInstance& instance) {
        return instance.service == service && instance.state != ServiceState::Ended;
    };
    return member.is_on_ring() && std::ranges::any_of(member.services, runs);
}

handoff::Names find_doubted(const View& view,
                            const std::string& service,
                            const std::set<std::string>& unreached) {
    handoff::Names doubted;
    for (const auto& [name, member] : view.members()) {
        if (name != view.agent() && is_sharer(member, service) &&
            (member.state != MemberState::Alive || unreached.contains(member.address))) {
            doubted.insert(name);
        }
    }
    return doubted;
}

void LineQuorum::update(Instant now,
                        const View& view,
                        Duration takeover_time,
                        const LineVote& vote) {
    if (view.epoch() == 0) {
        return;
    }
    if (std::exchange(epoch_, view.epoch()) != view.epoch()) {
        found_at_ = now + LineOwner::kFinding;
    }
    vote_ = vote;
    is_removed_ = view.problem().kind == ProblemKind::Removed;
    // An agent that is cut off only suspects its peers for 20 s or more, while they declare it dead
    // within seconds. So a suspicion counts too, once the peers must have taken the vote.
    const auto deadline = [&](bool applies, Instant earlier, Duration wait) {
        return applies ? std::min(earlier, std::max(found_at_, now + wait)) : kNever;
    };
    deaths_count_at_ = deadline(!vote.silent.empty() || is_removed_, deaths_count_at_, kStopAfter);
    suspicions_count_at_ =
        deadline(!vote.silent_or_doubted.empty(), suspicions_count_at_, takeover_time);
}

std::string LineQuorum::obstacle(Instant now, std::size_t cause_bytes_max) const {
    if (!must_stop(now)) {
        return "";
    }
    const std::string start = "its work items are stopped: ";
    if (const handoff::Names& names = vote_.silent; !names.empty()) {
        return start + cause_of({handoff::Wait::Kind::SilentMember, {names.begin(), names.end()}},
                                Remedy::Memberctl, cause_bytes_max);
    }
    if (const handoff::Names& names = vote_.silent_or_doubted; !names.empty()) {
        return start + "it doesn't reach " + few_of({names.begin(), names.end()}, kDoubtedNamed);
    }
    return start + "the cluster has declared it dead";
}

}  // namespace memberd::failover
