// G1 to G5: which members are well or cut off, and each rule from both sides of its bound. I16 too.
#include <bit>
#include <map>
#include <set>

#include <gtest/gtest.h>

#include "chaos/sim/contract_checker.hpp"
#include "chaos/sim/return_checker.hpp"
#include "chaos/sim/told_checker.hpp"
#include "detector/base/random.hpp"
#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;
using enum TrueHealth;
using HealthOfAll = std::vector<TrueHealth>;

// All links are good but the given ones.
Links links_without(std::set<std::pair<ProcessId, ProcessId>> bad, LinkQuality quality) {
    return [bad = std::move(bad), quality](ProcessId a, ProcessId b) {
        return bad.contains(std::minmax(a, b)) ? quality : LinkQuality::Good;
    };
}

HealthOfAll true_health_of_sides(const std::vector<int>& sides) {
    return true_health_of(std::vector(sides.size(), Speed::Full), [&](ProcessId a, ProcessId b) {
        return sides[a] == sides[b] ? LinkQuality::Good : LinkQuality::None;
    });
}

TEST(TrueHealthOf, OnlyTheLargerSideOfAPartitionIsWell) {
    EXPECT_EQ(true_health_of_sides({0, 0, 0, 1, 1}),
              (HealthOfAll{Well, Well, Well, CutOff, CutOff}));
    EXPECT_EQ(true_health_of_sides({0, 0, 1, 1}), HealthOfAll(4, CutOff));
    EXPECT_EQ(true_health_of_sides({0}), HealthOfAll{CutOff}) << "a group has two members";
}

TEST(TrueHealthOf, StoppedMembersDontCountButSlowOnesDo) {
    const Links good = links_without({}, LinkQuality::None);
    EXPECT_EQ(true_health_of({Speed::Full, Speed::Full, Speed::Stopped, Speed::Stopped}, good),
              (HealthOfAll{Well, Well, Stopped, Stopped}));
    EXPECT_EQ(true_health_of({Speed::Full, Speed::Full, Speed::Reduced}, good),
              (HealthOfAll{Well, Well, Impaired}));
    EXPECT_EQ(true_health_of({Speed::Full, Speed::Full, Speed::Reduced, Speed::Reduced}, good)[0],
              CutOff);
}

TEST(TrueHealthOf, APathMayLeadThroughOneOtherMember) {
    // 0 to 3 are a group. Poor links form the chain 3, 4, 5, 6.
    const Links links = [](ProcessId a, ProcessId b) {
        const auto [low, high] = std::minmax(a, b);
        return high <= 3         ? LinkQuality::Good
               : low + 1 == high ? LinkQuality::Poor
                                 : LinkQuality::None;
    };
    EXPECT_EQ(true_health_of(std::vector(7, Speed::Full), links),
              (HealthOfAll{Well, Well, Well, Well, Impaired, Impaired, CutOff}));
}

TEST(TrueHealthOf, ASideHasGoodLinksAndNoContactWithOthers) {
    // 0 and 1 are a side, and so is 2. The link between 3 and 4 is poor, and 5 can send to 6.
    const Links links = [](ProcessId a, ProcessId b) {
        return a + b == 1             ? LinkQuality::Good
               : a + b == 7 && a == 3 ? LinkQuality::Poor
                                      : LinkQuality::None;
    };
    const Contacts contacts = [](ProcessId a, ProcessId b) {
        const auto [low, high] = std::minmax(a, b);
        return high == low + 1 && (low == 0 || low == 3 || low == 5);
    };

    const auto sides = sides_of(std::vector(7, Speed::Full), links, contacts);

    EXPECT_EQ(sides, (std::vector<std::uint64_t>{sides[0], sides[0], sides[2], 0, 0, 0, 0}));
    EXPECT_EQ((std::set<std::uint64_t>{0, sides[0], sides[2]}).size(), 3U);
}

