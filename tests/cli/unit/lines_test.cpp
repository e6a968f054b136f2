// `memberctl run --each`: how it reads its file, and which machine runs each work item.
#include <string>
#include <vector>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "cli/run_each/line_faults.hpp"
#include "cli/run_each/line_file.hpp"
#include "cli/run_each/line_owner.hpp"
#include "cli/run_each/line_peers.hpp"
#include "cli/run_each/line_quorum.hpp"
#include "membership/client/sharding/handoff_view.hpp"
#include "tests/support/unit/service_samples.hpp"

namespace memberd::failover {
namespace {

using namespace std::chrono_literals;

constexpr Instant kStart{1h};

TEST(Lines, AreReadHoweverPeopleAndWindowsSaveThem) {
    const Lines expected{"door", "gate 2", "http://yard/#1"};
    for (const std::string text :
         {"door\ngate 2\nhttp://yard/#1\n", "# all\rdoor\rgate 2\rhttp://yard/#1\r",
          "\xef\xbb\xbf# all\r\ndoor\r\n\r\n  gate 2\t\r\nhttp://yard/#1",
          "gate 2\n\n  # door\ndoor \xc2\xa0\nhttp://yard/#1\ndoor"}) {
        const auto lines = parse_lines(text);
        ASSERT_TRUE(lines);
        EXPECT_EQ(*lines, expected) << text;
    }
    const auto utf16 = parse_lines(std::string("d\0o\0o\0r\0", 8));
    ASSERT_FALSE(utf16);
    EXPECT_NE(utf16.error().text.find("UTF-8"), std::string::npos);
}

TEST(Lines, StayAsTheyAreWhileTheFileIsBeingReplaced) {
    LineList list;
    const Error missing{ErrorCode::System, "No such file"};
    list.on_text(kStart, missing);
    EXPECT_FALSE(list.is_known());
    EXPECT_NE(list.take_message().find("No such file"), std::string::npos);
    EXPECT_TRUE(list.on_text(kStart + 1s, std::string("a\nb\n")));

    for (const Result<std::string>& passing :
         {Result<std::string>(missing), Result<std::string>("a"), Result<std::string>("")}) {
        EXPECT_FALSE(list.on_text(kStart + 2s, passing));
        EXPECT_FALSE(list.on_text(kStart + 2999ms, passing));
        EXPECT_FALSE(list.on_text(kStart + 3s, std::string("a\nb\n")));
    }
    EXPECT_EQ(list.lines(), (Lines{"a", "b"}));
    EXPECT_EQ(list.take_message(), "");
}

TEST(Lines, ChangeWhenTheFileStaysChangedButNotWhenItStaysUnreadable) {
    LineList list;
    list.on_text(kStart, std::string("a\nb\n"));
    list.on_text(kStart + 1s, std::string("a\nc\n"));
    EXPECT_TRUE(list.on_text(kStart + 2s, std::string("a\nc\n")));
    EXPECT_EQ(list.lines(), (Lines{"a", "c"}));

    const Error denied{ErrorCode::System, "Permission denied"};
    for (const Duration later : {3s, 4s, 100s}) {
        EXPECT_FALSE(list.on_text(kStart + later, denied));
        EXPECT_EQ(list.take_message().empty(), later != 4s);
    }
    EXPECT_EQ(list.lines(), (Lines{"a", "c"}));

    list.on_text(kStart + 200s, std::string());
    EXPECT_FALSE(list.on_text(kStart + 209s, std::string()));
    EXPECT_TRUE(list.on_text(kStart + 210s, std::string()));
    EXPECT_TRUE(list.lines().empty());
}

// Five machines, as one of them sees them.
class LinesOf : public testing::Test {
  protected:
    static View view(const std::string& agent,
                     const std::vector<std::string>& serving,
                     const std::vector<std::string>& idle = {},
                     std::uint64_t epoch = 1) {
        Members members;
        for (const std::string& name : serving) {
            members.emplace(name, sample_member(name, {sample_instance(1)}));
        }
        for (const std::string& name : idle) {
            members.emplace(name, sample_member(name, {}));
        }
        View result(epoch, 1, "", std::move(members));
        result.set_agent(agent);
        return result;
    }

    static int count(const LineOwner& owner) {
        int result = 0;
        for (int line = 0; line < 1000; ++line) {
            result += owner.has(std::to_string(line)) ? 1 : 0;
        }
        return result;
    }

