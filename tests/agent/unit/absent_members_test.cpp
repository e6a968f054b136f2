// Which absent members count as lost, and for how long an agent lists and dials them.
#include "membership/member/diagnosis/absent_members.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "membership/member/diagnosis/lost_members.hpp"
#include "tests/support/unit/core_rig.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

struct AbsenceRig : tests::CoreRig {
    explicit AbsenceRig(SavedState saved = {}) : CoreRig(std::move(saved)) {
        core.config.keys = "keys";
    }

    static Endpoint at(int port) { return *parse_endpoint("127.0.0.1:" + std::to_string(port)); }

    // Each member has its port as its name.
    void add(int first, int last) {
        for (int port = first; port <= last; ++port) {
            add_member(std::to_string(port), static_cast<std::uint16_t>(port));
        }
    }

    void lose(int first, int last, Duration gap = 0s) {
        for (int port = first; port <= last; ++port) {
            pass(gap);
            kill(std::to_string(port));
        }
        absent.tick();
    }

    std::vector<Endpoint> dialled_after(Duration time) {
        absent.tick();
        pass(time);
        absent.tick();
        return absent.dialled();
    }

    [[nodiscard]] Document smaller_side() const {
        Document info;
        absent.add_to(info);
        return info["smaller_side"];
    }

    AbsentMembers absent{core};
};

TEST(AbsentMembers, AreLostIfAtLeastHalfDieWithinAMinute) {
    for (const auto& [size, dead, gap, lost] :
         std::vector<std::tuple<int, int, Duration, std::size_t>>{{1, 0, 0s, 0},
                                                                  {2, 1, 0s, 1},
                                                                  {3, 1, 0s, 0},
                                                                  {3, 2, 60s, 2},
                                                                  {3, 2, 12h, 2},
                                                                  {4, 2, 60s, 2},
                                                                  {4, 2, 61s, 0},
                                                                  {7, 4, 12h, 0},
                                                                  {600, 299, 0s, 0},
                                                                  {600, 300, 100ms, 300}}) {
        AbsenceRig rig;
        rig.add(1, size - 1);

        rig.lose(1, dead, gap);

        EXPECT_THAT(lost_members(rig.core.recorder.view(), rig.core.wall), SizeIs(lost))
            << dead << " of " << size;
        EXPECT_THAT(rig.dialled_after(73h), SizeIs(std::min(lost, kSavedPeersMax)));
    }
}

TEST(AbsentMembers, AreNotLostIfTheyHaveReplacedEachOther) {
    AbsenceRig rig;
    rig.add(1, 3);
    rig.pass(10s);
    for (int port = 10; port < 50; ++port) {
        rig.pass(500ms);
        rig.add(port, port);
        rig.lose(port, port, 500ms);
    }
    EXPECT_THAT(lost_members(rig.core.recorder.view(), rig.core.wall), IsEmpty());

    // A newcomer has seen none of them live, and has only their generations.
    Members members = rig.core.recorder.view().copy().members();
    const auto lost_if_started = [&](Duration before_death) {
        for (auto& [name, member] : members) {
            member.generation = static_cast<std::uint64_t>(
                unix_seconds(time_after(wall_time_in(member.since), -before_death)));
        }
        return lost_members(View(1, 0, "", members), rig.core.wall);
    };
    EXPECT_THAT(lost_if_started(500ms), IsEmpty());
    EXPECT_THAT(lost_if_started(1h), SizeIs(40));
    EXPECT_THAT(lost_if_started(-1h), SizeIs(40)) << "a wrong clock hides no partition";
}

TEST(AbsentMembers, AreLostAlsoIfThisAgentsFirstListHasComeBetweenTheDeaths) {
    AbsenceRig rig;
    rig.add(1, 2);
    rig.lose(1, 1);
    rig.pass(1s);
    rig.add(3, 3);

    rig.lose(3, 3, 5s);

    EXPECT_THAT(lost_members(rig.core.recorder.view(), rig.core.wall), SizeIs(2));
}

