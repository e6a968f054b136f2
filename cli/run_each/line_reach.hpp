// Finds the machines of a service that this one can't connect to, while its agent is in doubt.
//
// A cut-off agent suspects only its own subjects. In a large cluster, it shows all other members as
// alive for a minute or more, while they already run this machine's work items. Its doubt alone is
// no proof, because an overloaded agent has that too. Never waits, and has no thread.
#pragma once

#include <algorithm>
#include <chrono>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "cli/run_each/line_quorum.hpp"
#include "detector/base/time.hpp"
#include "membership/client/subscription/agent_probe.hpp"
#include "membership/view.hpp"

namespace memberd::failover {

class LineReach {
  public:
    // Call this at least twice a second. True if unreached() has changed.
    bool work(Instant now, const View& view, const std::string& service);

    // The addresses of their agents. Empty while this machine's agent has no doubt.
    [[nodiscard]] const std::set<std::string>& unreached() const { return unreached_; }

  private:
    static constexpr Duration kProbeEvery = std::chrono::seconds(1);
    // Each takes a file descriptor. In a larger service, the machines take turns.
    static constexpr std::size_t kProbedMax = 128;

    void choose_addresses(const View& view, const std::string& service);

    std::optional<AgentProbe> probe_;
    Instant probe_at_;
    std::set<std::string> probed_;
    std::size_t turn_ = 0;
    std::set<std::string> unreached_;
};

inline bool LineReach::work(Instant now, const View& view, const std::string& service) {
    const ProblemKind problem = view.problem().kind;
    if (problem != ProblemKind::Doubt && problem != ProblemKind::Alone) {
        probe_.reset();
        return !std::exchange(unreached_, {}).empty();
    }
    const auto clock = std::chrono::steady_clock::now();
    if (!probe_ && now >= probe_at_) {
        probe_at_ = now + kProbeEvery;
        choose_addresses(view, service);
        probe_.emplace(clock, probed_);
    }
    if (!probe_ || !probe_->advance(clock)) {
        return false;
    }
    bool has_changed = false;
    for (const std::string& address : probed_) {
        has_changed |= probe_->accepting().contains(address) ? unreached_.erase(address) > 0
                                                             : unreached_.insert(address).second;
    }
    probe_.reset();
    return has_changed;
}

inline void LineReach::choose_addresses(const View& view, const std::string& service) {
    std::vector<std::string> all;
    for (const auto& [name, member] : view.members()) {
        if (name != view.agent() && is_sharer(member, service)) {
            all.push_back(member.address);
        }
    }
    probed_.clear();
    for (std::size_t i = 0; i < std::min(all.size(), kProbedMax); ++i) {
        probed_.insert(all[turn_++ % all.size()]);
    }
}

}  // namespace memberd::failover