    void update(Instant now, const View& seen) { owner.update(now, seen, "a/web/1"); }

    const std::vector<std::string> all{"a", "b", "c", "d", "e"};
    LineOwner owner{"web"};
};

TEST_F(LinesOf, AllMachinesTogetherAreEachLineOnce) {
    int sum = 0;
    for (const std::string& name : all) {
        LineOwner each("web");
        EXPECT_FALSE(each.is_known());
        each.update(kStart, view(name, all), name + "/web/1");
        EXPECT_GT(count(each), 100);
        sum += count(each);
    }
    EXPECT_EQ(sum, 1000);
}

TEST_F(LinesOf, ADeadMachineGoToOthersAtOnce) {
    update(kStart, view("a", {"a", "b"}));
    View after = view("a", {"a"});
    update(kStart + 1ms, after);
    EXPECT_EQ(count(owner), 1000);
}

TEST_F(LinesOf, AMachineStayWhileItsAgentRestarts) {
    update(kStart, view("a", all));
    const int before = count(owner);
    const Instant back = kStart + 20s;

    update(back, view("a", {}, {"a"}, 2));  // The agent doesn't know its own instance yet.
    EXPECT_EQ(count(owner), before);
    update(back, view("a", {"a"}, {}, 2));
    EXPECT_EQ(count(owner), before);
    update(back,
           view("a", {"a", "b", "c"}, {"d", "e"}, 2));  // It knows d and e, but not all of them.
    EXPECT_EQ(count(owner), before);
    EXPECT_EQ(owner.wake_at(), back + LineOwner::kFinding);
    update(back, view("a", all, {}, 2));
    EXPECT_EQ(count(owner), before);
    EXPECT_EQ(owner.wake_at(), kNever);

    update(back + 1s, view("a", {"a", "b", "c"}, {"d", "e"}, 2));
    EXPECT_GT(count(owner), before) << "from now on, the agent knows what has ended";
}

TEST_F(LinesOf, AMachineThatIsNotBackAfterAWhileGoToOthers) {
    update(kStart, view("a", {"a", "b"}));
    update(kStart + 1s, view("a", {"a"}, {}, 2));
    EXPECT_LT(count(owner), 1000);
    update(owner.wake_at(), view("a", {"a"}, {}, 2));
    EXPECT_EQ(count(owner), 1000);
}

TEST_F(LinesOf, AMachineWaitUntilItsAgentHasFoundTheOthers) {
    View alone = view("a", {"a"});
    alone.set_problem({ProblemKind::Alone, "it knows no other member yet"});
    update(kStart, alone);
    EXPECT_FALSE(owner.is_known());
    update(owner.wake_at(), alone);
    EXPECT_EQ(count(owner), 1000) << "there are no others";
}

TEST_F(LinesOf, AMachineThatOthersHaveReplacedComeBackWithTheNextNews) {
    update(kStart, view("a", {"a", "b"}));
    owner.leave();
    EXPECT_FALSE(owner.is_known());
    EXPECT_EQ(count(owner), 0);
    update(kStart + 1s, view("a", {"b"}));
    EXPECT_FALSE(owner.is_known()) << "it isn't registered again";
    update(kStart + 2s, view("a", {"a", "b"}));
    EXPECT_GT(count(owner), 0);
}

TEST_F(LinesOf, AMachineStopSoonAfterItHasLostTheVote) {
    const LineVote lost{{"b", "c d"}, {"b", "c d"}};
    LineQuorum quorum;
    quorum.update(kStart, view("a", all), 7s, {});
    const Instant cut = kStart + 1min;

    quorum.update(cut, view("a", {"a"}), 7s, lost);
    EXPECT_FALSE(quorum.may_start());
    EXPECT_FALSE(quorum.must_stop(cut + LineQuorum::kStopAfter - 1ms));
    EXPECT_TRUE(quorum.must_stop(cut + LineQuorum::kStopAfter));
    EXPECT_TRUE(
        quorum.obstacle(cut + 1min, kCauseBytesMax).ends_with("run memberctl forget b 'c d'"));

    quorum.update(cut + 1min, view("a", all), 7s, {});
    EXPECT_FALSE(quorum.must_stop(cut + 1min));
    EXPECT_TRUE(quorum.may_start());

    const Instant restart = cut + 2min;
    quorum.update(restart, view("a", {"a"}, {}, 2), 7s, lost);
    EXPECT_FALSE(quorum.must_stop(restart + LineOwner::kFinding - 1ms)) << "it has yet to look";
    EXPECT_TRUE(quorum.must_stop(restart + LineOwner::kFinding));
}

TEST_F(LinesOf, AMachineStopAlsoIfTheMachinesThatItSuspectsWouldOutvoteIt) {
    View doubting = view("a", {"a", "b", "c"}, {"d"});
    for (const char* const name : {"b", "c", "d"}) {
        doubting.mutable_members().at(name).state = MemberState::Suspect;
    }
    LineQuorum quorum;
    quorum.update(kStart, view("a", {"a", "b", "c"}), 7s, {});
    const Instant cut = kStart + 1min;

    quorum.update(cut, doubting, 7s, {.silent_or_doubted = find_doubted(doubting, "web", {})});

    EXPECT_FALSE(quorum.may_start());
    EXPECT_FALSE(quorum.must_stop(cut + 7s - 1ms));
    EXPECT_TRUE(quorum.must_stop(cut + 7s));
    EXPECT_EQ(quorum.obstacle(cut + 7s, kCauseBytesMax),
              "its work items are stopped: it doesn't reach b and c");
}

TEST_F(LinesOf, AMachineNameOnlyWholeMachinesInTheirRemedy) {
    LineVote lost;
    for (int i = 100; i < 200; ++i) {
        lost.silent.insert("web-" + std::to_string(i));
    }
    LineQuorum quorum;
    quorum.update(kStart, view("a", {"a"}), 7s, lost);

    EXPECT_EQ(quorum.obstacle(kStart + 1min, kCauseBytesMax),
              "its work items are stopped: 100 machines are silent. If they are lost for good, run "
              "memberctl forget web-100 web-101 web-102 web-103 (96 more in its log)");
}

TEST(LineFaults, AFileIsAFaultOnlyAfterItHasDifferedForAMinute) {
    LineFaults faults;
    LineCondition differs;
    differs.differing = {"birch"};
    EXPECT_EQ(faults.update(kStart, differs), "");
    EXPECT_EQ(faults.update(kStart + 59s, {}), "");
    EXPECT_EQ(faults.update(kStart + 60s, differs), "");
    EXPECT_EQ(faults.update(kStart + 119s, differs), "");
    EXPECT_EQ(faults.update(kStart + 120s, differs),
              "its file of work items differs: it is unlike that of birch");
    EXPECT_EQ(faults.update(kStart + 121s, {}), "");
}

TEST(LineFaults, OnlyAMachineWhoseFileIsNotTheMostCommonOneDiffers) {
    const auto differing = [](const std::string& own, const std::vector<std::string>& digests) {
        Members members;
        for (const std::string& digest : digests) {
            const std::string name = "m" + std::to_string(members.size());
            ServiceInstance instance = sample_instance(1);
            instance.tags = {{std::string(kItemsTag), digest}};
            members.emplace(name, sample_member(name, {instance}));
        }
        return find_peers(View(1, 1, "", members), "web", "own/web/1", own).differing;
    };
    using Names = std::vector<std::string>;
    EXPECT_EQ(differing("new", {"new", "old"}), Names());
    EXPECT_EQ(differing("old", {"new", "new"}), (Names{"m0", "m1"}));
    EXPECT_EQ(differing("old", {"new"}), Names{"m0"});
    EXPECT_EQ(digest_of(*parse_lines("b\n# all\na\n")), digest_of(*parse_lines("a\r\nb")));
}

TEST(LineFaults, ItemsBeyondTheLimitOfAMachineAreAFault) {
    LineCondition condition;
    condition.owned = kLinesMax;
    EXPECT_EQ(LineFaults().update(kStart, condition), "");
    ++condition.owned;
    EXPECT_NE(LineFaults().update(kStart, condition).find("1 run nowhere"), std::string::npos);
}

TEST(LineFaults, TheNamesOfAThousandLongItemsFitIntoAReport) {
    LineCondition condition;
    condition.failing["exit code 1"].assign(kLinesMax, std::string(5000, '"'));
    const Document details = details_of(condition);
    EXPECT_LT(details.dump().size(), 60'000U);
    EXPECT_GT(details["failing"][0]["more"], 0);
}

}  // namespace
}  // namespace memberd::failover