TEST(TrueHealthOf, TheWellMembersAreThoseThatATrialOfAllGroupsFinds) {
    Random random(7);
    for (int round = 0; round < 300; ++round) {
        const auto count = static_cast<ProcessId>(2 + random.below(8));
        std::set<std::pair<ProcessId, ProcessId>> bad;
        for (auto left = random.below(std::uint64_t{2} * count); left > 0; --left) {
            const auto high = static_cast<ProcessId>(1 + random.below(count - 1));
            bad.emplace(random.below(high), high);
        }
        unsigned well = 0;
        for (unsigned group = 0; group < 1U << count; ++group) {
            const bool is_linked = std::ranges::none_of(bad, [group](const auto& link) {
                return (group >> link.first & group >> link.second & 1U) != 0;
            });
            well |=
                is_linked && 2 * static_cast<ProcessId>(std::popcount(group)) > count ? group : 0;
        }

        const HealthOfAll found =
            true_health_of(std::vector(count, Speed::Full), links_without(bad, LinkQuality::Poor));

        for (ProcessId id = 0; id < count; ++id) {
            ASSERT_EQ(found[id] == Well, (well >> id & 1U) != 0) << "round " << round;
        }
    }
}

// Five members, which see `observed` unless they have one in `own_views`.
class CheckerContract : public testing::Test {
  protected:
    CheckerContract() {
        for (ProcessId id = 0; id < 5; ++id) {
            conditions.push_back({Well, id + 1U});
            observed.members.push_back({id, id + 1U});
        }
        checker.on_conditions(now, conditions);
    }

    void set(ProcessId member, TrueHealth health) {
        conditions[member].health = health;
        checker.on_conditions(now, conditions);
    }

    void declare_dead(ProcessId victim) {
        Death death;
        death.at = now;
        death.observer = 0;
        death.victim = victim;
        death.is_of_present_run = true;
        checker.on_death(death, violations);
    }

    // Member 4 and the other members have never heard of each other.
    void keep_last_apart() {
        own_views[4].members = {observed.members.back()};
        own_views[4].owners = {ObservedView::Owner{4}};
        observed.members.pop_back();
    }

    // Only member 0 shows this owner.
    void dispute(ObservedView::Owner owner) {
        own_views[0] = observed;
        own_views[0].owners = {owner};
    }

    // The first rule that is broken now or after this time; empty if there is none.
    std::string broken_after(Duration time) {
        for (const Duration step : {Duration::zero(), time}) {
            now += step;
            checker.poll(
                now,
                [this](ProcessId id) -> const ObservedView& {
                    return own_views.contains(id) ? own_views[id] : observed;
                },
                violations);
        }
        return violations.list().empty() ? "" : violations.list().front().invariant;
    }

    Instant now{1000s};
    std::vector<Condition> conditions;
    ObservedView observed;
    std::map<ProcessId, ObservedView> own_views;
    ContractChecker checker{timing_of(TimingProfile::Lan)};
    Violations violations;
};

TEST_F(CheckerContract, ReportsADeathOfAMemberThatHasBeenWellForTenSeconds) {
    now += 10s - 1ms;
    declare_dead(1);
    EXPECT_EQ(broken_after(1ms), "");
    declare_dead(1);
    EXPECT_EQ(broken_after(0s), "G1");
}

TEST_F(CheckerContract, ReportsASideThatShowsAnOutsiderAsAliveBeyondASoleSurvivorsWait) {
    for (ProcessId id = 0; id < 5; ++id) {
        conditions[id].side = id < 2 ? 1 : 0;
        set(id, CutOff);
    }
    EXPECT_EQ(broken_after(60s - 1ms), "");
    EXPECT_EQ(broken_after(1ms), "G5");
}

TEST_F(CheckerContract, AFaultOrARestartBeginsTheTenSecondsAnew) {
    now += 60s;
    set(1, Impaired);
    set(1, Well);
    conditions[2].instance = 99;
    set(2, Well);
    now += 9s;
    declare_dead(1);
    declare_dead(2);
    EXPECT_EQ(broken_after(0s), "");
}

TEST_F(CheckerContract, ReportsAWellMemberThatIsShownAsDeadAfterThirtySeconds) {
    observed.members[1].state = MemberState::Dead;
    EXPECT_EQ(broken_after(30s - 1ms), "");
    EXPECT_EQ(broken_after(1ms), "G2");
}