TEST(AbsentMembers, AreLostAlsoIfOneHasReturnedForAMoment) {
    AbsenceRig rig;
    rig.add(1, 3);
    rig.lose(1, 2, 1s);
    rig.pass(1s);
    rig.revive("2");
    rig.lose(2, 2, 5s);

    EXPECT_THAT(lost_members(rig.core.recorder.view(), rig.core.wall), SizeIs(2));
}

TEST(AbsentMembers, AreAllLostWhileProgramsAreToldOfAMinority) {
    AbsenceRig rig;
    rig.add(1, 4);
    rig.core.recorder.record_problem({ProblemKind::Minority, "2 of 5"}, rig.core.wall,
                                     rig.core.events);

    rig.lose(1, 3, 90s);

    EXPECT_THAT(rig.dialled_after(73h), SizeIs(3));
}

TEST(AbsentMembers, AreDialledAfterThreeDaysOnlyWithEncryptionKeys) {
    AbsenceRig rig;
    rig.add(1, 3);
    rig.lose(1, 2);
    AbsenceRig restarted(rig.core.saved);
    restarted.core.config.keys.reset();

    EXPECT_THAT(rig.dialled_after(200 * 24h), SizeIs(2));
    EXPECT_THAT(restarted.dialled_after(71h), SizeIs(2));
    EXPECT_THAT(restarted.dialled_after(2h), IsEmpty());
    EXPECT_EQ(restarted.smaller_side()["lost"], 2);
}

TEST(AbsentMembers, AreReplacedOnlyByANewcomerThatStays) {
    AbsenceRig rig;
    rig.add(1, 3);
    rig.lose(1, 2);
    rig.pass(100h);

    rig.add(4, 4);
    EXPECT_THAT(rig.dialled_after(59min), SizeIs(2));
    EXPECT_TRUE(rig.smaller_side().is_null());
    rig.lose(4, 4);
    EXPECT_THAT(rig.dialled_after(100h), SizeIs(2));

    rig.add(5, 5);
    EXPECT_THAT(rig.dialled_after(61min), IsEmpty());
    EXPECT_THAT(rig.core.saved.lost, IsEmpty());
}

TEST(AbsentMembers, OfAnEarlierRunEndWithAReturnARenameOrAForget) {
    AbsenceRig before;
    before.add(1, 6);
    before.lose(1, 6);
    AbsenceRig rig(before.core.saved);

    rig.add_member("1", 77);
    rig.add_member("renamed", 2);
    EXPECT_TRUE(rig.absent.forget("3"));
    EXPECT_FALSE(rig.absent.forget("3"));

    EXPECT_THAT(rig.dialled_after(1s), SizeIs(3));
    EXPECT_EQ(rig.smaller_side()["unlisted"], Document::array({"4", "5", "6"}));
}

TEST(AbsentMembers, AnAddressOfTheLastRunIsDialledForThreeDaysUnlessHalfStayAway) {
    AbsenceRig rig({1, {AbsenceRig::at(1), AbsenceRig::at(2), AbsenceRig::at(3)}});
    rig.add(1, 1);

    EXPECT_THAT(rig.dialled_after(71h), SizeIs(3));
    EXPECT_THAT(rig.dialled_after(2h), ElementsAre(AbsenceRig::at(2), AbsenceRig::at(3)));
    rig.add(2, 2);
    EXPECT_THAT(rig.dialled_after(1s), IsEmpty());
}

TEST(AbsentMembers, AreNotDialledOnceTheyAreForgotten) {
    AbsenceRig rig({1, {AbsenceRig::at(1)}});
    rig.add_member("1", 1, MemberState::Dead);
    ASSERT_THAT(rig.dialled_after(1s), SizeIs(1));

    ASSERT_TRUE(rig.core.engine.forget(rig.core.now, "1", rig.core.out));
    rig.show_changes();

    EXPECT_TRUE(rig.smaller_side().is_null());
    EXPECT_THAT(rig.dialled_after(1s), IsEmpty());
    EXPECT_THAT(rig.core.saved.peers, IsEmpty());
}

}  // namespace
}  // namespace memberd
