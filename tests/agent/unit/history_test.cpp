// The past events that an agent keeps in memory and in events.jsonl.
#include "membership/agent/events/history.hpp"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <random>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "membership/agent/events/history_pages.hpp"
#include "membership/agent/events/tag_changes.hpp"
#include "tests/support/unit/quiet_log.hpp"

namespace memberd {
namespace {

class HistoryTest : public ::testing::Test {
  public:
    HistoryTest() {
        std::string name = "/tmp/memberd-history-XXXXXX";
        EXPECT_NE(::mkdtemp(name.data()), nullptr);
        folder_ = name;
    }

    ~HistoryTest() override { std::filesystem::remove_all(folder_); }

    static std::string time_of(int second) {
        return "2026-01-02T03:" + std::to_string(10 + second / 60) + ":" +
               std::to_string(10 + second % 50) + ".000000Z";
    }

    static Event death(const std::string& name, int second) {
        Event event;
        event.seq = static_cast<std::uint64_t>(second);
        event.time = time_of(second);
        event.type = EventType::Dead;
        event.member = MemberInfo{};
        event.member->name = name;
        return event;
    }

    static std::vector<std::string> names(const History& history,
                                          const std::string& since = "",
                                          std::size_t last = History::kEventsMax) {
        std::vector<std::string> found;
        for (const auto& event : history.find(since, last)) {
            found.push_back(Document::from_msgpack(event.bytes())["member"]["name"]);
        }
        return found;
    }

    using Names = std::vector<std::string>;