TEST_F(CheckerContract, CountsTheseThirtySecondsFromAJoin) {
    ObservedView::Listed last = observed.members.back();
    keep_last_apart();
    EXPECT_EQ(broken_after(1h), "");
    own_views[4] = observed;
    own_views[4].members.push_back(last);
    last.state = MemberState::Dead;
    observed.members.push_back(last);
    EXPECT_EQ(broken_after(30s - 1ms), "");
    EXPECT_EQ(broken_after(1ms), "G2");
}

TEST_F(CheckerContract, ReportsAWellMemberThatOneMemberDoesNotList) {
    own_views[0] = observed;
    own_views[0].members.pop_back();
    EXPECT_EQ(broken_after(30s - 1ms), "");
    EXPECT_EQ(broken_after(1ms), "G2");
}

TEST_F(CheckerContract, ReportsAMachineThatStaysOutAlthoughItsSeedIsWell) {
    keep_last_apart();
    conditions[4].seeds = {0};
    set(0, Impaired);
    EXPECT_EQ(broken_after(1h), "");
    set(0, Well);
    EXPECT_EQ(broken_after(30s - 1ms), "");
    EXPECT_EQ(broken_after(1ms), "G2");
}

TEST_F(CheckerContract, ReportsAMemberThatIsShownAsLeftAfterItsReturn) {
    observed.members[1].state = MemberState::Left;
    conditions[1].is_leaving = true;
    set(1, Well);
    EXPECT_EQ(broken_after(60s), "");
    conditions[1] = {Well, 99};
    set(1, Well);
    EXPECT_EQ(broken_after(30s - 1ms), "");
    EXPECT_EQ(broken_after(1ms), "G2");
}

TEST_F(CheckerContract, ReportsACutOffMemberThatIsShownAsAliveForThirtySeconds) {
    set(4, Impaired);
    EXPECT_EQ(broken_after(60s), "");
    set(4, CutOff);
    EXPECT_EQ(broken_after(20s), "");
    set(4, Stopped);
    EXPECT_EQ(broken_after(10s - 1ms), "");
    EXPECT_EQ(broken_after(1ms), "G3");
}

TEST_F(CheckerContract, AddsASoleSurvivorsWaitIfMostMembersVanish) {
    for (const ProcessId member : {2U, 3U, 4U}) {
        set(member, Stopped);
    }
    EXPECT_EQ(broken_after(30s + 30s - 1ms), "");
    EXPECT_EQ(broken_after(1ms), "G3");
}

TEST_F(CheckerContract, GivesTheSameWaitToAMemberThatJoinsTheSurvivorsLater) {
    for (const ProcessId member : {2U, 3U, 4U}) {
        set(member, Stopped);
    }
    now += 1h;
    EXPECT_EQ(broken_after(10s), "");
    observed.members[2].state = observed.members[3].state = MemberState::Dead;
    EXPECT_EQ(broken_after(50s - 1ms), "");
    EXPECT_EQ(broken_after(1ms), "G3");
}

TEST_F(CheckerContract, ExcludesClonedNames) {
    conditions[3].has_clone = true;
    set(3, Stopped);
    dispute({3});
    EXPECT_EQ(broken_after(1h), "");
    EXPECT_EQ(broken_after(1h), "");
}

TEST_F(CheckerContract, ExcludesAnAnnouncedRestartOnlyUntilItsGraceEnds) {
    checker.on_restart(now, conditions[4].instance);
    set(4, Stopped);
    EXPECT_EQ(broken_after(30s), "");
    set(3, Impaired);
    EXPECT_EQ(broken_after(30s - 1ms), "");
    EXPECT_EQ(broken_after(1ms), "G3");
}

TEST_F(CheckerContract, GivesOneGraceToAMemberThatStopsWhileAnotherRestarts) {
    checker.on_restart(now, conditions[3].instance);
    set(4, Stopped);
    conditions[3].instance = 99;
    set(3, Well);
    EXPECT_EQ(broken_after(30s), "");
    EXPECT_EQ(broken_after(30s - 1ms), "");
    EXPECT_EQ(broken_after(1ms), "G3");
}

TEST_F(CheckerContract, ReportsTwoWellMembersThatDisagreeOnAnOwnerForThirtySeconds) {
    dispute({4});
    EXPECT_EQ(broken_after(30s), "") << "only now have they been well for long enough";
    EXPECT_EQ(broken_after(30s), "");
    EXPECT_EQ(broken_after(1ms), "G6");
}

