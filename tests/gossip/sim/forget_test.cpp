// What `memberctl forget` does to members that are alive beyond a partition.
#include <numeric>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

// The members below `cut_count` are partitioned, and member 0 forgets all others.
class ForgottenSide {
  public:
    ForgottenSide(ClusterOptions options, Member cut_count)
        : cluster(with_services(std::move(options))),
          cut_count_(cut_count) {
        cluster.run_for(15s);
        std::vector<Member> cut(cut_count);
        std::ranges::iota(cut, 0);
        cluster.partition({cut});
        for (Member member = cut_count; member < cluster.size(); ++member) {
            EXPECT_TRUE(cluster.run_until([&] { return cluster.forget(0, member); }, 90s, 1s));
        }
        cluster.run_for(8s);
    }

    void expect_merge_without_loss() {
        cluster.heal();
        const auto has_lost = [this] { return has_lost_own_side(); };
        EXPECT_TRUE(
            cluster.run_until([&] { return has_lost() || cluster.all_see_all(); }, 60s, 1ms));
        EXPECT_FALSE(has_lost() || cluster.run_until(has_lost, 12s, 100ms));
        EXPECT_TRUE(cluster.all_see_all() && cluster.views_equal()) << cluster.explain();
    }

    CheckedCluster cluster;

  private:
    static ClusterOptions with_services(ClusterOptions options) {
        options.has_services = true;
        return options;
    }

    // True if the programs on the last member miss a member of their side, or its instances.
    [[nodiscard]] bool has_lost_own_side() const {
        const auto& view = cluster.seen_by_programs(static_cast<Member>(cluster.size() - 1)).view();
        for (Member member = cut_count_; member < cluster.size(); ++member) {
            const MemberInfo* const shown = view.find(cluster.name(member));
            if (cluster.is_up(member) &&
                (shown == nullptr || !shown->is_on_ring() || shown->services.empty())) {
                return true;
            }
        }
        return false;
    }

    Member cut_count_;
};

class ForgetInAMinority : public Sizes {};

INSTANTIATE_TEST_SUITE_P(Members, ForgetInAMinority, testing::Values(2, 3, 5, 24));

// Takes 1 s with the parameter 3.
TEST_P(ForgetInAMinority, RemovesNoHealthyMemberAtTheMerge) {
    ForgottenSide(options_of(GetParam()), GetParam() < 5 ? 1 : 2).expect_merge_without_loss();
}

TEST(ForgetBeyondAPartition, RemovesNoHealthyMemberAfterItsRecordHasExpired) {
    ClusterOptions options = options_of(3);
    options.timing.membership.tombstone_window = 30s;
    ForgottenSide side(options, 1);
    side.cluster.run_for(3min);

    side.expect_merge_without_loss();
}

TEST(ForgetBeyondAPartition, RemovesNoHealthyMemberAfterRestartsOnBothSides) {
    ForgottenSide side(options_of(5), 2);
    for (const Member member : {0U, 1U, 4U}) {
        side.cluster.announce_restart(member);
        side.cluster.run_for(3s);
        side.cluster.restart(member);
        side.cluster.run_for(5s);
    }

    side.expect_merge_without_loss();
}

TEST(ForgetBeyondAPartition, AppliesToAMemberThatDoesNotRefuteIt) {
    ForgottenSide side(options_of(5), 2);
    side.cluster.power_off(2);

    side.expect_merge_without_loss();

    for (const Member observer : side.cluster.up()) {
        EXPECT_EQ(side.cluster.state(observer, 2), std::nullopt);
    }
}

}  // namespace
}  // namespace memberd::sim
