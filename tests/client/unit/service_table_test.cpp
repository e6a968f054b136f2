// The answers of a service's table, and its pickers.
#include "membership/service_table.hpp"

#include <map>
#include <stdexcept>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "detector/base/random.hpp"
#include "tests/support/unit/service_samples.hpp"

namespace memberd {
namespace {

using ::testing::ElementsAre;

ServiceTable table_of(const std::vector<MemberInfo>& members) {
    return ServiceTable().updated(sample_view(members), "web");
}

std::string name_or_nobody(const ServiceTable::Entry& entry) {
    return entry == nullptr ? "nobody" : entry->name;
}

// How often each instance is picked.
std::map<std::string, int> picks(int count,
                                 const std::function<ServiceTable::Entry(std::uint64_t)>& pick) {
    Random random(7);
    std::map<std::string, int> picked;
    for (int i = 0; i < count; ++i) {
        ++picked[name_or_nobody(pick(random.next()))];
    }
    return picked;
}

TEST(ServiceTable, KnowsWhereAnInstanceIs) {
    const auto entry = table_of({sample_member("ash", {sample_instance(2)})}).find("ash/web/2");
    ASSERT_NE(entry, nullptr);
    EXPECT_EQ(entry->address, "192.0.2.1:8002");
    EXPECT_EQ(entry->host, "192.0.2.1");
    EXPECT_EQ(entry->member, "ash");
}

TEST(ServiceTable, AnIPv6HostHasNoBrackets) {
    MemberInfo member = sample_member("ash", {sample_instance(1)});
    member.address = "[2001:db8::1]:7747";
    const auto entry = table_of({member}).find("ash/web/1");
    EXPECT_EQ(entry->address, "[2001:db8::1]:8001");
    EXPECT_EQ(entry->host, "2001:db8::1");
}

TEST(ServiceTable, WithoutInstancesNobodyAnswers) {
    const ServiceTable table = table_of({sample_member("ash", {})});
    EXPECT_EQ(table.owner(1), nullptr);
    EXPECT_TRUE(table.owners(1, 3).empty());
    EXPECT_EQ(table.pick_in_turn(0), nullptr);
    EXPECT_EQ(table.pick_by_weight(0), nullptr);
    EXPECT_EQ(table.pick_less_busy(0), nullptr);
    EXPECT_EQ(table.pick_by_key(0), nullptr);
}

TEST(ServiceTable, AnInstanceWithoutKeysStillGetsRequests) {
    ServiceInstance keyless = sample_instance(1, ServiceState::Ready, 0);
    keyless.requests_milli = 1000;
    const ServiceTable table =
        table_of({sample_member("ash", {keyless}), sample_member("elm", {sample_instance(1)})});
    EXPECT_EQ(picks(200, [&](auto random) { return table.pick_by_weight(random); }).size(), 2U);
    EXPECT_EQ(picks(200, [&](auto random) { return table.owner(random); }).size(), 1U);

    const ServiceTable alone = table_of({sample_member("ash", {keyless})});
    EXPECT_EQ(name_or_nobody(alone.pick_by_key(7)), "ash/web/1");
}

TEST(ServiceTable, EveryPickerChoosesOnlyReadyInstances) {
    const ServiceTable table = table_of({
        sample_member("ash", {sample_instance(1, ServiceState::Draining), sample_instance(2)}),
        sample_member("birch", {sample_instance(1, ServiceState::Unhealthy)}),
        sample_member("cedar", {sample_instance(1, ServiceState::Ended), sample_instance(2)}),
        sample_member("elm", {sample_instance(1, ServiceState::Ready, 0)}),
    });
    for (const auto& picked : {
             picks(200, [&](auto random) { return table.pick_in_turn(random); }),
             picks(200, [&](auto random) { return table.pick_by_weight(random); }),
             picks(200, [&](auto random) { return table.pick_less_busy(random); }),
             picks(200, [&](auto random) { return table.pick_by_key(random); }),
         }) {
        ASSERT_EQ(picked.size(), 2U);
        EXPECT_TRUE(picked.contains("ash/web/2"));
        EXPECT_TRUE(picked.contains("cedar/web/2"));
    }
    EXPECT_EQ(table.ring().members().size(), 6U) << "all of them keep their keys";
}

TEST(ServiceTable, InstancesOnSuspectedMembersAreTheLastChoice) {
    const auto suspected = sample_member("ash", {sample_instance(1)}, MemberState::Suspect);
    EXPECT_EQ(table_of({suspected}).pick_in_turn(0)->name, "ash/web/1");
    const ServiceTable both = table_of({suspected, sample_member("elm", {sample_instance(1)})});
    EXPECT_EQ(both.pick_in_turn(0)->name, "elm/web/1");
    EXPECT_EQ(both.pick_in_turn(1)->name, "elm/web/1");
}

// Three zones with four instances each. In "a", where this machine is, `ready` are ready.
ServiceTable table_of_zones(int ready, const std::string& agent = "a-1") {
    std::vector<MemberInfo> members;
    for (const std::string zone : {"a", "b", "c"}) {
        for (int i = 1; i <= 4; ++i) {
            const bool is_ready = zone != "a" || i <= ready;
            members.push_back(sample_member(
                zone + "-" + std::to_string(i),
                {sample_instance(1, is_ready ? ServiceState::Ready : ServiceState::Unhealthy)}));
            members.back().zone = zone;
        }
    }
    View view = sample_view(members);
    view.set_agent(agent);
    return ServiceTable().updated(view, "web");
}

TEST(ServiceTable, RequestsStayNearIfTheOwnZoneHasEnoughInstances) {
    const ServiceTable table = table_of_zones(2);  // The fair share is 10 / 3.
    for (const auto& picked : {
             picks(500, [&](auto random) { return table.near().pick_in_turn(random); }),
             picks(500, [&](auto random) { return table.near().pick_by_weight(random); }),
             picks(500, [&](auto random) { return table.near().pick_less_busy(random); }),
             picks(500, [&](auto random) { return table.near().pick_by_key(random); }),
         }) {
        EXPECT_EQ(picked.size(), 2U);
        EXPECT_TRUE(picked.contains("a-1/web/1") && picked.contains("a-2/web/1"));
    }
    const auto anywhere = [](const ServiceTable& from) {
        return picks(500, [&](auto random) { return from.pick_by_weight(random); }).size();
    };
    EXPECT_EQ(anywhere(table), 10U) << "without the option, nothing changes";
    EXPECT_EQ(anywhere(table_of_zones(1).near()), 9U) << "one would be overloaded";
    EXPECT_EQ(anywhere(table_of_zones(0).near()), 8U);
    EXPECT_EQ(anywhere(table_of_zones(4, "").near()), 12U) << "the view names no agent";
}

TEST(ServiceTable, TwiceTheWeightGetsTwiceTheRequests) {
    const ServiceTable table = table_of({sample_member(
        "ash", {sample_instance(1), sample_instance(2, ServiceState::Ready, 2000)})});
    auto picked = picks(3000, [&](auto random) { return table.pick_by_weight(random); });
    EXPECT_NEAR(picked["ash/web/1"], 1000, 100);
    EXPECT_NEAR(picked["ash/web/2"], 2000, 100);
}

TEST(ServiceTable, RequestsInFlightEvenOut) {
    const ServiceTable table = table_of({
        sample_member("ash", {sample_instance(1), sample_instance(2)}),
        sample_member("birch", {sample_instance(1), sample_instance(2, ServiceState::Ready, 2000)}),
    });
    Random random(7);
    std::vector<Picked> in_flight;
    in_flight.reserve(500);
    for (int i = 0; i < 500; ++i) {
        in_flight.emplace_back(table.pick_less_busy(random.next()));
    }
    for (const auto& entry : table.entries()) {
        EXPECT_NEAR(static_cast<double>(entry->load->of_instance), entry->weight_milli / 10.0, 15)
            << entry->name;
    }
    in_flight.clear();
    EXPECT_EQ(table.entries().front()->load->of_instance, 0U);
    EXPECT_EQ(table.entries().front()->load->of_service->load(), 0U);
}

TEST(ServiceTable, AKeyStaysWithItsOwnerUntilThatIsBusy) {
    const ServiceTable table = table_of(
        {sample_member("ash", {sample_instance(1)}), sample_member("birch", {sample_instance(1)})});
    const std::uint64_t key = ring_key_hash("user:4711");
    const Picked first(table.pick_by_key(key));
    EXPECT_EQ(first->name(), table.owner(key)->name);

    const Picked second(table.pick_by_key(key));
    const Picked third(table.pick_by_key(key));

    EXPECT_EQ(second->name(), first->name()) << "1.25 * 2 / 2, rounded up, is 2";
    EXPECT_NE(third->name(), first->name());
}

TEST(ServiceTable, NewsKeepsTheRequestsInFlight) {
    const auto before = table_of({sample_member("ash", {sample_instance(1)})});
    const Picked request(before.pick_in_turn(0));

    const auto after = before.updated(
        sample_view({sample_member("ash", {sample_instance(1, ServiceState::Draining)})}), "web");

    EXPECT_FALSE(after.is_same(before));
    EXPECT_EQ(after.find("ash/web/1")->load->of_instance, 1U);
    EXPECT_EQ(request->state(), ServiceState::Ready);
}

// Fails this many requests in a row, at this time.
void fail(const ServiceTable& table,
          const std::string& name,
          int count,
          InstanceLoad::Clock::time_point when) {
    for (int i = 0; i < count; ++i) {
        table.find(name)->load->failed(when);
    }
}

TEST(ServiceTable, AnInstanceWhoseRequestsFailRestsButNeverMoreThanHalfDo) {
    const View view = sample_view({sample_member(
        "ash", {sample_instance(1), sample_instance(2), sample_instance(3), sample_instance(4)})});
    ServiceTable table = ServiceTable().updated(view, "web");
    const auto picked = [&] {
        EXPECT_TRUE(table.has_new_rests());
        table = table.updated(view, "web");
        EXPECT_FALSE(table.has_new_rests());
        std::vector<std::string> names;
        for (const auto& [name, count] :
             picks(200, [&](auto random) { return table.pick_by_key(random); })) {
            names.push_back(name);
        }
        EXPECT_EQ(picks(200, [&](auto random) { return table.pick_less_busy(random); }).size(),
                  names.size());
        return names;
    };
    const auto now = InstanceLoad::Clock::now();

    fail(table, "ash/web/1", 2, now);
    EXPECT_FALSE(table.has_new_rests()) << "two failures may be chance";
    table.find("ash/web/1")->load->succeeded(now);
    fail(table, "ash/web/1", 2, now);
    EXPECT_FALSE(table.has_new_rests()) << "a request that ends well begins the count anew";

    fail(table, "ash/web/1", 1, now);
    EXPECT_THAT(picked(), ElementsAre("ash/web/2", "ash/web/3", "ash/web/4"));
    EXPECT_EQ(table.ring().members().size(), 4U) << "it keeps its keys";
    fail(table, "ash/web/2", 3, now + std::chrono::seconds(1));
    fail(table, "ash/web/3", 3, now + std::chrono::seconds(1));
    EXPECT_THAT(picked(), ElementsAre("ash/web/1", "ash/web/4")) << "the first comes back early";
}

TEST(ServiceTable, AnInstanceThatFailsAgainRestsForTwiceAsLong) {
    const ServiceTable table = table_of({sample_member("ash", {sample_instance(1)})});
    InstanceLoad& load = *table.find("ash/web/1")->load;
    const auto start = InstanceLoad::Clock::now();
    fail(table, "ash/web/1", 3, start);
    EXPECT_EQ(load.rests_until() - start, std::chrono::seconds(5));
    fail(table, "ash/web/1", 9, start + std::chrono::seconds(4));
    EXPECT_EQ(load.rests_until() - start, std::chrono::seconds(5)) << "it rests already";

    fail(table, "ash/web/1", 1, start + std::chrono::seconds(6));
    EXPECT_EQ(load.rests_until() - start, std::chrono::seconds(6 + 10));
    load.succeeded(start + std::chrono::seconds(20));
    fail(table, "ash/web/1", 3, start + std::chrono::seconds(20));
    EXPECT_EQ(load.rests_until() - start, std::chrono::seconds(20 + 5));
}

TEST(ServiceTable, AnExceptionThatEndsARequestIsAFailure) {
    const ServiceTable table = table_of({sample_member("ash", {sample_instance(1)})});
    const auto request = [&](bool fails) {
        const Picked picked(table.pick_in_turn(0));
        if (fails) {
            throw std::runtime_error("no answer");
        }
    };
    EXPECT_THROW(request(true), std::runtime_error);
    EXPECT_TRUE(table.find("ash/web/1")->load->has_failed());
    request(false);
    EXPECT_FALSE(table.find("ash/web/1")->load->has_failed());
    Picked(table.pick_in_turn(0)).failed();
    EXPECT_TRUE(table.find("ash/web/1")->load->has_failed());
    EXPECT_EQ(table.find("ash/web/1")->load->of_instance, 0U);
}

class CountedAnswers : public ::testing::Test {
  protected:
    void answer(const std::string& name, bool is_good, int ms = 1, std::uint64_t key = 0) {
        table_.find(name)->load->answered(is_good, std::chrono::milliseconds(ms), now_, key);
    }