    std::string folder_;
};

TEST(InstanceTagChanges, AreOnlyEventsThatChangeNothingElse) {
    MemberInfo member;
    member.name = "ash";
    member.services.resize(2);
    ServiceInstance& first = member.services[0];
    ServiceInstance& second = member.services[1];
    second.number = 2;
    const SharedMembers before(Members{{"ash", member}});
    std::vector<Event> events;
    const auto add = [&](const std::optional<ServiceInstance>& instance) {
        Event& event = events.emplace_back();
        event.seq = events.size();
        event.type = instance ? EventType::Service : EventType::Updated;
        event.member = member;
        event.instance = instance;
        return event.seq;
    };

    first.tags = second.tags = {{"load", "1"}};
    std::set<std::uint64_t> expected{add(first), add(second)};
    add(first);  // an ejection
    first.tags = {{"load", "2"}};
    first.state = ServiceState::Draining;
    add(first);
    first.tags.clear();
    expected.insert(add(first));
    member.tags = {{"rack", "7"}};
    second.state = ServiceState::Draining;
    add(std::nullopt);
    second.tags.clear();
    second.state = ServiceState::Ready;
    add(second);
    second.tags = {{"load", "3"}};
    add(second);
    events.back().service_change = ServiceChange::Started;

    EXPECT_EQ(instance_tag_changes(before, events), expected);
}

TEST_F(HistoryTest, FindsTheLatestEventsAndThoseSinceATime) {
    History history("", 100, tests::quiet_log());
    history.add({death("ash", 1), death("elm", 2)});
    history.add({death("oak", 3)});
    history.wait();

    EXPECT_EQ(names(history), (Names{"ash", "elm", "oak"}));
    EXPECT_EQ(names(history, "", 2), (Names{"elm", "oak"}));
    EXPECT_EQ(names(history, time_of(3)), Names{"oak"});
    EXPECT_EQ(names(history, time_of(4)), Names{});
}

TEST_F(HistoryTest, AClockThatHasSteppedBackHidesNoEarlierEvent) {
    History history("", 100, tests::quiet_log());
    Event misdated = death("elm", 4);
    misdated.time = time_of(1);
    history.add({death("ash", 3), misdated, death("oak", 5)});
    history.wait();

    EXPECT_EQ(names(history, time_of(2)), (Names{"ash", "oak"}));
}

TEST(EventPacker, UnpacksTheSameBytesAfterAnyEditsAlthoughTheirBaseIsDropped) {
    std::mt19937 random(1);
    EventPacker packer;
    local::MessageBytes bytes;
    std::vector<std::pair<PackedEvent, local::MessageBytes>> kept;
    for (int i = 0; i < 1500; ++i) {
        const PackedEvent packed = packer.pack("ash", bytes);
        if (i % 3 != 2) {
            kept.emplace_back(packed, bytes);
        }
        auto place = bytes.begin() + static_cast<std::ptrdiff_t>(random() % (bytes.size() + 1));
        place = bytes.erase(place, place + std::min<std::ptrdiff_t>(i % 5, bytes.end() - place));
        const auto value = static_cast<std::uint8_t>(random());
        bytes.insert(place, random() % 7, value);
    }

    std::size_t whole_bytes = 0;
    std::size_t packed_bytes = 0;
    for (const auto& [packed, original] : kept) {
        ASSERT_EQ(packed.bytes(), original);
        whole_bytes += packed.size();
        packed_bytes += packed.packed_size();
    }
    EXPECT_LT(packed_bytes, whole_bytes / 3);
}

TEST(HistoryPages, AreThoseOfAReplyThatIsEncodedAtOnce) {
    using Sizes = std::vector<std::size_t>;
    for (const Sizes& sizes :
         {Sizes{}, Sizes{9}, Sizes(5, 100'000), Sizes{200'000, 200'000, 300'000}}) {
        EventPacker packer;
        std::vector<local::MessageBytes> whole;
        std::vector<PackedEvent> packed;
        for (const std::size_t size : sizes) {
            whole.push_back(Document::to_msgpack(Document(std::string(size + whole.size(), 'x'))));
            packed.push_back(packer.pack("", whole.back()));
        }

        const HistoryPages pages(packed);

        const auto expected = local::encode_elements(0, whole);
        ASSERT_EQ(pages.size(), expected.size());
        for (std::size_t i = 0; i < pages.size(); ++i) {
            EXPECT_TRUE(pages[i] == expected[i]) << "page " << i << " of " << pages.size();
        }
    }
}

TEST_F(HistoryTest, TellsWhereItBeginsAndThatItIsLoaded) {
    EXPECT_EQ(History("", 2, tests::quiet_log()).info(),
              (Document{{"loading", false}, {"lines_read", 0}, {"begins", nullptr}}));
    History(folder_, 2, tests::quiet_log()).add({death("a", 1), death("b", 2), death("c", 3)});

    History history(folder_, 2, tests::quiet_log());
    history.wait();

    EXPECT_EQ(history.info(),
              (Document{{"loading", false}, {"lines_read", 3}, {"begins", time_of(2)}}));
}

TEST_F(HistoryTest, APauseIsInTheInfoUntilALastingEventSavesIt) {
    const Document pause{{"from", time_of(1)}, {"to", time_of(15)}};
    {
        History history(folder_, 10, tests::quiet_log());
        history.add_pause(wall_time_in(time_of(1)), wall_time_in(time_of(15)));
        history.add({death("churn", 16)}, {16});
        history.wait();
        EXPECT_EQ(history.info()["pauses"], Document::array({pause}));

        history.add({death("a", 17), death("b", 18)});
        history.wait();
        EXPECT_FALSE(history.info().contains("pauses"));
    }

    History history(folder_, 10, tests::quiet_log());
    history.wait();

    const auto events = history.find("", 2);
    ASSERT_EQ(events.size(), 2U);
    EXPECT_EQ(Document::from_msgpack(events[0].bytes())["pauses"], Document::array({pause}));
    EXPECT_FALSE(Document::from_msgpack(events[1].bytes()).contains("pauses"));
}

TEST_F(HistoryTest, ManyPausesWithoutAnEventLengthenTheLast) {
    History history("", 10, tests::quiet_log());
    for (int second = 0; second < 40; second += 2) {
        history.add_pause(wall_time_in(time_of(second)), wall_time_in(time_of(second + 1)));
    }
    history.wait();

    const Document pauses = history.info()["pauses"];
    ASSERT_EQ(pauses.size(), 8U);
    EXPECT_EQ(pauses.back()["from"], time_of(14));
    EXPECT_EQ(pauses.back()["to"], time_of(39));
    EXPECT_EQ(pauses.back()["cause"], "several");
}

TEST_F(HistoryTest, IsWrittenAgainWhenTheDiskIsBack) {
    const std::string disk = folder_ + "/disk";
    {
        History history(disk, 100, tests::quiet_log());
        history.add({death("ash", 1)});
        history.wait();
        std::filesystem::create_directory(disk);
        history.add({death("elm", 2)});
        history.wait();
    }
    History next(disk, 100, tests::quiet_log());
    next.wait();

    EXPECT_EQ(names(next), Names{"elm"});
}

TEST_F(HistoryTest, SurvivesARestartAndADamagedFile) {
    {
        History history(folder_, 100, tests::quiet_log());
        history.add({death("ash", 1), death("elm", 2)});
    }
    {
        std::ofstream file(folder_ + "/events.jsonl", std::ios::app);
        file << R"({"seq":3,"time":"2026-01-0)";  // The disk was full, or the power failed.
    }
    {
        History history(folder_, 100, tests::quiet_log());
        history.add({death("oak", 4)});
        history.wait();
        EXPECT_EQ(names(history), (Names{"ash", "elm", "oak"}));
    }
    History history(folder_, 100, tests::quiet_log());
    history.wait();
    EXPECT_EQ(names(history), (Names{"ash", "elm", "oak"}));
}

TEST_F(HistoryTest, KeepsALimitedNumberOfEventsInMemoryAndOnTheDisk) {
    {
        History history(folder_, 100, tests::quiet_log());
        for (int second = 0; second < 250; ++second) {
            history.add({death("ash", second)});
        }
        history.wait();
        EXPECT_EQ(names(history).size(), 100U);
    }
    EXPECT_TRUE(std::filesystem::exists(folder_ + "/events.1.jsonl"));
    History history(folder_, 100, tests::quiet_log());
    history.wait();
    EXPECT_EQ(names(history).size(), 100U);
}

TEST_F(HistoryTest, SumsUpWhatMovedInAllPartsOfARingEvent) {
    Event first;
    first.time = time_of(1);
    first.type = EventType::Ring;
    first.parts = 2;
    constexpr std::uint64_t kQuarter = std::uint64_t{1} << 62U;
    first.moved = {{0, kQuarter, "ash", "elm"}};
    Event second = first;
    second.part = 2;
    second.moved = {{kQuarter, 2 * kQuarter, "ash", "elm"}, {2 * kQuarter, 3 * kQuarter, "a", "b"}};
    History history("", 100, tests::quiet_log());
    history.add({first, second});
    history.wait();

    const auto found = history.find("", 10);
    ASSERT_EQ(found.size(), 1U);
    const Document ring = Document::from_msgpack(found[0].bytes());
    EXPECT_DOUBLE_EQ(ring["moved_share"].get<double>(), 0.75);
    EXPECT_EQ(ring["transfers"][0], (Document{{"from", "ash"}, {"to", "elm"}, {"share", 0.5}}));
    EXPECT_FALSE(ring.contains("moved"));
}

}  // namespace
}  // namespace memberd
