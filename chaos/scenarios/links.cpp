// Scenarios with partial partitions in which some members are hard to reach: who gives up its keys,
// and how much do the members have to say about it?
#include <algorithm>
#include <array>
#include <set>
#include <string_view>
#include <vector>

#include "chaos/scenarios/scenario.hpp"
#include "detector/base/random.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

// Those that announce the weight 0 because most members can't reach them.
std::set<Member> keyless_members(const Cluster& cluster) {
    std::set<Member> members;
    for (const Member member : cluster.up()) {
        const auto& metadata =
            cluster.engine(member).metadata_pool()[cluster.engine(member).self().metadata];
        if (metadata.is_poorly_reached && !metadata.has_weight) {
            members.insert(member);
        }
    }
    return members;
}

bool has_link_reports(const Cluster& cluster) {
    const std::vector<Member> members = cluster.up();
    return std::ranges::any_of(members, [&](Member member) {
        const auto& metadata =
            cluster.engine(member).metadata_pool()[cluster.engine(member).self().metadata];
        return metadata.is_poorly_reached || metadata.reports_broken_links;
    });
}

// After the network has healed, all members own keys again and report no broken link.
void expect_recovery(Trial& trial) {
    trial.expect_whole("whole_again_s", 30s);
    const Instant healed = trial->now();
    trial.expect(trial->run_until([&] { return !has_link_reports(*trial); }, 60s, 1s),
                 "a member still reports a bad link");
    trial.add("reports_ended_s", seconds(trial->now() - healed));
}

enum class LinkFault : std::uint8_t {
    BothWays,
    PacketsOneWay,
    ConnectionsOneWay,
};

// Each link fails with the chance of its worse end. A random part of the members has a high chance.
void break_random_links(Cluster& cluster, LinkFault fault) {
    Random random(cluster.options().seed);
    const auto draw = [&random](double most) {
        return most * static_cast<double>(random.below(1000)) / 1000;
    };
    const double bad_share = draw(0.7);
    std::vector<double> chances;
    for (Member member = 0; member < cluster.size(); ++member) {
        chances.push_back(member == 0 || random.chance(bad_share) ? 0.5 + draw(0.3) : draw(0.15));
    }
    for (Member from = 0; from < cluster.size(); ++from) {
        for (Member to = 0; to < cluster.size(); ++to) {
            const bool is_forced = from == 1 && to == 0;  // Each run has a fault.
            if (fault == LinkFault::BothWays) {
                if (from > to &&
                    (random.chance(std::max(chances[from], chances[to])) || is_forced)) {
                    cluster.cut(from, to);
                }
            } else if (from != to && (random.chance(chances[to]) || is_forced)) {
                fault == LinkFault::PacketsOneWay ? cluster.cut_one_way(from, to)
                                                  : cluster.filter(from, to);
            }
        }
    }
}

// `or_unasked` also counts a peer that the member can't ask for a ping.
bool is_cut_off(const Cluster& cluster, Member member, Member peer, bool or_unasked) {
    const Topology& topology = cluster.world().network().topology();
    const Conditions in = topology.resolve(peer, member);
    const Conditions out = topology.resolve(member, peer);
    return peer != member && (in.cut || out.cut || in.filters || (or_unasked && out.filters));
}

// Whether gossip can reach all members. Two members exchange it if either can connect to the other.
bool is_connected(const Cluster& cluster) {
    std::vector<Member> reached{0};
    for (std::size_t i = 0; i < reached.size(); ++i) {
        for (Member other = 0; other < cluster.size(); ++other) {
            if (!std::ranges::contains(reached, other) &&
                !(is_cut_off(cluster, reached[i], other, false) &&
                  is_cut_off(cluster, other, reached[i], false))) {
                reached.push_back(other);
            }
        }
    }
    return reached.size() == cluster.size();
}

// A member takes a census only if it misses two of its observers.
bool misses_two_observers(const Cluster& cluster, Member member) {
    const std::vector<std::string_view> observers = cluster.engine(member).observers();
    std::size_t count = 0;
    for (Member other = 0; other < cluster.size(); ++other) {
        const bool observes = std::ranges::contains(observers, cluster.name(other));
        count += observes && is_cut_off(cluster, member, other, false) ? 1U : 0U;
    }
    return count >= 2;
}

// Whether more than half of the others can't connect to the member. In a large cluster, more than
// two thirds of its census sample (PROTOCOL.md, "Members that few can reach").
bool is_hard_to_reach(const Cluster& cluster, Member member, bool or_unasked) {
    constexpr std::size_t kSampleMax = 64;
    const auto key_of = [&cluster](Member one) {
        return cluster.engine(one).metadata_pool()[cluster.engine(one).self().metadata].key;
    };
    std::vector<Member> sample = cluster.up();
    std::erase(sample, member);
    std::ranges::sort(sample, [&](Member a, Member b) {
        return mix64(key_of(a) ^ key_of(member)) < mix64(key_of(b) ^ key_of(member));
    });
    const bool is_complete = sample.size() <= kSampleMax;
    sample.resize(std::min(sample.size(), kSampleMax));
    const auto count = static_cast<std::size_t>(std::ranges::count_if(
        sample, [&](Member other) { return is_cut_off(cluster, member, other, or_unasked); }));
    return is_complete ? 2 * count > sample.size() : 3 * count > 2 * sample.size();
}

