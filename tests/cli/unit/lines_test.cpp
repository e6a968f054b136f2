// `memberctl run --each`: how it reads its file, and which machine runs each work item.
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "cli/run_each/line_file.hpp"
#include "cli/run_each/line_owner.hpp"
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

    const std::vector<std::string> all{"a", "b", "c", "d", "e"};
    LineOwner owner{"web"};
};

TEST_F(LinesOf, AllMachinesTogetherAreEachLineOnce) {
    int sum = 0;
    for (const std::string& name : all) {
        LineOwner each("web");
        EXPECT_FALSE(each.is_known());
        each.update(kStart, view(name, all));
        EXPECT_GT(count(each), 100);
        sum += count(each);
    }
    EXPECT_EQ(sum, 1000);
}

TEST_F(LinesOf, ADeadMachineGoToOthersAtOnce) {
    owner.update(kStart, view("a", {"a", "b"}));
    View after = view("a", {"a"});
    owner.update(kStart + 1ms, after);
    EXPECT_EQ(count(owner), 1000);
}

TEST_F(LinesOf, AMachineStayWhileItsAgentRestarts) {
    owner.update(kStart, view("a", all));
    const int before = count(owner);
    const Instant back = kStart + 20s;

    owner.update(back, view("a", {}, {"a"}, 2));  // The agent doesn't know its own instance yet.
    EXPECT_EQ(count(owner), before);
    owner.update(back, view("a", {"a"}, {}, 2));
    EXPECT_EQ(count(owner), before);
    owner.update(
        back, view("a", {"a", "b", "c"}, {"d", "e"}, 2));  // It knows d and e, but not all of them.
    EXPECT_EQ(count(owner), before);
    EXPECT_EQ(owner.wake_at(), back + LineOwner::kFinding);
    owner.update(back, view("a", all, {}, 2));
    EXPECT_EQ(count(owner), before);
    EXPECT_EQ(owner.wake_at(), kNever);

    owner.update(back + 1s, view("a", {"a", "b", "c"}, {"d", "e"}, 2));
    EXPECT_GT(count(owner), before) << "from now on, the agent knows what has ended";
}

TEST_F(LinesOf, AMachineThatIsNotBackAfterAWhileGoToOthers) {
    owner.update(kStart, view("a", {"a", "b"}));
    owner.update(kStart + 1s, view("a", {"a"}, {}, 2));
    EXPECT_LT(count(owner), 1000);
    owner.update(owner.wake_at(), view("a", {"a"}, {}, 2));
    EXPECT_EQ(count(owner), 1000);
}

TEST_F(LinesOf, AMachineWaitUntilItsAgentHasFoundTheOthers) {
    View alone = view("a", {"a"});
    alone.set_problem({ProblemKind::Alone, "it knows no other member yet"});
    owner.update(kStart, alone);
    EXPECT_FALSE(owner.is_known());
    owner.update(owner.wake_at(), alone);
    EXPECT_EQ(count(owner), 1000) << "there are no others";
}

TEST_F(LinesOf, AMachineThatOthersHaveReplacedComeBackWithTheNextNews) {
    owner.update(kStart, view("a", {"a", "b"}));
    EXPECT_EQ(owner.others().size(), 1U);
    owner.leave();
    EXPECT_FALSE(owner.is_known());
    EXPECT_EQ(count(owner), 0);
    owner.update(kStart + 1s, view("a", {"b"}));
    EXPECT_FALSE(owner.is_known()) << "it isn't registered again";
    owner.update(kStart + 2s, view("a", {"a", "b"}));
    EXPECT_GT(count(owner), 0);
}

}  // namespace
}  // namespace memberd::failover
