// What the history keeps of routine churn, and of the faults among it.
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "cli/commands/former_member.hpp"
#include "cli/commands/past_members.hpp"
#include "membership/agent/events/churn_filter.hpp"
#include "membership/agent/events/history.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/os/text_lines.hpp"
#include "tests/support/unit/quiet_log.hpp"

namespace memberd {
namespace {

class ChurnTest : public ::testing::Test {
  public:
    static constexpr std::size_t kEventsMax = 200;

    ChurnTest() {
        EXPECT_NE(::mkdtemp(folder.data()), nullptr);
        restart();
        arrive(member_named("self", {}));
    }

    ~ChurnTest() override {
        history.reset();
        std::filesystem::remove_all(folder);
    }

    static MemberInfo member_named(const std::string& name, const std::vector<std::string>& runs) {
        MemberInfo member;
        member.name = name;
        member.id = hex16(std::hash<std::string>()(name));
        member.address = "10.0.0.1:7747";
        for (const std::string& service : runs) {
            ServiceInstance& instance = member.services.emplace_back();
            instance.service = service;
            instance.number = 1;
            instance.port = 8000;
        }
        return member;
    }

    static MemberInfo ephemeral(const std::string& name,
                                const std::vector<std::string>& runs = {"a", "b", "c"}) {
        MemberInfo member = member_named(name, runs);
        member.tags["memberd-ephemeral"] = "600";
        return member;
    }

    Event& add(EventType type, std::optional<MemberInfo> member = {}) {
        Event& event = batch.emplace_back();
        event.seq = view.seq() + batch.size();
        event.time = rfc3339(clock_start + std::chrono::seconds(view.seq()));
        event.type = type;
        event.member = std::move(member);
        return event;
    }

    void publish() {
        const SharedMembers before = view.members();
        for (const Event& event : batch) {
            view.apply(event);
            published.push_back(to_document(event));
        }
        history->add(batch, filter.select(before, batch));
        history->wait();
        batch.clear();
    }

    void arrive(const MemberInfo& member) {
        MemberInfo so_far = member;
        so_far.services.clear();
        add(EventType::Alive, so_far);
        for (const ServiceInstance& instance : member.services) {
            so_far.services.push_back(instance);
            Event& event = add(EventType::Service, so_far);
            event.instance = instance;
            event.service_change = ServiceChange::Started;
        }
        publish();
    }

    void end(const std::string& name, MemberState state) {
        MemberInfo member = *view.find(name);
        member.state = state;
        member.services.clear();
        add(event_type(state), member);
        if (state == MemberState::Left) {
            add(EventType::Forgotten, member);
        }
        publish();
    }

    // Six events each. A permanent member runs the same services, so there is no outage.
    void churn(int count) {
        if (view.find("base") == nullptr) {
            arrive(member_named("base", {"a", "b", "c"}));
        }
        for (int i = 0; i < count; ++i) {
            const std::string name = "e" + std::to_string(view.seq());
            arrive(ephemeral(name));
            end(name, MemberState::Left);
        }
    }

    void restart() {
        history.reset();
        history = std::make_unique<History>(folder, kEventsMax, tests::quiet_log());
        history->wait();
    }

    [[nodiscard]] Document kept() const {
        Document events = Document::array();
        for (const auto& bytes : history->find("", History::kEventsMax)) {
            events.push_back(Document::from_msgpack(bytes));
        }
        return events;
    }

    // The types of the kept events about a member; with an empty name, of those about none.
    [[nodiscard]] std::string types_of(const std::string& name) const {
        std::string types;
        for (const Document& event : kept()) {
            if (text_at(at(event, "member"), "name") == name) {
                types += (types.empty() ? "" : " ") + text_at(event, "type");
            }
        }
        return types;
    }

