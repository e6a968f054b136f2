// Agents that decide at the same moment, and on the same view, about instances that hang.
#include "membership/addons/services/registry/hangs.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

namespace memberd {
namespace {

// One instance on each member.
class HangingService {
  public:
    explicit HangingService(std::size_t count) : all(count) {
        for (RegisteredService& one : all) {
            one.offered.service = "web";
            one.is_recoverable = true;
        }
    }

    void decide() {
        Members members;
        for (std::size_t i = 0; i < all.size(); ++i) {
            MemberInfo& member = members[std::to_string(i)];
            member.name = std::to_string(i);
            member.services = {all[i].shown({})};
        }
        if (foreign) {
            members["foreign"].name = "foreign";
            members["foreign"].services = {*foreign};
        }
        const SharedView view = View(1, 1, "", std::move(members));
        for (std::size_t i = 0; i < all.size(); ++i) {
            judge_hang(now_, view, std::to_string(i), all[i]);
        }
        now_ += kHangNotice;
    }

    // For each instance: r is ready, k is unhealthy with keys, and - has neither.
    std::string after(int decisions) {
        for (int i = 0; i < decisions; ++i) {
            decide();
        }
        std::string letters;
        for (const RegisteredService& one : all) {
            const ServiceInstance shown = one.shown({});
            letters += shown.weight_milli == 0              ? '-'
                       : shown.state == ServiceState::Ready ? 'r'
                                                            : 'k';
        }
        return letters;
    }

    void time_out(std::size_t i) {
        all[i].apply_check_result({{"problem", "late"}, {"timed_out", true}});
    }

    std::vector<RegisteredService> all;
    std::optional<ServiceInstance> foreign;  // as a further member announces it

  private:
    Instant now_{};
};

TEST(Hangs, HalfStayAtEveryMomentIfAllHangTogether) {
    for (const std::size_t count : {1U, 2U, 3U, 4U, 101U}) {
        HangingService slow(count);
        HangingService stopped(count);
        for (std::size_t i = 0; i < count; ++i) {
            slow.time_out(i);
            stopped.all[i].status.stopped_pid = 7;
        }

        EXPECT_EQ(slow.after(1), std::string(count, 'r'));
        EXPECT_EQ(stopped.after(1), std::string(count, 'k'));
        for (int i = 0; i < 3; ++i) {
            EXPECT_EQ(std::ranges::count(slow.after(1), 'r'), (count + 1) / 2);
            EXPECT_EQ(std::ranges::count(stopped.after(1), 'k'), (count + 1) / 2);
        }
    }
}

TEST(Hangs, AnInstanceStaysOutUntilItIsNeeded) {
    HangingService web(3);
    web.time_out(2);
    EXPECT_EQ(web.after(2), "rr-");
    web.time_out(0);
    EXPECT_EQ(web.after(4), "rr-");
    web.all[1].status.by_program.set(ServiceState::Unhealthy, "no disk");
    EXPECT_EQ(web.after(4), "rkr");
}

constexpr int kDecisionsToDeadlock = kDeadlockAfter / kHangNotice;

TEST(Hangs, AMinuteOfTimeoutsCostsTheRequestsButNoFurtherKeysWhileAnotherInstanceAnswers) {
    HangingService web(3);
    web.time_out(0);
    web.time_out(1);
    EXPECT_EQ(web.after(kDecisionsToDeadlock), "-rr");
    EXPECT_EQ(web.after(1), "-kr");
    EXPECT_EQ(web.after(kDecisionsToDeadlock), "-kr");

    web.time_out(2);
    EXPECT_EQ(web.after(4), "-rr");
    EXPECT_EQ(web.after(2 * kDecisionsToDeadlock), "-rr");
}

TEST(Hangs, AnInstanceStaysOutIfASiblingReachesTheMinuteBeforeIt) {
    HangingService web(3);
    web.time_out(0);
    web.time_out(1);
    web.decide();
    web.all[1].status.hang.since -= std::chrono::seconds(5);
    for (int i = 0; i < kDecisionsToDeadlock; ++i) {
        ASSERT_EQ(web.after(1).front(), '-');
    }
    EXPECT_EQ(web.after(1), "-kr");
}

TEST(Hangs, AStartingInstanceIsNoProofThatTheOthersAreDeadlocked) {
    HangingService web(3);
    web.time_out(0);
    web.time_out(1);
    web.all[2].status.check.awaited_until = Instant();
    EXPECT_EQ(web.after(2 * kDecisionsToDeadlock), "-rk");

    web.foreign = web.all[2].shown({});
    web.foreign->state = ServiceState::Ready;  // as if it listened on no port
    EXPECT_EQ(web.after(2 * kDecisionsToDeadlock), "-rk");
}

TEST(Hangs, InstancesReturnIfTooManyHaveLeft) {
    HangingService web(3);
    for (std::size_t i = 0; i < 3; ++i) {
        web.time_out(i);
        web.all[i].status.hang = {Instant(), kNever, true, true};
    }
    EXPECT_EQ(web.after(1), "rrr");
    EXPECT_EQ(web.after(1), "-rr");
    EXPECT_EQ(web.after(5), "-rr");
}

TEST(Hangs, ATimeoutMakesNoFailedOrStartingInstanceReady) {
    HangingService web(2);
    web.all[0].apply_check_result({{"problem", "status 500"}});
    web.all[1].status.check.awaited_until = Instant();
    web.time_out(0);
    web.time_out(1);
    EXPECT_EQ(web.after(3), "kk");
}

TEST(Hangs, AShardThatIsNotRecoverableKeepsItsKeysUntilItsCheckFails) {
    HangingService web(2);
    web.all[0].offered.keys.run = 1;
    web.all[0].apply_options({{"only_copy", false}});
    web.all[0].status.stopped_pid = 7;
    EXPECT_EQ(web.after(100), "kr");
    web.time_out(0);
    EXPECT_EQ(web.after(1), "-r");
}

}  // namespace
}  // namespace memberd
