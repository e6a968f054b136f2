// Whether a member sees the majority, and whether it has lost many members at once.
#include "membership/member/diagnosis/quorum.hpp"

#include <gtest/gtest.h>

namespace memberd {
namespace {

using namespace std::chrono_literals;

// Members with the names a, b, c and so on, in these states.
Members members_in(const std::vector<MemberState>& states) {
    Members members;
    char name = 'a';
    for (const MemberState state : states) {
        MemberInfo member;
        member.name = std::string(1, name++);
        member.state = state;
        members.insert_or_assign(member.name, member);
    }
    return members;
}

constexpr auto kAlive = MemberState::Alive;
constexpr auto kSuspect = MemberState::Suspect;
constexpr auto kDead = MemberState::Dead;

Majority state_of(const QuorumRule& rule, const std::vector<MemberState>& states) {
    return count_majority(rule, members_in(states), false).state;
}

TEST(Majority, IsMoreThanHalfOfTheExpectedMembers) {
    const QuorumRule rule{5, {}};
    EXPECT_EQ(state_of(rule, {kAlive, kAlive, kAlive}), Majority::Majority);
    EXPECT_EQ(state_of(rule, {kAlive, kAlive, kDead, kDead, kDead}), Majority::Minority);
    EXPECT_EQ(state_of(rule, {kAlive, kAlive, kSuspect, kSuspect}), Majority::Unknown);
    EXPECT_EQ(state_of({4, {}}, {kAlive, kAlive}), Majority::Minority);
    EXPECT_EQ(state_of({}, {kAlive}), Majority::NotSet);
}

TEST(Majority, OnlyNamesOfTheRosterCount) {
    const QuorumRule rule{{}, {"a", "b", "x"}};
    EXPECT_EQ(state_of(rule, {kAlive, kAlive}), Majority::Majority);
    EXPECT_EQ(state_of(rule, {kAlive, kDead, kAlive, kAlive}), Majority::Minority);
}

TEST(Majority, IsUnknownToAMemberThatDoubtsItself) {
    const auto count = count_majority({1, {}}, members_in({kAlive}), true);
    EXPECT_EQ(count.state, Majority::Unknown);
}

// A cluster of `a`, which watches, and others that die, come back and are forgotten.
class Losses {
  public:
    explicit Losses(std::size_t count)
        : members_(members_in(std::vector<MemberState>(count, kAlive))) {}

    void set(const std::string& names, MemberState state) {
        for (const char name : names) {
            members_.at(std::string(1, name)).state = state;
        }
    }

    // They die now, and count for 5 min.
    void terminate(const std::string& names) {
        set(names, kDead);
        for (const char name : names) {
            MemberInfo& member = members_.at(std::string(1, name));
            member.tags["memberd-ephemeral"] = "300";
            member.since = rfc3339(wall_);
        }
    }

    void poll(Duration at) {
        wall_ = from_unix_time(at);
        watch_.note({Instant(1h) + at, wall_}, members_);
    }

    [[nodiscard]] std::optional<LossWatch::Loss> loss() const {
        return watch_.loss(wall_, members_);
    }

  private:
    Members members_;
    WallTime wall_;
    LossWatch watch_{"a"};
};

using Loss = LossWatch::Loss;

TEST(LossWatch, NoticesThatHalfOfTheMembersFellSilentWithinAMinute) {
    Losses cluster(6);
    cluster.poll(0s);
    cluster.set("bc", kDead);
    cluster.poll(30s);
    EXPECT_FALSE(cluster.loss());
    cluster.set("d", kDead);
    cluster.poll(59s);
    EXPECT_EQ(cluster.loss(), (Loss{3, 6}));
    cluster.poll(1h);
    EXPECT_TRUE(cluster.loss());
    cluster.set("b", kAlive);
    EXPECT_FALSE(cluster.loss());  // One is back, though the watch has not looked yet.
    cluster.poll(2h);
    cluster.set("b", kDead);
    EXPECT_FALSE(cluster.loss());
}

TEST(LossWatch, IgnoresSlowLossesAndMembersThatLeave) {
    Losses slow(9);
    for (char name = 'b'; name <= 'i'; ++name) {
        slow.poll((name - 'b') * 61s);
        EXPECT_FALSE(slow.loss()) << name;
        slow.set(std::string(1, name), kDead);
    }
    Losses leaving(5);
    leaving.poll(0s);
    leaving.set("bcde", MemberState::Left);
    leaving.poll(1s);
    EXPECT_FALSE(leaving.loss());
}

TEST(LossWatch, EphemeralMembersCountForTheirSetTime) {
    for (const auto& [permanent, rest] :
         {std::pair("b", std::optional<Loss>()), {"bc", Loss{2, 4}}}) {
        Losses cluster(9);
        cluster.poll(0s);
        cluster.terminate("efghi");
        cluster.set(permanent, kDead);
        cluster.poll(1s);
        cluster.poll(299s);
        EXPECT_EQ(cluster.loss().value_or(Loss()).before, 9U);
        cluster.poll(300s);
        EXPECT_EQ(cluster.loss(), rest) << permanent;
    }
}

TEST(LossWatch, ForgottenMembersNoLongerCount) {
    Losses cluster(8);
    cluster.set("b", kDead);  // Long ago, so whether it is forgotten says nothing about the loss.
    cluster.poll(0s);
    cluster.poll(2min);
    cluster.set("cdef", kDead);
    cluster.poll(2min + 1s);
    ASSERT_EQ(cluster.loss(), (Loss{4, 7}));

    cluster.set("b", MemberState::Left);
    EXPECT_EQ(cluster.loss(), (Loss{4, 7}));
    cluster.set("c", MemberState::Left);
    EXPECT_EQ(cluster.loss(), (Loss{3, 6}));
    cluster.set("d", MemberState::Left);
    EXPECT_FALSE(cluster.loss());
}

}  // namespace
}  // namespace memberd
