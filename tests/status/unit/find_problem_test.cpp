// When programs are warned that the agent's view may be stale, and in which words.
#include "membership/member/diagnosis/find_problem.hpp"

#include <gtest/gtest.h>

#include "membership/local_protocol.hpp"
#include "membership/view.hpp"

namespace memberd {
namespace {

// What a member named "a" finds.
class FindProblem : public ::testing::Test {
  protected:
    void add(const std::string& name, MemberState state, std::string_view cause = "") {
        MemberInfo member;
        member.name = name;
        member.state = state;
        member.cause = cause;
        members_.insert_or_assign(name, member);
        situation_.status.alive = situation_.status.suspect = 0;
        for (const auto& [key, each] : members_) {
            situation_.status.alive += each.state == MemberState::Alive ? 1 : 0;
            situation_.status.suspect += each.state == MemberState::Suspect ? 1 : 0;
        }
    }

    [[nodiscard]] ProblemKind kind() const { return find_problem(situation_, members_).kind; }

    Situation situation_{"a", {}, false, {}, {}, "", "", false, false, "", "", ""};
    Members members_;
};

TEST_F(FindProblem, APartialMemberListIsOne) {
    add("a", MemberState::Alive);
    add("b", MemberState::Alive);
    situation_.is_list_partial = true;

    EXPECT_EQ(kind(), ProblemKind::Doubt);
}

TEST_F(FindProblem, ThereIsNoneInAHealthyCluster) {
    add("a", MemberState::Alive);
    add("b", MemberState::Alive);
    add("c", MemberState::Dead);
    EXPECT_EQ(find_problem(situation_, members_), Problem());
}

TEST_F(FindProblem, AClusterOfOneMachineHasNone) {
    add("a", MemberState::Alive);
    EXPECT_EQ(kind(), ProblemKind::None);
    add("b", MemberState::Left);
    EXPECT_EQ(kind(), ProblemKind::None);
    // The machine of b says that the process has ended. So the network works.
    add("b", MemberState::Dead, kCauseProcessEnded);
    EXPECT_EQ(kind(), ProblemKind::None);
}

TEST_F(FindProblem, TheLastOfTwoMayBeCutOff) {
    add("a", MemberState::Alive);
    add("b", MemberState::Dead, kCauseNoAnswer);
    EXPECT_EQ(kind(), ProblemKind::Alone);
    situation_.majority.state = Majority::Majority;  // Nobody else expects a second member.
    EXPECT_EQ(kind(), ProblemKind::None);
}

TEST_F(FindProblem, OnlySuspectsMayHaveFailedAsWellAsTheDead) {
    add("a", MemberState::Alive);
    add("b", MemberState::Suspect);
    EXPECT_EQ(kind(), ProblemKind::None);
    situation_.is_in_doubt = true;  // Nobody answers.
    EXPECT_EQ(kind(), ProblemKind::Alone);
    const std::string text = find_problem(situation_, members_).text;

    add("b", MemberState::Dead, kCauseProcessEnded);
    situation_.is_in_doubt = false;
    situation_.status.is_alone = true;
    EXPECT_EQ(kind(), ProblemKind::Alone);
    EXPECT_EQ(find_problem(situation_, members_).text, text);

    members_.erase("b");  // forgotten
    EXPECT_EQ(kind(), ProblemKind::None);
}

TEST_F(FindProblem, AMemberIsSilentUnlessItsProcessHasEnded) {
    add("a", MemberState::Dead, kCauseNoAnswer);
    add("c", MemberState::Dead, kCauseProcessEnded);
    add("d", MemberState::Left);
    EXPECT_EQ(kind(), ProblemKind::None);
    add("b", MemberState::Dead, kCauseNoAnswer);
    EXPECT_EQ(kind(), ProblemKind::Alone);
}

TEST_F(FindProblem, ASoleSurvivorMissesEphemeralPeersOnlyForTheirSetTime) {
    add("a", MemberState::Alive);
    add("b", MemberState::Dead, kCauseNoAnswer);
    members_["b"].tags["memberd-ephemeral"] = "10";
    members_["b"].since = rfc3339(situation_.now);
    situation_.status.is_alone = true;

    situation_.now += std::chrono::milliseconds(9999);
    EXPECT_EQ(kind(), ProblemKind::Alone);
    situation_.now += std::chrono::milliseconds(1);
    EXPECT_EQ(kind(), ProblemKind::None);
}

TEST_F(FindProblem, WhoeverHasFoundNoSeedMayBeCutOff) {
    add("a", MemberState::Alive);
    situation_.waits_for_seed = true;
    EXPECT_EQ(kind(), ProblemKind::Alone);
    EXPECT_NE(find_problem(situation_, members_).text.find("no seed answers"), std::string::npos);

    situation_.silent_seed = "10.0.0.5:7747";
    EXPECT_EQ(kind(), ProblemKind::Alone);
    EXPECT_NE(find_problem(situation_, members_)
                  .text.find("10.0.0.5:7747 accepts connections, but its answers don't arrive. "
                             "Perhaps its agent is frozen, "),
              std::string::npos);
}

TEST_F(FindProblem, TheSentenceOfARemovedMemberSaysUntilWhen) {
    add("a", MemberState::Dead);
    add("b", MemberState::Alive);
    add("c", MemberState::Alive);
    situation_.is_in_doubt = true;
    situation_.returns_at = "14:03:20 UTC";
    const Problem problem = find_problem(situation_, members_);
    EXPECT_EQ(problem.kind, ProblemKind::Removed);
    EXPECT_NE(problem.text.find("at 14:03:20 UTC, or at once"), std::string::npos) << problem.text;
}

TEST_F(FindProblem, AMachineWithAnotherAddressNeedsAnotherSetup) {
    add("a", MemberState::Alive);
    add("b", MemberState::Alive);
    situation_.lost_address = "10.0.0.4";
    EXPECT_EQ(kind(), ProblemKind::Unreached);
    situation_.returns_at = "14:03:20 UTC";
    const Problem problem = find_problem(situation_, members_);
    EXPECT_EQ(problem.kind, ProblemKind::Removed);
    EXPECT_NE(problem.text.find("10.0.0.4. If it has another one now, run memberctl setup."),
              std::string::npos)
        << problem.text;
}

TEST_F(FindProblem, DoubtCountsMoreThanAMinority) {
    add("a", MemberState::Alive);
    add("b", MemberState::Alive);
    situation_.unreached = "nobody reaches it";
    EXPECT_EQ(kind(), ProblemKind::Unreached);
    situation_.loss = LossWatch::Loss{3, 5};
    EXPECT_EQ(kind(), ProblemKind::Minority);
    situation_.majority.state = Majority::Majority;
    EXPECT_EQ(kind(), ProblemKind::Unreached);
    situation_.majority.state = Majority::Minority;
    EXPECT_EQ(kind(), ProblemKind::Minority);
    situation_.is_in_doubt = true;
    EXPECT_EQ(kind(), ProblemKind::Doubt);
}

TEST(Problem, IsReadAsItWasWritten) {
    View view(7, 1, "0", Members());
    Event event;
    event.seq = 2;
    event.time = "2026-01-02T03:04:05.678901Z";
    event.type = EventType::Problem;
    event.problem = {ProblemKind::Removed, "Removed."};
    const auto heard = event_from_document(to_document(event));
    ASSERT_TRUE(heard);
    view.apply(*heard);
    EXPECT_EQ(view.problem(), event.problem);
    EXPECT_EQ(view_from_snapshot(to_snapshot(view))->problem(), event.problem);

    Document document = to_snapshot(view);
    document["problem"]["kind"] = "a later kind";
    EXPECT_EQ(view_from_snapshot(document)->problem().kind, ProblemKind::Other);
    document.erase("problem");  // The key is optional.
    EXPECT_FALSE(view_from_snapshot(document)->problem());
}

}  // namespace
}  // namespace memberd