TEST_F(CheckerContract, CountsEachDisagreementOnAHeldInstanceByItself) {
    set(4, Stopped);
    observed.members[4].state = MemberState::Dead;
    EXPECT_EQ(broken_after(1h), "");
    for (const std::uint32_t instance : {1U, 3U, 1U}) {
        dispute({4, instance});
        EXPECT_EQ(broken_after(30s), "");
    }
    EXPECT_EQ(broken_after(1ms), "G6");
}

TEST_F(CheckerContract, LetsSurvivorsDisagreeOnAVanishedOwnerForASoleSurvivorsWait) {
    EXPECT_EQ(broken_after(1h), "");
    for (const ProcessId member : {2U, 3U, 4U}) {
        set(member, Stopped);
        observed.members[member].state = MemberState::Dead;
    }
    dispute({4, 1});
    EXPECT_EQ(broken_after(60s), "");
    EXPECT_EQ(broken_after(1ms), "G6");
}

TEST_F(CheckerContract, ReportsMoreMembersWithoutKeysThanOwners) {
    observed.members[0].keys = ObservedView::Keys::Withheld;
    observed.members[1].keys = ObservedView::Keys::Withheld;
    observed.members[2].keys = ObservedView::Keys::Cordoned;
    EXPECT_EQ(broken_after(60s), "");
    observed.members[2].keys = ObservedView::Keys::Withheld;
    EXPECT_EQ(broken_after(30s - 1ms), "");
    EXPECT_EQ(broken_after(1ms), "G4");
}

TEST_F(CheckerContract, ReportsAServiceWithoutOwnerThatIsReadyOnAWellMember) {
    observed.unowned.emplace_back("web", 4);
    set(4, Impaired);
    EXPECT_EQ(broken_after(60s), "");
    set(4, Well);
    EXPECT_EQ(broken_after(30s), "G4");
}

TEST(CheckerOwners, ReportsAnAgentThatHidesAnInstanceFromItsPrograms) {
    CheckedCluster cluster(options_of(3), TestFaults::None);
    cluster.run_for(40s);
    cluster.world().call(0, [](Engine& engine, Instant now, Output& out) {
        ServiceInstance web;
        web.service = "web";
        engine.put_service(now, web, out);
        out.changes.clear();
    });

    cluster.run_for(40s);

    cluster.expect_violation("G6");
}

TEST(CheckerReturns, ReportsAMemberThatNoPeerListedAndThatCountsNoReturn) {
    for (const Duration unlisted : {2s, 5s}) {
        ReturnChecker checker(timing_of(TimingProfile::Lan));
        Violations violations;
        checker.began(kBeginning, 0);
        checker.began(kBeginning, 1);
        checker.on_conditions({{TrueHealth::Well}, {TrueHealth::Well}});
        std::vector<ObservedView> observed_views(2);
        observed_views[0].members = {{1}};

        for (Duration at = 0s; at < 40s; at += 1s) {
            observed_views[1].members = {
                {0, 0, at < unlisted ? MemberState::Dead : MemberState::Alive}};
            checker.poll(
                kBeginning + 10s + at,
                [&](ProcessId id) -> const ObservedView& { return observed_views[id]; },
                violations);
        }

        EXPECT_EQ(violations.list().empty(), unlisted == 2s);
    }
}

TEST(CheckerTold, ReportsAnAgentThatIsCutOffForTenSecondsAndTellsProgramsNothing) {
    ToldChecker checker(timing_of(TimingProfile::Lan));
    Violations violations;
    const Instant start{1000s};
    checker.poll(start, {{true, false}, {true, true}}, violations);
    checker.poll(start + 10s, {{true, false}, {true, true}}, violations);
    checker.poll(start + 11s, {{false, false}, {true, true}}, violations);
    checker.poll(start + 12s, {{true, false}, {true, true}}, violations);
    EXPECT_TRUE(violations.list().empty());

    checker.poll(start + 22s + 1ms, {{true, false}, {true, true}}, violations);

    ASSERT_EQ(violations.list().size(), 1U);
    EXPECT_EQ(violations.list().front().invariant, "I16");
}

}  // namespace
}  // namespace memberd::sim
