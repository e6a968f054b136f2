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
#include "cli/commands/shown_event.hpp"
#include "cli/commands/why_service.hpp"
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
        const auto routine = filter.select(before, batch);
        history->add(batch, routine, filter.take_closed_gaps());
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

    // Changes the member's instances of these services at once, as the agent announces that.
    void change(const std::string& name, const std::vector<std::string>& runs, ServiceState state) {
        MemberInfo member = *view.find(name);
        for (ServiceInstance instance : member_named(name, runs).services) {
            instance.state = state;
            const auto known = std::erase_if(member.services, [&](const ServiceInstance& one) {
                return one.is_same_place(instance);
            });
            Event& event = add(EventType::Service);
            event.instance = instance;
            event.service_change = ServiceChange::Ended;
            if (state != ServiceState::Ended) {
                member.services.push_back(instance);
                event.service_change = known > 0 ? ServiceChange::Changed : ServiceChange::Started;
            }
        }
        for (Event& event : batch) {
            event.member = member;
        }
        publish();
    }

    void set_tags(const std::string& name, const std::map<std::string, std::string>& tags) {
        add(EventType::Updated, *view.find(name)).member->tags = tags;
        publish();
    }

    // Deploys a service so often that the events replace both files of churn.
    void deploy() {
        for (const std::string name : {"web1", "web2"}) {
            arrive(member_named(name, {"web"}));
        }
        for (std::size_t i = 0; i < kEventsMax / 2; ++i) {
            for (const ServiceState state : {ServiceState::Draining, ServiceState::Ended,
                                             ServiceState::Unhealthy, ServiceState::Ready}) {
                change(i % 2 == 0 ? "web1" : "web2", {"web"}, state);
            }
        }
    }

    void restart() {
        history.reset();
        history = std::make_unique<History>(folder, kEventsMax, tests::quiet_log());
        history->wait();
    }

    [[nodiscard]] Document kept() const {
        Document events = Document::array();
        for (const auto& event : history->find("", History::kEventsMax)) {
            events.push_back(Document::from_msgpack(event.bytes()));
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
        count += !line.text.contains("\"service\":\"a\"") ? 0 : 1;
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

TEST_F(ChurnTest, ADeathAndTheServicesThatItTookOutlastDeploysWhoseLatestStayWhole) {
    arrive(member_named("elm", {"db"}));
    arrive(member_named("ash", {"db"}));
    change("ash", {"db"}, ServiceState::Ended);
    set_tags("ash", {{"rack", "7"}});
    change("ash", {"db"}, ServiceState::Ready);
    end("ash", MemberState::Dead);

    deploy();
    restart();

    EXPECT_EQ(types_of("ash"), "alive service updated service dead");
    const Document events = kept();
    ASSERT_EQ(events.size(), kEventsMax);
    EXPECT_TRUE(
        std::equal(events.end() - kEventsMax / 2, events.end(), published.end() - kEventsMax / 2));
}

TEST_F(ChurnTest, AnOutageOutlastsDeploysAlsoIfAnotherInstanceChangesWithIt) {
    arrive(member_named("elm", {"logs"}));
    arrive(member_named("ash", {"db", "logs"}));
    change("ash", {"db", "logs"}, ServiceState::Unhealthy);
    const Document outage = published.back();
    change("ash", {"db"}, ServiceState::Ready);
    const Document recovery = published.back();

    deploy();
    restart();

    const Document events = kept();
    EXPECT_EQ(std::ranges::count(events, outage), 1);
    EXPECT_EQ(std::ranges::count(events, recovery), 1);
}

TEST_F(ChurnTest, TheRestartOfAnOnlyInstanceIsAnOutageUnlessItIsDrainedAndBackInAMinute) {
    const auto interrupt = [this](const std::string& name, const std::vector<ServiceState>& states,
                                  int gap_s) {
        arrive(member_named(name, {name}));
        for (const ServiceState state : states) {
            change(name, {name}, state);
            --gap_s;  // Each event takes a second.
        }
        clock_start += std::chrono::seconds(gap_s);
        change(name, {name}, ServiceState::Ready);
    };
    interrupt("quick", {ServiceState::Draining, ServiceState::Ended}, 60);
    interrupt("slow", {ServiceState::Draining, ServiceState::Ended}, 61);
    interrupt("crashed", {ServiceState::Ended}, 2);
    interrupt("drained", {ServiceState::Draining}, 2);
    restart();
    EXPECT_EQ(kept(), published);

    deploy();

    EXPECT_EQ(types_of("quick"), "alive service");
    restart();
    EXPECT_EQ(types_of("quick"), "alive service");
    for (const std::string name : {"slow", "crashed", "drained"}) {
        EXPECT_EQ(types_of(name), "alive service service service") << name;
    }
}

TEST_F(ChurnTest, ACrashIsAnOutageAlsoIfTheInstanceHadArrivedWithTheEndOfItsPredecessor) {
    arrive(member_named("ash", {"db"}));
    change("ash", {"db"}, ServiceState::Draining);
    MemberInfo ash = *view.find("ash");
    const ServiceInstance drained = ash.services[0];
    ash.services[0].state = ServiceState::Ready;
    ash.services[0].number = 2;
    const auto announce = [&](const ServiceInstance& instance, ServiceChange what) {
        Event& event = add(EventType::Service, ash);
        event.instance = instance;
        event.service_change = what;
    };
    const ServiceInstance successor = ash.services[0];
    announce(drained, ServiceChange::Ended);
    announce(successor, ServiceChange::Started);
    publish();
    ash.services.clear();
    announce(successor, ServiceChange::Ended);
    publish();
    const Document crash = published.back();

    deploy();

    const Document events = kept();
    EXPECT_EQ(std::ranges::count(events, crash), 1);
}

TEST_F(ChurnTest, AProgramThatEndsWithoutAReportIsPartOfADeployButOneThatFailsIsNot) {
    for (const std::string kind : {"gone", "own"}) {
        arrive(member_named(kind, {}));
        set_tags(kind, {{"memberd-failed-1", kind + " 1 2026-01-02T03:04:05Z web/killed"}});
        set_tags(kind, {});
    }

    deploy();

    EXPECT_EQ(types_of("gone"), "alive");
    EXPECT_EQ(types_of("own"), "alive updated updated");
}

TEST_F(ChurnTest, TheTermOfALeaseOutlastsDeploysAlthoughItsEndArrivesLate) {
    for (const std::string name : {"ash", "elm"}) {
        arrive(member_named(name, {}));
        set_tags(name, {{"memberd-turns", "db"}});
        change(name, {"db"}, ServiceState::Ready);
    }
    set_tags("ash", {});
    change("ash", {"db"}, ServiceState::Ended);
    const auto ended = ctl::time_at(published.back(), "time");

    deploy();
    restart();

    const auto terms = ctl::terms_of("db", ctl::read_events(kept()));
    ASSERT_EQ(terms.size(), 2U);
    EXPECT_TRUE(terms[0].end == ended);
    EXPECT_EQ(terms[1].member, "elm");
}

TEST_F(ChurnTest, TheRestartOfAStandbyAndTheEndOfAHoldArePartOfADeploy) {
    MemberInfo ash = member_named("ash", {"cache"});
    ash.services[0].state = ServiceState::Ended;
    arrive(ash);
    set_tags("ash", {{"memberd-waits", "db"}, {"memberd-renews", "yes"}});
    set_tags("ash", {});
    add(EventType::Updated, ash).member->services.clear();
    publish();

    deploy();

    EXPECT_EQ(types_of("ash"), "alive service");
}

TEST_F(ChurnTest, AMemberListHasNoInstanceWhoseEndWasDropped) {
    arrive(member_named("ash", {"db"}));
    arrive(member_named("elm", {"db"}));
    change("elm", {"db"}, ServiceState::Ended);
    deploy();
    end("ash", MemberState::Dead);

    const auto past =
        ctl::members_around(ctl::read_events(kept()), kEventsMax - 1, view.copy().members());

    ASSERT_TRUE(past);
    EXPECT_EQ(past->before.at("ash").services.size(), 1U);
    EXPECT_EQ(past->before.at("elm").services.size(), 0U);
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
        const auto death =
            std::ranges::find_if(events, [](const auto& event) { return event["type"] == "dead"; });
        const auto past = ctl::members_around(ctl::read_events(events),
                                              static_cast<std::size_t>(death - events.begin()),
                                              view.copy().members());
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
    const Document why{{"last_listed", ctl::former_member("last", ctl::read_events(kept()))}};
    EXPECT_EQ(ctl::pruning_text(why, ctl::read_events(kept())), "");

    churn(100);

    EXPECT_NE(ctl::pruning_text(why, ctl::read_events(kept())), "");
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
    EXPECT_LT(std::ranges::count_if(events, is_ring), kCount - 20);
    EXPECT_EQ(events.back()["transfers"],
              Document::parse(R"([{"from": "e1", "to": "self", "share": 0.0009765625}])"));
}

}  // namespace
}  // namespace memberd
