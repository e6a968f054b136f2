// Scenarios with faults of the network: loss, delay and partitions.
#include <algorithm>
#include <array>
#include <functional>

#include "chaos/scenarios/scenario.hpp"
#include "chaos/sim/contract_checker.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr std::array kLossSettings{
    Setting{"phase_loss", 0.3, 1, "share of all messages that is lost"},
    Setting{"on_s", 600, 1e6, "how long messages are lost"},
};

void loss_phase(Trial& trial) {
    trial.settle();
    trial->lose(trial.number("phase_loss"));
    trial.run_for(trial.duration("on_s"));
    trial.add_traffic();
    trial.expect(trial->deaths().empty(), "somebody was declared dead");
    trial->lose(0.0);
    trial.expect_whole("whole_again_s", 10s);
}

constexpr std::array kBurstSettings{
    Setting{"bad_s", 2, 3600, "mean length of a failure of the link"},
    Setting{"good_s", 18, 3600, "mean time between two failures"},
    Setting{"victims", 1, 1e4, "number of members with such links"},
    Setting{"duration_s", 600, 1e6, "how long it runs"},
};

void bursts(Trial& trial) {
    trial.settle();
    const auto victims = first_members(trial.count("victims"));
    for (const Member victim : victims) {
        trial->burst(victim, trial.duration("good_s"), trial.duration("bad_s"));
        trial->world().mark_faulty(victim, true);
    }
    trial.run_for(trial.duration("duration_s"));
    trial.add_traffic();
    trial.expect(trial->history().false_deaths_at_healthy() == 0,
                 "a member with good links was declared dead");
    trial->heal();
    trial.expect_whole("whole_again_s", Contract(trial->options().timing).settled);
}

