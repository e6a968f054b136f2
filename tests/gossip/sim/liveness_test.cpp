// The checks of the liveness invariants. They must report each violation and accept a healthy
// cluster.
#include "chaos/sim/liveness.hpp"

#include <algorithm>
#include <string>

#include <gtest/gtest.h>

#include "chaos/sim/invariant_names.hpp"
#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

std::string text_of(const std::vector<Violation>& violations) {
    std::string text;
    for (const Violation& violation : violations) {
        text += number_and_name(violation.invariant) + ": " + violation.text + "\n";
    }
    return text;
}

bool has(const std::vector<Violation>& violations, std::string_view invariant) {
    return std::ranges::any_of(
        violations, [&](const Violation& violation) { return violation.invariant == invariant; });
}

class Liveness : public Sizes {
  protected:
    Liveness()
        : options_(options_of(GetParam())),
          budget_(liveness_budget(CheckedCluster(options_, TestFaults::None), options_.n)) {}

    ClusterOptions options_;
    LivenessBudget budget_;
};

INSTANTIATE_TEST_SUITE_P(Of, Liveness, ::testing::Values(4, 16));

TEST_P(Liveness, HoldsAfterAPartitionAndACrash) {
    CheckedCluster cluster(options_);
    cluster.run_for(15s);
    cluster.kill(1);
    cluster.partition({{0, 1}});
    cluster.run_for(20s);
    ASSERT_FALSE(cluster.deaths().empty());
    cluster.heal();

    const auto violations = check_liveness(cluster, cluster.up(), budget_);

    EXPECT_TRUE(violations.empty()) << text_of(violations) << cluster.explain();
    EXPECT_TRUE(cluster.everywhere(1, MemberState::Dead)) << cluster.explain();
}

TEST_P(Liveness, HoldsForTheOnlySurvivor) {
    CheckedCluster cluster(options_);
    cluster.run_for(15s);
    for (Member member = 1; member < cluster.size(); ++member) {
        cluster.power_off(member);
    }

    const std::vector<Member> core{0};
    const auto violations = check_liveness(cluster, core, liveness_budget(cluster, 1));

    EXPECT_TRUE(violations.empty()) << text_of(violations) << cluster.explain();
}

// This member isn't in the core but is still running, so nobody declares it dead.
TEST_P(Liveness, ReportsAMemberOutsideTheCoreThatIsShownAsAlive) {
    CheckedCluster cluster(options_, TestFaults::None);
    cluster.run_for(5s);
    std::vector<Member> core = cluster.up();
    core.pop_back();

    const auto violations = check_liveness(cluster, core, budget_);

    EXPECT_TRUE(has(violations, "L1")) << text_of(violations);
    EXPECT_FALSE(has(violations, "L5")) << text_of(violations);
}

// The partition doesn't end.
TEST_P(Liveness, ReportsACoreThatIsStillPartitioned) {
    CheckedCluster cluster(options_);
    cluster.run_for(5s);
    cluster.partition({{0, 1}});
    cluster.run_for(20s);

    const auto violations = check_liveness(cluster, cluster.up(), budget_);

    EXPECT_TRUE(has(violations, "L2")) << text_of(violations);
}

TEST_P(Liveness, ReportsACoreMemberThatHasEnded) {
    CheckedCluster cluster(options_);
    cluster.run_for(5s);
    const std::vector<Member> core = cluster.up();
    cluster.world().at(cluster.now() + 10s, [&] { cluster.kill(1); });

    EXPECT_TRUE(has(check_liveness(cluster, core, budget_), "L2"));
}

TEST_P(Liveness, ReportsChangesInAnIdleCluster) {
    CheckedCluster cluster(options_, TestFaults::None);
    cluster.run_for(5s);
    for (int second = 0; second < 1000; ++second) {
        cluster.world().at(cluster.now() + second * 1s,
                           [&cluster, second] { cluster.set_tag(1, "k", std::to_string(second)); });
    }

    EXPECT_TRUE(has(check_liveness(cluster, cluster.up(), budget_), "L5"));
}

TEST_P(Liveness, ReportsMoreMessagesThanAnIdleMemberSends) {
    CheckedCluster cluster(options_, TestFaults::None);
    cluster.run_for(5s);
    budget_.idle_messages_per_second = 1.0;  // half of what one ping a second needs

    EXPECT_TRUE(has(check_liveness(cluster, cluster.up(), budget_), "L5"));
}

}  // namespace
}  // namespace memberd::sim
