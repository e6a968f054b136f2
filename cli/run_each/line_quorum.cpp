#include "cli/run_each/line_quorum.hpp"

#include <set>
#include <vector>

#include <fmt/format.h>

#include "cli/run_each/line_owner.hpp"
#include "membership/config/words.hpp"

namespace memberd::failover {
namespace {

// The machines that have an instance of the service. This machine is always among them.
struct Sharers {
    std::size_t answering = 1;
    std::size_t suspected = 0;
    std::set<std::string> silent;

    [[nodiscard]] std::size_t total() const { return answering + suspected + silent.size(); }
};

Sharers count_sharers(const View& view,
                      const std::string& service,
                      const std::set<std::string>& unreached) {
    Sharers sharers;
    sharers.silent = view.silence().members_of(service);
    sharers.silent.erase(view.agent());
    for (const auto& [name, member] : view.members()) {
        if (name != view.agent() && is_sharer(member, service)) {
            const bool answers =
                member.state == MemberState::Alive && !unreached.contains(member.address);
            ++(answers ? sharers.answering : sharers.suspected);
            sharers.silent.erase(name);
        }
    }
    return sharers;
}

// A reason is cut after 160 bytes, so the texts leave room for a long name.
std::string remedy_for(const std::string& silent) {
    return fmt::format(". If one is lost, run `memberctl forget {}`", shell_word(silent));
}

std::string minority_text(const Sharers& sharers) {
    return fmt::format("its work items are stopped: it reaches {} of {} machines{}",
                       sharers.answering, sharers.total(),
                       sharers.silent.empty() ? "" : remedy_for(*sharers.silent.begin()));
}

}  // namespace

bool is_sharer(const MemberInfo& member, const std::string& service) {
    const auto runs = [&service](const ServiceInstance& instance) {
        return instance.service == service && instance.state != ServiceState::Ended;
    };
    return member.is_on_ring() && std::ranges::any_of(member.services, runs);
}

void LineQuorum::update(Instant now,
                        const View& view,
                        Duration takeover_time,
                        const std::set<std::string>& unreached) {
    if (view.epoch() == 0) {
        return;
    }
    if (std::exchange(epoch_, view.epoch()) != view.epoch()) {
        found_at_ = now + LineOwner::kFinding;
    }
    const Sharers sharers = count_sharers(view, service_, unreached);
    const bool is_removed = view.problem().kind == ProblemKind::Removed;
    const bool seeks_cluster = view.silence().seeks_cluster && !view.silence().seeds.empty();
    const bool is_minority = 2 * sharers.answering < sharers.total();
    const bool is_certain = 2 * (sharers.answering + sharers.suspected) < sharers.total();
    // An agent that is cut off only suspects its peers for 20 s or more, while they declare it dead
    // within seconds. So a suspicion counts too, once the peers must have taken over.
    const auto deadline = [&](bool applies, Instant earlier, Duration wait) {
        return applies ? std::min(earlier, std::max(found_at_, now + wait)) : kNever;
    };
    deaths_count_at_ = deadline(is_certain || is_removed, deaths_count_at_, kStopAfter);
    suspicions_count_at_ = deadline(is_minority, suspicions_count_at_, takeover_time);
    complains_at_ = seeks_cluster ? found_at_ : kNever;
    const bool must_wait = is_minority || is_removed || seeks_cluster;
    starts_at_ = must_wait ? kNever : std::min(starts_at_, now + kStartAfter);
    obstacle_ = is_minority     ? minority_text(sharers)
                : is_removed    ? "its work items are stopped: the cluster has declared it dead"
                : seeks_cluster ? "its work items wait: a seed is silent" +
                                      remedy_for(view.silence().seeds.front())
                                : "";
}

}  // namespace memberd::failover