constexpr std::array kDelaySettings{
    Setting{"slow_delay_ms", 300, 10'000, "delay of each message from the fault on"},
    Setting{"duration_s", 300, 1e6, "how long it runs"},
};

void delay(Trial& trial) {
    constexpr std::array<Member, 1> kVictim{1};
    trial.settle();
    trial->delay(trial.duration("slow_delay_ms"), 0s);
    trial.run_for(trial.duration("duration_s"));
    trial.add_traffic();
    trial.expect(trial->deaths().empty(), "a member was declared dead because of the delay");
    trial.expect(trial->all_see_all(), "not all members show each other as alive");
    const Instant killed = trial->now();
    trial->kill(kVictim[0]);
    // A datagram that is lost isn't sent again. Whoever misses the news hears it from a table, and
    // then the accused first has 2 s to refute it.
    const bool may_miss_news = trial->options().transport == TransportKind::Datagram;
    trial.expect_whole("all_know_s",
                       trial->options().timing.silence_max + (may_miss_news ? 4s : 2s));
    trial.add_deaths(kVictim, killed);
    trial.expect(trial->deaths_except(kVictim) == 0, "somebody else was declared dead");
}

// --- Partitions ---

// An observer may notice the end of a cut this late, because TCP repeats a lost attempt to connect
// after 1 s. Until then, it may still declare deaths.
constexpr Duration kOldNewsMax = 1100ms;

void partition_half(Trial& trial) {
    trial.settle();
    const auto half = static_cast<Member>(trial->size() / 2);
    const Duration length = trial.duration("duration_s");
    trial->partition({first_members(half)});
    trial.run_for(length);
    const auto side = [half](Member member) { return member >= 1 && member <= half; };
    std::size_t across = 0;
    for (const Death& death : trial->deaths()) {
        across += side(death.observer) != side(death.victim) ? 1U : 0U;
    }
    trial.expect(across == trial->deaths().size(), "a member was declared dead on its own side");
    trial.expect(across == std::size_t{2} * half * (trial->size() - half) ||
                     length < detection_limit(trial->options()),
                 "one half has not declared all members of the other dead");
    trial->heal();
    const Instant healed = trial->now();
    trial.expect_whole("whole_again_s", length <= 60s ? 5s : 30s);
    const auto is_late = [&](const Death& death) { return death.at > healed + kOldNewsMax; };
    trial.expect(std::ranges::none_of(trial->deaths(), is_late),
                 "a member was declared dead although the cut had ended");
}

constexpr std::array kSideSettings{
    Setting{"side", 3, 1e4, "members that are cut off"},
    Setting{"fault", 0, 2, "0: a partition; 1: the others lose power; 2: the others are killed"},
};

// Members 1 to `side` lose all others.
void cut_off(Trial& trial) {
    trial.settle();
    const std::vector<Member> side = first_members(trial.count("side"));
    const std::size_t others = trial->size() - side.size();
    const auto is_inside = [&](Member member) { return member >= 1 && member <= side.size(); };
    const std::size_t fault = trial.count("fault");
    if (fault == 0) {
        trial->partition({side});
    }
    for (Member member = 0; fault != 0 && member < trial->size(); ++member) {
        if (!is_inside(member)) {
            fault == 1 ? trial->power_off(member) : trial->kill(member);
        }
    }
    const Instant cut = trial->now();
    const std::uint64_t connections = trial->world().network().counters().connections;
    const auto shows_all_gone = [&](Member member) { return trial->status(member).dead >= others; };
    const Contract contract(trial->options().timing);
    const Instant limit = cut + contract.settled + contract.survivor_wait(trial->size());
    while (trial->now() < limit && !std::ranges::all_of(side, shows_all_gone)) {
        trial.run_for(500ms);
    }
    trial.expect(trial->now() < limit, "the side still shows others as alive");
    trial.add("all_gone_s", seconds(trial->now() - cut));
    trial.add("connections_each",
              static_cast<double>(trial->world().network().counters().connections - connections) /
                  static_cast<double>(trial->up().size()));
    trial.run_for(10s);
    const auto is_within_a_side = [&](const Death& death) {
        return is_inside(death.observer) == is_inside(death.victim);
    };
    trial.expect(std::ranges::none_of(trial->deaths(), is_within_a_side),
                 "a member was declared dead on its own side");
    if (fault == 0) {
        trial->heal();
    } else if (side.size() > 2) {
        trial->power_off(side.back());  // The survivors must go on observing each other.
    }
    trial.expect_whole("whole_again_s", contract.settled);
}

constexpr std::array kSitesSettings{
    Setting{"round_trip_ms", 270, 500, "between two of the three sites"},
    Setting{"site_loss", 0.03, 1, "share of the packets between two sites that is lost"},
    Setting{"duration_s", 120, 1e6, "how long it runs before the faults"},
    Setting{"suspicions", 2, 1e6, "how many may be shown until then"},
};

// Spreads the members over three sites, and gives them encryption keys.
void connect_sites(Trial& trial) {
    constexpr std::uint32_t kSites = 3;
    Topology& topology = trial->world().topology();
    Conditions encrypted = topology.defaults();
    encrypted.handshake_round_trips = 4;
    topology.set_default(encrypted);
    Override line;
    line.delay = trial.duration("round_trip_ms") * 9 / 20;
    line.jitter = trial.duration("round_trip_ms") / 20;
    line.loss = trial.number("site_loss");
    for (Member member = 0; member < trial->size(); ++member) {
        topology.set_zone(member, member % kSites);
    }
    for (std::uint32_t site = 0; site < kSites; ++site) {
        topology.set_zone_pair(site, (site + 1) % kSites, line);
        topology.set_zone_pair((site + 1) % kSites, site, line);
    }
}

// All members start at once. Later a machine loses power, and the first site is cut off for 20 s.
void sites(Trial& trial) {
    constexpr std::array<Member, 1> kVictim{1};
    connect_sites(trial);
    trial.run_for(trial.duration("duration_s"));
    trial.add_traffic();
    trial.add("early_suspicions", static_cast<double>(trial->history().suspicions));
    trial.expect(trial->history().suspicions <= trial.count("suspicions"), "too many suspicions");
    trial.add("early_broken_links", static_cast<double>(trial->history().links_called_broken));
    // Random loss can fail all four connection attempts of one link (PROTOCOL.md, "Checking a
    // link").
    trial.expect(trial->history().links_called_broken <= 1, "slow links were called broken");
    trial.expect(trial->deaths().empty(), "a healthy member was declared dead");

    const Instant failed = trial->now();
    trial->power_off(kVictim[0]);
    // Two late acks look like a healed partition, so a member may first let the victim refute.
    trial.expect_whole("all_know_s", detection_limit(trial->options()) +
                                         2 * trial->options().timing.handshake_max);
    trial.add_deaths(kVictim, failed);

    const auto is_apart = [](Member member) { return member % 3 == 0; };
    std::vector<Member> site = trial->up();
    std::erase_if(site, std::not_fn(is_apart));
    trial->partition({site});
    trial.run_for(20s);
    trial->heal();
    const Instant healed = trial->now();
    trial.expect_whole("whole_again_s", 15s);
    trial.run_for(10s);
    // A member may have told a distant accused just before the healing, and waits for its answer.
    const Instant last_news = healed + trial->options().timing.handshake_max + kOldNewsMax;
    const auto is_wrong = [&](const Death& death) {
        return death.victim != kVictim[0] &&
               (is_apart(death.victim) == is_apart(death.observer) || death.at > last_news);
    };
    const auto wrong = std::ranges::count_if(trial->deaths(), is_wrong);
    trial.add("wrong_deaths", static_cast<double>(wrong));
    trial.expect(wrong == 0, "a member was declared dead on its own side, or after the partition");
}

// Cuts the link between every pair for which `is_cut` returns true. Each cut pair still has members
// in between that both can reach. If these are enough to be found, no member may be declared dead.
// Otherwise only members that can't reach the victim may do so.
template <typename IsCut>
void cut_pairs(Trial& trial, std::size_t between_count, const IsCut& is_cut) {
    constexpr std::size_t kMembersForEachBetweenMax = 16;
    trial.settle();
    for (Member from = 0; from < trial->size(); ++from) {
        for (Member to = 0; to < trial->size(); ++to) {
            if (from != to && is_cut(from, to)) {
                trial->cut_one_way(from, to);
            }
        }
    }
    trial.run_for(trial.duration("duration_s"));
    trial.add_traffic();
    trial->heal();
    trial.expect_whole("whole_again_s", 5s);
    const std::vector<Death>& deaths = trial->deaths();
    trial.add("deaths", static_cast<double>(deaths.size()));
    trial.expect(
        std::ranges::all_of(
            deaths, [&](const Death& death) { return is_cut(death.observer, death.victim); }),
        "a member was declared dead by one that reaches it");
    trial.expect(deaths.empty() || trial->size() > kMembersForEachBetweenMax * between_count,
                 "a member was declared dead although many others can reach it");
}

// Five groups in a ring. Each can reach only its two neighbours, so any two groups that are cut
// have a third one in between.
void partition_ring(Trial& trial) {
    const std::size_t n = trial->size();
    cut_pairs(trial, n / 5, [n](Member from, Member to) {
        const std::size_t apart = (std::size_t{5} * from / n + 5 - std::size_t{5} * to / n) % 5;
        return apart == 2 || apart == 3;
    });
}

constexpr std::array kCutSettings{Setting{"duration_s", 60, 1e6, "how long the cut lasts"}};
constexpr std::array kRingSettings{Setting{"duration_s", 600, 1e6, "how long the cut lasts"}};
constexpr std::array kBridgeSettings{
    Setting{"duration_s", 600, 1e6, "how long the cut lasts"},
    Setting{"bridges", 2, 1000, "members that reach both halves"},
};

void partition_bridge(Trial& trial) {
    const std::size_t half = trial->size() / 2;
    const std::size_t bridges = trial.count("bridges");
    cut_pairs(trial, bridges, [=](Member from, Member to) {
        return from >= bridges && to >= bridges && (from < half) != (to < half);
    });
}

constexpr std::array kNetworkScenarios{
    Scenario{"bursts", "a member's link fails for 2 s, again and again: no other is declared dead",
             100, kBurstSettings, bursts},
    Scenario{"cut-off",
             "a rack loses all other members: it shows them as gone, and none of its own", 100,
             kSideSettings, cut_off},
    Scenario{"delay", "all messages take 300 ms: only a killed member is declared dead", 100,
             kDelaySettings, delay},
    Scenario{"loss-phase", "30 % of all messages are lost for 10 min: nobody is declared dead", 100,
             kLossSettings, loss_phase},
    Scenario{"partition-bridge",
             "two halves are cut, but two members reach both: no half loses its own members", 30,
             kBridgeSettings, partition_bridge},
    Scenario{"partition-half",
             "two halves can't reach each other; 5 s after the cut they are one again", 100,
             kCutSettings, partition_half},
    Scenario{"partition-ring", "five groups reach only their neighbours: nobody is declared dead",
             50, kRingSettings, partition_ring},
    Scenario{"sites", "three sites, 270 ms apart with 3 % loss: no healthy member is declared dead",
             9, kSitesSettings, sites},
};

}  // namespace

std::span<const Scenario> network_scenarios() {
    return kNetworkScenarios;
}

}  // namespace memberd::sim
