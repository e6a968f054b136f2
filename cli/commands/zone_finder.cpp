#include "cli/commands/zone_finder.hpp"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <limits>
#include <map>
#include <set>
#include <utility>

namespace memberd::ctl {
namespace {

constexpr std::size_t kPlacesMax = 12;
constexpr int kRoundsMax = 50;
// Differences below this are noise: agents share their processors with others.
constexpr double kNoiseMs = 0.3;
// Round trips that differ by at most this factor, and kSamePlaceMs, count as the same.
constexpr double kSameRatio = 1.25;
// A member is compared with at most this many of each group, so that the time stays linear.
constexpr std::size_t kComparedMax = 100;
// A member within this round trip of a landmark (a member that all others ping) shares its site.
constexpr double kSamePlaceMs = 0.5;
// A group of members counts as a site only if its mean silhouette score is at least this.
constexpr double kSilhouetteMin = 0.5;
// The least mean distance() assumed between members of one site; a smaller measured one is chance.
// A lone member has none to measure, and must be farther from the others to count as a site.
constexpr double kWidthMin = 0.35;
constexpr double kWidthOfOne = 0.7;

using Centres = std::vector<Position>;

// Ratios count, not differences: 0.2 and 1 ms are as different as 20 and 100 ms.
std::vector<Position> scaled(const std::vector<Position>& members) {
    std::vector<Position> result = members;
    for (Position& position : result) {
        for (double& ms : position) {
            ms = std::log(std::max(ms, kNoiseMs) + kNoiseMs);
        }
    }
    return result;
}

double distance(const Position& a, const Position& b) {
    double sum = 0.0;
    for (std::size_t i = 0; i < a.size(); ++i) {
        sum += (a[i] - b[i]) * (a[i] - b[i]);
    }
    return std::sqrt(sum);
}

std::size_t nearest_centre(const Centres& centres, const Position& position) {
    std::size_t best = 0;
    for (std::size_t i = 1; i < centres.size(); ++i) {
        best = distance(centres[i], position) < distance(centres[best], position) ? i : best;
    }
    return best;
}

// Picks the initial centres for k-means: each is the member farthest from the centres so far.
// Unlike a random choice, this always gives the same zones.
Centres first_centres(const std::vector<Position>& members, std::size_t count) {
    Centres centres{members.front()};
    while (centres.size() < count) {
        const auto far = [&centres](const Position& position) {
            return distance(centres[nearest_centre(centres, position)], position);
        };
        centres.push_back(*std::ranges::max_element(
            members, [&far](const Position& a, const Position& b) { return far(a) < far(b); }));
    }
    return centres;
}

// k-means (Lloyd 1982).
std::vector<std::size_t> grouped(const std::vector<Position>& members, std::size_t count) {
    Centres centres = first_centres(members, count);
    std::vector<std::size_t> groups(members.size(), count);
    for (int round = 0; round < kRoundsMax; ++round) {
        std::vector<std::size_t> next;
        Centres sums(count, Position(members.front().size(), 0.0));
        std::vector<double> sizes(count, 0.0);
        for (const Position& member : members) {
            const std::size_t group = nearest_centre(centres, member);
            next.push_back(group);
            sizes[group] += 1.0;
            for (std::size_t i = 0; i < member.size(); ++i) {
                sums[group][i] += member[i];
            }
        }
        if (next == groups) {
            break;
        }
        groups = std::move(next);
        for (std::size_t group = 0; group < count; ++group) {
            for (std::size_t i = 0; i < sums[group].size() && sizes[group] > 0; ++i) {
                centres[group][i] = sums[group][i] / sizes[group];
            }
        }
    }
    return groups;
}

// How much nearer a member is to its own group than to the next one: 1 if they are far apart, 0 if
// they touch (silhouette, Rousseeuw 1987).
double silhouette(const std::vector<Position>& members,
                  const std::vector<std::size_t>& groups,
                  const std::vector<std::size_t>& compared,
                  std::size_t member) {
    std::map<std::size_t, std::pair<double, double>> to_group;  // sum of distances, and count
    for (const std::size_t i : compared) {
        if (i != member) {
            auto& [total, count] = to_group[groups[i]];
            total += distance(members[i], members[member]);
            count += 1.0;
        }
    }
    double own = kWidthOfOne;
    double other = std::numeric_limits<double>::infinity();
    for (const auto& [group, total] : to_group) {
        const double mean = total.first / total.second;
        if (group == groups[member]) {
            own = std::max(mean, kWidthMin);
        } else {
            other = std::min(other, mean);
        }
    }
    return std::isinf(other) ? 0.0 : (other - own) / std::max(own, other);
}

// True if there are `count` groups with members, and each is clearly apart from all others.
bool are_apart(const std::vector<Position>& members,
               const std::vector<std::size_t>& groups,
               std::size_t count) {
    std::vector<std::size_t> sizes(count);
    std::vector<std::size_t> compared;
    for (std::size_t i = 0; i < members.size(); ++i) {
        if (++sizes[groups[i]] <= kComparedMax) {
            compared.push_back(i);
        }
    }
    std::map<std::size_t, std::pair<double, double>> sums;  // of silhouettes, and of members
    for (std::size_t i = 0; i < members.size(); ++i) {
        sums[groups[i]].first += silhouette(members, groups, compared, i);
        sums[groups[i]].second += 1.0;
    }
    return sums.size() == count && std::ranges::all_of(sums, [](const auto& group) {
               return group.second.first / group.second.second >= kSilhouetteMin;
           });
}

// True if two groups are really one site: most members of both are next to the same landmark (a
// member that all others ping). Only another landmark's late answers have split them.
bool share_a_landmark(const std::vector<Position>& members,
                      const std::vector<std::size_t>& groups) {
    for (std::size_t landmark = 0; landmark < members.front().size(); ++landmark) {
        std::map<std::size_t, int> votes;
        for (std::size_t i = 0; i < members.size(); ++i) {
            votes[groups[i]] += members[i][landmark] < kSamePlaceMs ? 1 : -1;
        }
        const auto is_there = [](const auto& group) { return group.second > 0; };
        if (std::ranges::count_if(votes, is_there) > 1) {
            return true;
        }
    }
    return false;
}

}  // namespace

std::size_t farthest_member(const std::vector<Position>& members) {
    const auto far = [](const Position& a, const Position& b) {
        return *std::ranges::min_element(a) < *std::ranges::min_element(b);
    };
    return static_cast<std::size_t>(std::ranges::max_element(members, far) - members.begin());
}

bool fits_zone(const Position& position,
               const std::string& zone,
               const std::vector<Position>& known,
               const std::vector<std::string>& known_zones) {
    const auto is_no_longer = [](double ms, double known_ms) {
        return ms <= kSameRatio * known_ms + kSamePlaceMs;
    };
    for (std::size_t i = 0; i < known.size(); ++i) {
        if (known_zones[i] == zone &&
            std::equal(position.begin(), position.end(), known[i].begin(), is_no_longer)) {
            return true;
        }
    }
    return false;
}

std::vector<std::size_t> find_places(const std::vector<Position>& members) {
    std::vector<std::size_t> best(members.size(), 0);
    if (members.empty()) {
        return best;
    }
    const std::vector<Position> positions = scaled(members);
    for (std::size_t count = 2; count <= std::min(kPlacesMax, members.size()); ++count) {
        if (auto groups = grouped(positions, count);
            are_apart(positions, groups, count) && !share_a_landmark(members, groups)) {
            best = std::move(groups);
        }
    }
    return best;
}

std::vector<std::string> name_places(const std::vector<std::size_t>& places,
                                     const std::vector<std::string>& zones) {
    std::size_t count = 0;
    std::map<std::pair<std::size_t, std::string>, std::int64_t> members;  // by place and zone
    std::set<std::string> taken(zones.begin(), zones.end());
    for (std::size_t i = 0; i < places.size(); ++i) {
        count = std::max(count, places[i] + 1);
        if (!zones[i].empty()) {
            ++members[{places[i], zones[i]}];
        }
    }
    std::vector<std::string> names(count);
    std::set<std::string> given;
    std::vector<std::pair<std::int64_t, std::pair<std::size_t, std::string>>> wishes;
    wishes.reserve(members.size());
    for (const auto& [wish, size] : members) {
        wishes.emplace_back(-size, wish);
    }
    std::ranges::sort(wishes);
    for (const auto& [size, wish] : wishes) {
        const auto& [place, zone] = wish;
        if (names[place].empty() && given.insert(zone).second) {
            names[place] = zone;
        }
    }
    std::size_t number = 0;
    for (std::string& name : names) {
        while (name.empty()) {
            const std::string next = "zone-" + std::to_string(++number);
            name = taken.insert(next).second ? next : "";
        }
    }
    return names;
}

}  // namespace memberd::ctl