// While all live, the rule is exact: see membership/member/diagnosis/link_announcer.hpp.
void expect_right_members(Trial& trial) {
    const std::size_t n = trial->size();
    const bool has_strangers =
        n > trial->options().timing.ring_count + 1;  // They are no observers.
    std::set<Member> must;
    std::set<Member> may;
    for (Member member = 0; member < n; ++member) {
        if (is_hard_to_reach(*trial, member, false) && misses_two_observers(*trial, member)) {
            must.insert(member);
        }
        if (is_hard_to_reach(*trial, member, has_strangers)) {
            may.insert(member);
        }
    }
    const std::set<Member> keyless = keyless_members(*trial);
    trial.expect(std::ranges::includes(may, keyless),
                 "a member that most can reach has given up its keys");
    const bool are_fewer =
        2 * may.size() < std::min<std::size_t>(n, LinkReportCounts::kSentinelsMax);
    trial.expect(!are_fewer || std::ranges::includes(keyless, must),
                 "a member that most can't reach still owns keys");
    trial.add("hard_to_reach", static_cast<double>(must.size()));
}

constexpr std::array kMatrixSettings{
    Setting{"one_way", 0, 2,
            "0: links fail both ways; 1: packets, 2: connections in one direction"},
    Setting{"duration_s", 90, 1e6, "how long the links are broken"},
};

void link_matrix(Trial& trial) {
    trial.settle();
    break_random_links(*trial, static_cast<LinkFault>(trial.count("one_way")));
    const Instant end = trial->now() + trial.duration("duration_s");
    std::size_t most = 0;
    while (trial->now() < end && trial->violations().empty()) {
        trial.run_for(250ms);
        most = std::max(most, keyless_members(*trial).size());
    }
    trial.add_traffic();
    trial.add("keyless_most", static_cast<double>(most));
    trial.add("deaths", static_cast<double>(trial->deaths().size()));
    // In a partition, each side counts only its own announcements.
    const bool is_whole = is_connected(*trial);
    trial.expect(2 * most < trial->size() || !is_whole,
                 "half of the members have given up their keys");
    if (is_whole && trial->deaths().empty()) {
        expect_right_members(trial);
    }
    trial->heal();
    expect_recovery(trial);
}

constexpr std::array kSwitchSettings{
    Setting{"rack", 40, 1e4, "members behind the switch"},
    Setting{"cut_share", 0.8, 1, "share of the other members that the switch cuts them off from"},
    Setting{"duration_s", 75, 1e6, "how long the switch is broken"},
};

// Each change of a member's metadata, and each refutation, raises its incarnation by one.
std::uint64_t update_count(const Cluster& cluster) {
    std::uint64_t count = 0;
    for (const Member member : cluster.up()) {
        count += cluster.engine(member).self().claim.incarnation;
    }
    return count;
}

void broken_switch(Trial& trial) {
    constexpr std::uint64_t kReportsMax = 120;
    trial.settle();
    const auto n = static_cast<Member>(trial->size());
    const auto rack = static_cast<Member>(std::clamp<std::size_t>(trial.count("rack"), 1, n - 1));
    const auto far = static_cast<Member>(trial.number("cut_share") * (n - rack));
    Topology& topology = trial->world().topology();
    for (Member member = 0; member < n; ++member) {
        topology.set_zone(member, member >= n - rack ? 1 : member < far ? 2 : 0);
    }
    const auto set_switch = [&topology](bool is_cut) {
        Override layer;
        layer.cut = is_cut;
        topology.set_zone_pair(1, 2, layer);
        topology.set_zone_pair(2, 1, layer);
    };
    const std::uint64_t before = update_count(*trial);
    trial->cut(0, n - 1);  // So the cluster checks that the fault has an effect.
    set_switch(true);
    trial.run_for(trial.duration("duration_s"));
    trial.add_traffic();
    const std::set<Member> keyless = keyless_members(*trial);
    trial.add("keyless", static_cast<double>(keyless.size()));
    trial.expect(keyless.empty() || *keyless.begin() >= n - rack,
                 "a member outside the rack has given up its keys");
    if (trial->deaths().empty()) {
        expect_right_members(trial);
    }
    set_switch(false);
    trial->heal();
    expect_recovery(trial);
    // Giving up the keys and taking them back are three updates.
    const std::uint64_t updates = update_count(*trial) - before;
    trial.add("updates", static_cast<double>(updates));
    trial.expect(updates <= kReportsMax + 3 * keyless.size(), "the members sent too many updates");
}

constexpr std::array kLinkScenarios{
    Scenario{"broken-switch",
             "a rack is cut off from most members: it gives up its keys, with few updates", 1000,
             kSwitchSettings, broken_switch},
    Scenario{"link-matrix",
             "random links fail: only members that most can't reach give up their keys", 9,
             kMatrixSettings, link_matrix},
};

}  // namespace

std::span<const Scenario> link_scenarios() {
    return kLinkScenarios;
}

}  // namespace memberd::sim