    std::string taken() { return table_.take_answers().dump(); }

    ServiceTable table_ = table_of(
        {sample_member("ash", {sample_instance(1)}), sample_member("elm", {sample_instance(1)})});
    InstanceLoad::Clock::time_point now_ = InstanceLoad::Clock::now();
};

TEST_F(CountedAnswers, AreToldToTheAgentOnlyWhileSomeAreBad) {
    answer("ash/web/1", true);
    EXPECT_EQ(taken(), "[]");
    answer("elm/web/1", false);
    answer("elm/web/1", true);
    answer("ash/web/1", true);
    EXPECT_EQ(taken(), R"([["ash/web/1",1,0],["elm/web/1",1,1]])");
    EXPECT_EQ(taken(), "[]");
    now_ += std::chrono::seconds(11);
    answer("ash/web/1", true);
    EXPECT_EQ(taken(), "[]");
}

TEST_F(CountedAnswers, ThatTakeMuchLongerThanOthersAreBad) {
    for (int i = 0; i < 100; ++i) {
        answer("ash/web/1", true, 20);
        answer("elm/web/1", true, 150);
    }
    EXPECT_EQ(taken(), "[]") << "not ten times as long";
    answer("elm/web/1", true, 400);
    EXPECT_EQ(taken(), R"([["elm/web/1",0,1]])");
}

TEST_F(CountedAnswers, OfOneKeyCountOnceWhenTheyAreBad) {
    for (int i = 0; i < 5; ++i) {
        answer("elm/web/1", false, 1, 7);
    }
    EXPECT_EQ(taken(), R"([["elm/web/1",0,1]])");
    answer("elm/web/1", false, 1, 8);
    answer("elm/web/1", false, 1, 7);
    EXPECT_EQ(taken(), R"([["elm/web/1",0,2]])");
}

TEST(ServiceTable, TellsTheAgentHowTheOthersAnswerWhileAnInstanceRests) {
    MemberInfo ash = sample_member("ash", {sample_instance(1)});
    ash.resting = {"ash/web/1"};
    const ServiceTable table = table_of({ash, sample_member("elm", {sample_instance(1)})});
    EXPECT_EQ(picks(9, [&](auto random) { return table.pick_less_busy(random); }).size(), 1U);
    EXPECT_EQ(table.take_answers().size(), 0U);
    Picked(table.pick_in_turn(0)).finish();
    EXPECT_EQ(table.take_answers().dump(), R"([["elm/web/1",1,0]])");
}

TEST(ServiceTable, ChangesNameWhatHasStartedChangedAndEnded) {
    const auto ended = sample_instance(3, ServiceState::Ended);
    const ServiceTable before = table_of(
        {sample_member("ash", {sample_instance(1), sample_instance(2), sample_instance(3)})});
    const ServiceTable after = before.updated(
        sample_view({sample_member("ash", {sample_instance(1, ServiceState::Draining),
                                           sample_instance(2), ended}),
                     sample_member("elm", {sample_instance(1)})}),
        "web");

    const auto changes = instance_changes(before, after);

    ASSERT_EQ(changes.size(), 3U);
    EXPECT_EQ(changes[0].before.name(), "ash/web/3");
    EXPECT_FALSE(changes[0].after) << "it has ended, although it keeps its keys";
    EXPECT_EQ(changes[1].before.state(), ServiceState::Ready);
    EXPECT_EQ(changes[1].after.state(), ServiceState::Draining);
    EXPECT_FALSE(changes[2].before);
    EXPECT_EQ(changes[2].after.name(), "elm/web/1");
}

TEST(ServiceTable, ACopyOfAKeyIsOnAnotherMember) {
    const ServiceTable table = table_of({
        sample_member("ash", {sample_instance(1), sample_instance(2), sample_instance(3)}),
        sample_member("birch", {sample_instance(1)}),
    });
    for (std::uint64_t key = 0; key < 100; ++key) {
        const auto owners = table.owners(mix64(key), 3);
        ASSERT_EQ(owners.size(), 2U);
        EXPECT_NE(owners[0]->member, owners[1]->member);
        EXPECT_EQ(owners[0], table.owner(mix64(key)));
    }
}

}  // namespace
}  // namespace memberd
