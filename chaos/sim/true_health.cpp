#include "chaos/sim/true_health.hpp"

#include <algorithm>
#include <cstddef>
#include <map>
#include <numeric>
#include <utility>

#include "detector/base/random.hpp"

namespace memberd::sim {
namespace {

using Processes = std::vector<ProcessId>;

// Finds the members of all groups of a given size in which every pair has a good link: cliques.
class GroupSearch {
  public:
    // Members with good links to the same members are in the same groups, so the search treats them
    // as one. A partition then has as many candidates as sides.
    GroupSearch(const Processes& members, const Links& links) {
        std::map<std::vector<bool>, std::size_t> known;
        for (std::size_t position = 0; position < members.size(); ++position) {
            const ProcessId member = members[position];
            std::vector<bool> good;
            for (const ProcessId other : members) {
                good.push_back(other == member || links(member, other) == LinkQuality::Good);
            }
            const auto [found, is_new] = known.try_emplace(good, twins_.size());
            if (is_new) {
                twins_.push_back({{}, std::move(good), position});
            }
            twins_[found->second].members.push_back(member);
        }
    }

    [[nodiscard]] Processes members_of_groups(std::size_t size) const {
        Candidates all(twins_.size());
        std::ranges::iota(all, 0);
        Processes found;
        for (const std::size_t each : all) {
            if (can_grow(twins_[each].members.size(), peers_among(each, all), size)) {
                found.append_range(twins_[each].members);
            }
        }
        return found;
    }

  private:
    struct Twins {
        Processes members;
        std::vector<bool> good;  // by position among all members
        std::size_t position = 0;
    };

    using Candidates = std::vector<std::size_t>;  // into twins_

    [[nodiscard]] bool are_linked(std::size_t a, std::size_t b) const {
        return a != b && twins_[a].good[twins_[b].position];
    }

    [[nodiscard]] Candidates peers_among(std::size_t one, Candidates candidates) const {
        std::erase_if(candidates, [&](std::size_t other) { return !are_linked(one, other); });
        return candidates;
    }

    // An upper bound on a group among the candidates: it has at most one of a set without links.
    [[nodiscard]] std::size_t size_bound(Candidates rest) const {
        std::size_t bound = 0;
        while (!rest.empty()) {
            Candidates unlinked;
            Candidates later;
            std::size_t largest = 0;
            for (const std::size_t each : rest) {
                const auto is_linked = [&](std::size_t other) { return are_linked(each, other); };
                if (std::ranges::any_of(unlinked, is_linked)) {
                    later.push_back(each);
                } else {
                    unlinked.push_back(each);
                    largest = std::max(largest, twins_[each].members.size());
                }
            }
            bound += largest;
            rest = std::move(later);
        }
        return bound;
    }

    // Whether a group of `size` members reaches `wanted` with candidates, which are linked to all
    // of its members.
    [[nodiscard]] bool can_grow(std::size_t size, Candidates candidates, std::size_t wanted) const {
        while (size < wanted && size + size_bound(candidates) >= wanted) {
            const std::size_t next = candidates.back();
            if (can_grow(size + twins_[next].members.size(), peers_among(next, candidates),
                         wanted)) {
                return true;
            }
            candidates.pop_back();
        }
        return size >= wanted;
    }

    std::vector<Twins> twins_;
};

}  // namespace

std::vector<TrueHealth> true_health_of(const std::vector<Speed>& speeds, const Links& links) {
    std::vector<TrueHealth> health_of_all(speeds.size(), TrueHealth::Stopped);
    Processes fast;
    std::size_t running = 0;
    for (ProcessId id = 0; id < speeds.size(); ++id) {
        if (speeds[id] != Speed::Stopped) {
            health_of_all[id] = TrueHealth::CutOff;
            ++running;
        }
        if (speeds[id] == Speed::Full) {
            fast.push_back(id);
        }
    }
    Processes reached =
        GroupSearch(fast, links).members_of_groups(std::max<std::size_t>(2, running / 2 + 1));
    for (const ProcessId id : reached) {
        health_of_all[id] = TrueHealth::Well;
    }
    for (int hop = 0; hop < 2; ++hop) {
        Processes next;
        for (ProcessId id = 0; id < speeds.size(); ++id) {
            const auto has_link = [&](ProcessId to) { return links(id, to) != LinkQuality::None; };
            if (health_of_all[id] == TrueHealth::CutOff && speeds[id] != Speed::Blocked &&
                std::ranges::any_of(reached, has_link)) {
                health_of_all[id] = TrueHealth::Impaired;
                next.push_back(id);
            }
        }
        reached = std::move(next);
    }
    return health_of_all;
}

std::vector<std::uint64_t> sides_of(const std::vector<Speed>& speeds,
                                    const Links& links,
                                    const Contacts& contacts) {
    std::vector<std::uint64_t> sides(speeds.size(), 0);
    Processes rest;
    for (ProcessId id = 0; id < speeds.size(); ++id) {
        if (speeds[id] != Speed::Stopped) {
            rest.push_back(id);
        }
    }
    while (!rest.empty()) {
        Processes connected{rest.back()};
        rest.pop_back();
        for (std::size_t i = 0; i < connected.size(); ++i) {
            const auto joined = std::stable_partition(rest.begin(), rest.end(), [&](ProcessId id) {
                return !contacts(connected[i], id);
            });
            connected.insert(connected.end(), joined, rest.end());
            rest.erase(joined, rest.end());
        }
        const auto is_sound = [&](ProcessId a) {
            return speeds[a] == Speed::Full && std::ranges::all_of(connected, [&](ProcessId b) {
                       return b <= a || links(a, b) == LinkQuality::Good;
                   });
        };
        if (std::ranges::all_of(connected, is_sound)) {
            std::uint64_t side = 0;
            for (const ProcessId id : connected) {
                side += mix64(id);
            }
            for (const ProcessId id : connected) {
                sides[id] = side;
            }
        }
    }
    return sides;
}

}  // namespace memberd::sim
