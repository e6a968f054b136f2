#include "gossip/detection/recipients.hpp"

#include <algorithm>
#include <utility>

#include "gossip/core/observers.hpp"

namespace memberd {
namespace {

// For each round of indirect probes, an observer sends ping-reqs to this many other observers of
// the suspect, and to this many further members.
constexpr std::size_t kHelpersOfEachKind = 2;
// An observer with this many suspects may be in a partial partition.
constexpr std::size_t kPartitionSuspects = 3;

}  // namespace

std::vector<Row> Recipients::of_ping_req(const detector::Action& action) {
    std::vector<Row> excluded = detector_.peers().unfit_helpers(core_.now, action.subject);
    std::vector<Row> helpers;
    const auto fill_up = [&](std::size_t count, const std::vector<Row>& members) {
        for (const Row member : members) {
            if (helpers.size() < count && core_.table.is_live(member) &&
                !is_among(excluded, member)) {
                helpers.push_back(member);
                excluded.push_back(member);
            }
        }
    };
    const auto given = in_mass_failure(action.subject);
    if (given || action.peer != kNoMember) {
        const std::vector<Row> members = given.value_or(std::vector<Row>{action.peer});
        fill_up(members.size(), members);
        return helpers;
    }
    // Under congestion, an observer asks half as many helpers, and prefers its own subjects, which
    // need no handshake. But only many random helpers find the few members that bridge a partial
    // partition. So it turns to those after a longer silence, unless it is overloaded itself.
    const ProbedPeers& peers = detector_.peers();
    const bool asks_only_neighbours =
        core_.lacks_cpu && peers.is_congested() && peers.suspect_count() < kPartitionSuspects;
    const bool is_frugal = asks_only_neighbours || peers.is_overloaded() ||
                           (peers.is_congested() && action.age < peers.ack_limit() * 3 / 2);
    const std::size_t of_each_kind = is_frugal ? kHelpersOfEachKind / 2 : kHelpersOfEachKind;
    std::vector<Row> others = other_observers_of(action.subject);
    for (std::size_t i = others.size(); i > 1; --i) {
        std::swap(others[i - 1], others[core_.random.below(i)]);
    }
    fill_up(of_each_kind, others);
    // If a suspect refuses connections, only its other observers are asked for indirect probes.
    // Further helpers would be refused too, and each would have to open a connection to learn that.
    const std::size_t count =
        detector_.is_refusing(core_.now, action.subject) ? of_each_kind : 2 * of_each_kind;
    fill_up(count, detector_.recent_helpers());
    if (is_frugal) {
        fill_up(count, core_.neighbours.subjects());
    }
    if (!asks_only_neighbours) {
        core_.pick_live(count - helpers.size(), excluded, others);
        fill_up(count, others);
    }
    return helpers;
}

std::vector<Row> Recipients::of_accusation(const detector::Action& action) const {
    if (auto given = in_mass_failure(action.subject)) {
        return *std::move(given);
    }
    if (core_.lacks_cpu && !subjects_.is_observed(action.subject)) {
        return {};  // This member only answers the accusers, on their connections.
    }
    std::vector<Row> members = other_observers_of(action.subject);
    members.insert(members.end(), action.members.begin(), action.members.end());
    std::sort(members.begin(), members.end());
    members.erase(std::unique(members.begin(), members.end()), members.end());
    std::erase_if(members, [this](Row member) {
        return !core_.table.is_live(member) || detector_.is_refusing(core_.now, member);
    });
    return members;
}

// If several peers refuse connections, only a suspect's observer on the first ring sends ping-reqs
// and accusations, and only to its own subjects. That observer may fail, so the usual rule applies
// again once the death is overdue. Returns nothing where the usual rule applies.
std::optional<std::vector<Row>> Recipients::in_mass_failure(Row suspect) const {
    const Timing& timing = core_.timing;
    const ProbedPeers& peers = detector_.peers();
    const Duration silence = detector_.silence(core_.now, suspect);
    const Duration overdue = timing.refused_for * (peers.is_congested() || core_.lacks_cpu ? 5 : 2);
    const auto is_refusing = [this](const ProbedPeer& peer) { return peer.is_refusing(core_.now); };
    // The last suspect of a mass failure refuses alone, but other deaths keep arriving.
    const bool is_among_many = core_.lacks_cpu && core_.view_changed_at > core_.now - silence;
    // In a small cluster, most observers of a suspect are connected to each other anyway.
    if (core_.table.live() <= 4 * timing.ring_count || silence < timing.probe_timeout_min ||
        silence >= overdue || !detector_.is_refusing(core_.now, suspect) ||
        std::count_if(peers.begin(), peers.end(), is_refusing) < (is_among_many ? 1 : 2)) {
        return std::nullopt;
    }
    std::vector<Row> members;
    if (subjects_.is_on_first_ring(suspect)) {
        members = subjects_.observed();
        std::erase_if(members, [this](Row row) {
            return !core_.table.is_live(row) || detector_.is_refusing(core_.now, row);
        });
    }
    return members;
}

std::vector<Row> Recipients::other_observers_of(Row suspect) const {
    std::vector<Row> members;
    find_observers(core_.table, suspect, static_cast<int>(core_.timing.ring_count), members);
    std::erase(members, core_.self);
    return members;
}

}  // namespace memberd
