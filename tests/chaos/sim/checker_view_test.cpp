// The checkers of I8, I9, I13 and I15: the list of members, the ring, the messages, and who is
// pinged.
#include <gtest/gtest.h>

#include "tests/support/sim/checker_rig.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

class ViewRig : public CheckerRig {
  public:
    ViewRig() {
        for (const Ghost& ghost : ghosts.all()) {
            checker.began(ghost);
        }
        checker.snapshot(ghosts.running(0));
    }

    ViewChecker checker;
};

// The engine doesn't see this change, so it still shows m1 as alive.
TEST(CheckerView, ReportsAChangeThatTheViewDoesNotShow) {
    ViewRig rig;
    rig.show(1, rig.claim(1, MemberState::Dead));
    rig.judge(rig.checker);

    EXPECT_TRUE(rig.has_reported("I8")) << rig.reported();
    EXPECT_TRUE(rig.has_reported("I15")) << rig.reported();  // dead members aren't in the ring
}

TEST(CheckerView, ReportsAChangeWithAWrongPreviousState) {
    ViewRig rig;
    rig.show(1, rig.claim(1, MemberState::Alive));
    rig.out.changes.back().previous = MemberState::Dead;
    rig.judge(rig.checker);

    EXPECT_TRUE(rig.has_reported("I8")) << rig.reported();
    EXPECT_FALSE(rig.has_reported("I15")) << rig.reported();
}

TEST(CheckerView, AcceptsAnUpdateOfAShownMember) {
    ViewRig rig;
    rig.show(1, rig.claim(1), ChangeKind::Updated);
    rig.judge(rig.checker);

    EXPECT_EQ(rig.reported(), "");
}

TEST(CheckerMessages, ReportsAMessageThatIsCutShort) {
    ViewRig rig;
    rig.say(1, [&](Encoder& encoder) { encoder.message(rig.envelope(0), Ping{1}, 0); });
    --rig.out.sends.back().size;
    rig.judge(rig.checker);

    EXPECT_TRUE(rig.has_reported("I9")) << rig.reported();
}

TEST(CheckerMessages, ReportsAPingThatIsTooLong) {
    ViewRig rig;
    rig.say(1, [&](Encoder& encoder) {
        encoder.message(rig.envelope(0), Ping{1}, 100);
        for (int i = 0; i < 100; ++i) {
            encoder.update(rig.update(1, rig.claim(1, MemberState::Dead), {2, 3}));
        }
    });
    rig.judge(rig.checker);

    EXPECT_TRUE(rig.has_reported("I9")) << rig.reported();
}

TEST(CheckerProbes, ReportsAMemberThatNobodyPingsForTwoAndAHalfPeriods) {
    struct Calm {
        ProbeChecker checker;

        void judge(const EngineCall& call, Violations& violations) {
            checker.judge(call, true, violations);
        }
    };

    CheckerRig rig;
    Calm calm{ProbeChecker(rig.config.timing)};
    for (const Duration wait : {0ms, 2500ms, 2600ms}) {
        EXPECT_EQ(rig.reported(), "");
        rig.now += wait;
        rig.say(1, [&](Encoder& encoder) { encoder.message(rig.envelope(0), Ping{1}, 0); });
        rig.judge(calm);
    }
    EXPECT_TRUE(rig.has_reported("I13")) << rig.reported();
}

}  // namespace
}  // namespace memberd::sim
