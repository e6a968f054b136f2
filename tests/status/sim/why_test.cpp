// Asks for evidence about a death at a member that has not observed it itself.
#include <algorithm>
#include <set>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr Member kVictim = 7;

// Whether the member has evidence of its own, not only the report of the death.
bool has_observed(const Cluster& cluster, Member member) {
    const auto evidence = cluster.engine(member).flight_recorder().about(cluster.name(kVictim));
    return std::ranges::any_of(evidence, [](const EvidenceEntry& entry) {
        return entry.kind != EvidenceKind::HeardDead && entry.kind != EvidenceKind::AccuserNamed;
    });
}

// The first running member that has observed nothing, or kNone.
Member uninvolved_member(const Cluster& cluster) {
    for (const Member member : cluster.up()) {
        if (!has_observed(cluster, member)) {
            return member;
        }
    }
    return kNone;
}

ClusterOptions recorded(std::size_t n) {
    ClusterOptions options = options_of(n);
    options.flight_recorder_entries = 4096;
    return options;
}

TEST(SimulatedWhy, IsAnsweredByTheAccusersWhoeverIsAsked) {
    CheckedCluster cluster(recorded(40));
    cluster.run_for(20s);
    cluster.power_off(kVictim);
    ASSERT_TRUE(cluster.expect_everywhere(kVictim, MemberState::Dead, 20s)) << cluster.explain();
    const Member asker = uninvolved_member(cluster);
    ASSERT_NE(asker, kNone) << "everybody observed it; the test needs more members";

    const auto asked = cluster.ask_evidence(asker, kVictim, 42);
    ASSERT_FALSE(asked.empty());
    EXPECT_LE(asked.size(), kEvidenceAskedMax);
    cluster.run_for(1s);

    std::set<std::string> sources;
    std::set<std::string> declarers;
    std::set<std::string> accusers;
    std::set<std::string> who_pinged;
    for (const EvidenceReply& reply : cluster.world().evidence_replies(asker)) {
        EXPECT_EQ(reply.cookie, 42U);
        EXPECT_TRUE(std::ranges::contains(asked, reply.source));
        EXPECT_TRUE(sources.insert(reply.source).second) << reply.source << " answered twice";
        for (const EvidenceEntry& entry : reply.entries) {
            EXPECT_LE(entry.at, cluster.now());
            if (entry.kind == EvidenceKind::PingUnanswered) {
                who_pinged.insert(reply.source);
            } else if (entry.kind == EvidenceKind::Suspected) {
                accusers.insert(reply.source);
                EXPECT_GT(entry.phi, 1.0);
                EXPECT_GE(entry.age, 1s);
            } else if (entry.kind == EvidenceKind::DeclaredDead) {
                declarers.insert(reply.source);
            }
        }
    }
    // All asked members except the victim have answered, and among them those that decided.
    EXPECT_EQ(sources.size(), asked.size() - 1);
    EXPECT_FALSE(sources.contains(cluster.name(kVictim)));
    EXPECT_GE(declarers.size(), 1U);
    EXPECT_GE(accusers.size(), 4U);
    EXPECT_GE(who_pinged.size(), accusers.size());
    // The reported death names accusers, and these were among the asked members.
    std::set<std::string> named;
    for (const EvidenceEntry& entry :
         cluster.engine(asker).flight_recorder().about(cluster.name(kVictim))) {
        if (entry.kind == EvidenceKind::AccuserNamed) {
            named.insert(entry.other);
        }
    }
    EXPECT_GE(named.size(), 2U);
    EXPECT_TRUE(std::ranges::includes(accusers, named));
}

TEST(SimulatedWhy, AMemberThatWasCutOffKnowsThat) {
    for (const std::size_t size : {2U, 3U, 40U}) {
        CheckedCluster cluster(recorded(size));
        const auto knows = [&cluster] {
            const auto evidence = cluster.engine(1).flight_recorder().about(cluster.name(1));
            return std::ranges::contains(evidence, EvidenceKind::CutOff, &EvidenceEntry::kind);
        };
        cluster.run_for(20s);
        EXPECT_FALSE(knows()) << size;

        cluster.cut_ingress(1);
        cluster.cut_egress(1);
        cluster.run_for(20s);

        EXPECT_TRUE(knows()) << size;
    }
}

TEST(SimulatedWhy, IsAlsoAnsweredByTheMemberItself) {
    CheckedCluster cluster(recorded(24), TestFaults::None);
    cluster.run_for(20s);
    ASSERT_FALSE(cluster.ask_evidence(1, kVictim, 1).empty());
    cluster.run_for(1s);
    const auto& replies = cluster.world().evidence_replies(1);
    EXPECT_TRUE(std::ranges::any_of(replies, [&](const EvidenceReply& reply) {
        return reply.source == cluster.name(kVictim) && reply.entries.empty();
    }));
}

}  // namespace
}  // namespace memberd::sim