    std::string folder = "/tmp/memberd-churn-XXXXXX";
    WallTime clock_start{std::chrono::seconds(1'800'000'000)};
    SharedView view;
    ChurnFilter filter{"self"};
    std::unique_ptr<History> history;
    std::vector<Event> batch;
    Document published = Document::array();
};

TEST_F(ChurnTest, EachEventIsTheSameDocumentAfterARestart) {
    churn(2);
    MemberInfo odd = ephemeral("odd", {"a", "a", "b"});
    odd.address = "[fd00::1]:7747";
    odd.zone = "z\"\xc3\xa4";
    odd.weight_milli = 2500;
    odd.phi = 0.25;
    odd.services[0].port = 0;
    odd.services[1].number = 2;
    odd.services[1].host = "db.example";
    odd.services[1].tags = {{"long", std::string(5000, 'x')}};
    odd.services[2].keys.run = 7;
    arrive(odd);
    odd.resting = {"odd/a/2"};
    add(EventType::Service, odd).instance = odd.services[1];
    Event& ended = add(EventType::Service, odd);
    ended.instance = odd.services[2];
    ended.service_change = ServiceChange::Ended;
    ended.member->services.pop_back();
    add(EventType::Link, odd).member->has_broken_link = true;
    publish();
    end("odd", MemberState::Dead);
    EXPECT_EQ(kept().dump(), published.dump());

    restart();

    EXPECT_EQ(kept().dump(), published.dump());
    EXPECT_EQ(text_lines_of_file(folder + "/events.jsonl").size(), 3U) << "self, and base twice";
}

TEST_F(ChurnTest, KeepsItsOrderAcrossRestartsAlthoughTheClockWasSetBack) {
    for (const std::string name : {"ash", "birch", "cedar"}) {
        churn(1);
        arrive(member_named(name, {}));
        clock_start -= std::chrono::hours(1);
        churn(1);
        end(name, MemberState::Dead);
        restart();
        ASSERT_EQ(kept(), published);
    }
}

TEST_F(ChurnTest, AFileHasEachInstanceOfANewcomerOnce) {
    churn(10);

    std::size_t count = 0;
    for (const TextLine& line : text_lines_of_file(folder + "/churn.jsonl")) {
        count += line.text.find("\"service\":\"a\"") == std::string::npos ? 0 : 1;
    }
    EXPECT_EQ(count, 11U);
    EXPECT_LT(std::filesystem::file_size(folder + "/churn.jsonl"), 11 * 1000U);
}

TEST_F(ChurnTest, DeathsOutagesAndLeasesOutlastItAlsoAfterARestart) {
    churn(1);
    arrive(member_named("ash", {}));
    end("ash", MemberState::Dead);
    arrive(ephemeral("spare", {"db"}));
    arrive(ephemeral("last", {"db"}));
    end("spare", MemberState::Left);
    end("last", MemberState::Dead);
    arrive(ephemeral("holder"));
    MemberInfo holder = *view.find("holder");
    holder.tags["memberd-turns"] = "job";
    add(EventType::Updated, holder);
    add(EventType::Updated, holder).member->tags.erase("memberd-turns");
    publish();
    end("holder", MemberState::Left);
    arrive(ephemeral("terminated"));
    add(EventType::Ring);
    end("terminated", MemberState::Dead);
    add(EventType::Ring);
    arrive(ephemeral("spare"));

    churn(100);

    EXPECT_EQ(kept().size(), kEventsMax);
    EXPECT_EQ(kept().back(), published.back());
    EXPECT_EQ(types_of("ash"), "alive dead");
    EXPECT_EQ(types_of("spare"), "service left forgotten alive service") << "the first, and back";
    EXPECT_EQ(types_of("last"), "service dead") << "with the instance that it has lost";
    EXPECT_EQ(types_of("holder"), "service updated updated left forgotten");
    EXPECT_EQ(types_of("terminated"), "");
    EXPECT_EQ(types_of(""), "ring pruned") << "not that of the ephemeral member's death";
    restart();
    EXPECT_EQ(kept().back(), published.back());
    EXPECT_EQ(types_of("ash") + ", " + types_of("last"), "alive dead, dead");
    EXPECT_EQ(types_of("holder"), "updated updated left forgotten");
    EXPECT_EQ(types_of(""), "ring pruned");
}

TEST_F(ChurnTest, FaultsPushOutOlderChurnAndLeaveNoMark) {
    churn(100);
    for (std::size_t i = 0; i < kEventsMax; ++i) {
        arrive(member_named("p" + std::to_string(i), {}));
    }

    EXPECT_EQ(kept(), Document(published.end() - kEventsMax, published.end()));
    restart();
    EXPECT_EQ(kept(), Document(published.end() - kEventsMax, published.end()));
}

TEST_F(ChurnTest, NoMemberListIsRebuiltFromAStretchThatLacksItsChurn) {
    churn(0);
    arrive(ephemeral("old"));
    end("base", MemberState::Dead);
    arrive(member_named("next", {"a", "b", "c"}));
    const auto members_at_death = [this] {
        const Document events = kept();
        const auto death = std::find_if(events.begin(), events.end(),
                                        [](const auto& event) { return event["type"] == "dead"; });
        const auto past = ctl::members_around(
            events, static_cast<std::size_t>(death - events.begin()), view.copy().members());
        return past ? past->before.size() : 0;
    };
    EXPECT_EQ(members_at_death(), 3U);

    end("old", MemberState::Left);
    churn(100);

    EXPECT_EQ(members_at_death(), 0U);
}

TEST_F(ChurnTest, WhySaysThatAFormerMemberMayHaveReturnedInAPrunedStretch) {
    arrive(ephemeral("last", {"db"}));
    end("last", MemberState::Left);
    const Document why{{"last_listed", ctl::former_member("last", kept())}};
    EXPECT_EQ(ctl::pruning_text(why, kept()), "");

    churn(100);

    EXPECT_NE(ctl::pruning_text(why, kept()), "");
}

TEST_F(ChurnTest, ADamagedLineCostsOnlyTheLinesThatReferToIt) {
    churn(3);
    history.reset();
    const std::vector<TextLine> lines = text_lines_of_file(folder + "/churn.jsonl");
    const std::size_t damaged = lines.size() - 10;  // the second start on the second newcomer
    std::ofstream file(folder + "/churn.jsonl");
    for (std::size_t i = 0; i < lines.size(); ++i) {
        file << (i == damaged ? "{\"seq\":" : lines[i].text) << '\n';
    }
    file.close();

    restart();

    published.erase(published.end() - 10, published.end() - 6);
    EXPECT_EQ(kept(), published);
}

TEST_F(ChurnTest, FrequentRingEventsOfChurnAreSummedAndThatOfADeathIsNot) {
    constexpr int kCount = 150;
    const auto move_keys = [this](const std::string& from) {
        add(EventType::Ring).moved = {{0, std::uint64_t{1} << 54U, from, "self"}};
        publish();
    };
    history.reset();
    history = std::make_unique<History>("", History::kEventsMax, tests::quiet_log());
    move_keys("");
    for (int i = 0; i < kCount; ++i) {
        arrive(ephemeral("e" + std::to_string(i), {}));
        move_keys("e");
    }
    arrive(member_named("e1", {}));  // It becomes permanent.
    end("e1", MemberState::Dead);
    move_keys("e1");

    const Document events = kept();
    const auto is_ring = [](const Document& event) { return event["type"] == "ring"; };
    EXPECT_LT(std::count_if(events.begin(), events.end(), is_ring), kCount - 20);
    EXPECT_EQ(events.back()["transfers"],
              Document::parse(R"([{"from": "e1", "to": "self", "share": 0.0009765625}])"));
}

}  // namespace
}  // namespace memberd
