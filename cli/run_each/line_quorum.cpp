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

    [[nodiscard]] std::size_t reached() const { return answering + suspected; }

    [[nodiscard]] std::size_t total() const { return reached() + silent.size(); }
};

Sharers count_sharers(const View& view, const std::string& service) {
    Sharers sharers;
    sharers.silent = view.silence().members_of(service);
    sharers.silent.erase(view.agent());
    const auto runs = [&service](const ServiceInstance& instance) {
        return instance.service == service && instance.state != ServiceState::Ended;
    };
    for (const auto& [name, member] : view.members()) {
        if (name != view.agent() && member.is_on_ring() &&
            std::ranges::any_of(member.services, runs)) {
            ++(member.state == MemberState::Alive ? sharers.answering : sharers.suspected);
            sharers.silent.erase(name);
        }
    }
    return sharers;
}

// A reason is cut after 160 bytes, so these leave room for a long name.
std::string minority_text(const Sharers& sharers) {
    return fmt::format(
        "its work items are stopped: it reaches {} of {} machines. If one is lost, run `memberctl "
        "forget {}`",
        sharers.reached(), sharers.total(), shell_word(*sharers.silent.begin()));
}

std::string silent_seed_text(const std::string& seed) {
    return fmt::format(
        "its work items wait: a seed is silent. If it is lost, run `memberctl forget {}`",
        shell_word(seed));
}

}  // namespace

void LineQuorum::update(Instant now, const View& view) {
    if (view.epoch() == 0) {
        return;
    }
    if (std::exchange(epoch_, view.epoch()) != view.epoch()) {
        found_at_ = now + LineOwner::kFinding;
    }
    const Sharers sharers = count_sharers(view, service_);
    const bool is_minority = 2 * sharers.reached() < sharers.total();
    const bool is_removed = view.problem().kind == ProblemKind::Removed;
    const bool seeks_cluster = view.silence().seeks_cluster && !view.silence().seeds.empty();
    stops_at_ = is_minority || is_removed
                    ? std::min(stops_at_, std::max(found_at_, now + kStopAfter))
                    : kNever;
    complains_at_ = seeks_cluster ? found_at_ : kNever;
    // A machine that is being cut off declares its peers dead one by one, and must not start the
    // items of the first while it only suspects the others.
    const bool must_wait = 2 * sharers.answering < sharers.total() || is_removed || seeks_cluster;
    starts_at_ = must_wait ? kNever : std::min(starts_at_, now + kStartAfter);
    obstacle_ = is_minority     ? minority_text(sharers)
                : is_removed    ? "its work items are stopped: the cluster has declared it dead"
                : seeks_cluster ? silent_seed_text(view.silence().seeds.front())
                                : "";
}

}  // namespace memberd::failover
