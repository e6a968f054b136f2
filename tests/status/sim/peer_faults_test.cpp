// What members report when a record doesn't arrive, or two machines have one name. That they report
// no failing sync without a cause is the invariant I19, which every simulated test checks.
#include <algorithm>
#include <string>
#include <vector>

#include "chaos/sim/simulated_agent.hpp"
#include "gossip/wire/codec.hpp"
#include "tests/support/sim/cluster_case.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view kCursed = "cursed";

auto find_curse(std::vector<std::uint8_t>& bytes) {
    return std::search(bytes.begin(), bytes.end(), kCursed.begin(), kCursed.end());
}

void lose_cursed(std::vector<std::uint8_t>& bytes) {
    if (find_curse(bytes) != bytes.end()) {
        bytes.clear();
    }
}

void damage_cursed(std::vector<std::uint8_t>& bytes) {
    if (const auto found = find_curse(bytes); found != bytes.end()) {
        *found = 1;  // No text may have a control character.
    }
}

void offer_tagged(Cluster& cluster, Member member, std::string_view note) {
    ServiceInstance instance;
    instance.service = "api";
    instance.number = 1;
    instance.tags = {{"note", std::string(note)}};
    cluster.offer(member, instance);
}

// Member 0 offers an instance, and `harm` happens to each message that has it.
void curse(Cluster& cluster, const World::Tamper& harm) {
    cluster
        .add_hostile();  // It stays idle, but turns off the invariants that need honest messages.
    cluster.world().tamper(harm);
    offer_tagged(cluster, 0, kCursed);
}

Document reported(Cluster& cluster, Member member, const char* key) {
    Document info;
    cluster.world().with_agent(member, [&info](SimulatedAgent& agent) {
        agent.member.peer_faults.add_to(info);
        info["findings"] = agent.member.peer_faults.findings();
    });
    return info.at(key);
}

std::size_t reporter_count(Cluster& cluster, const char* key) {
    return static_cast<std::size_t>(std::ranges::count_if(
        cluster.up(), [&](Member member) { return !reported(cluster, member, key).empty(); }));
}

class UnsyncedRecords : public Sizes {};

// With 20 members, most key ranges have at most one record, and so a sync has no listing.
INSTANTIATE_TEST_SUITE_P(Sizes, UnsyncedRecords, ::testing::Values(2, 3, 20, 50));

// Takes 1 s with the parameter 3.
TEST_P(UnsyncedRecords, AreReportedByBothSidesAfterAMinuteUntilTheyArrive) {
    CheckedCluster cluster(options_of(GetParam()), TestFaults::Optional);
    curse(cluster, lose_cursed);

    cluster.run_for(59s);
    EXPECT_EQ(reporter_count(cluster, "unsynced_records"), 0U);

    cluster.run_for(GetParam() <= 3 ? 25s : 75s);
    const Document own = reported(cluster, 0, "unsynced_records");
    ASSERT_FALSE(own.empty());
    EXPECT_EQ(own[0].at("member"), "m0000");
    const auto peer =
        static_cast<Member>(std::stoi(own[0].at("peer").get<std::string>().substr(1)));
    EXPECT_EQ(reported(cluster, peer, "unsynced_records").dump(),
              R"([{"peer":"m0000","member":"m0000"}])");
    EXPECT_EQ(reporter_count(cluster, "unreadable_peers"), 0U);

    offer_tagged(cluster, 0, "fine");
    cluster.run_for(20s);
    EXPECT_EQ(reporter_count(cluster, "unsynced_records"), 0U);
}

TEST(PeerFaults, TheSimulatorNoticesAnUnsyncedRecord) {
    CheckedCluster cluster(options_of(2), TestFaults::None);
    cluster.expect_violation("I19");
    // The instance arrives, but not its next version, which has the same content.
    offer_tagged(cluster, 0, "fine");
    cluster.run_for(1s);
    cluster.world().tamper([](std::vector<std::uint8_t>& bytes) {
        if (std::string(bytes.begin(), bytes.end()).find("note") != std::string::npos) {
            bytes.clear();
        }
    });
    offer_tagged(cluster, 0, "other");
    offer_tagged(cluster, 0, "fine");
    cluster.run_for(90s);
}

TEST(PeerFaults, ChangingMetadataHidesNoUnsyncedServicesAndARestartEndsTheFault) {
    CheckedCluster cluster(options_of(3), TestFaults::Optional);
    curse(cluster, lose_cursed);
    for (int i = 0; i < 8; ++i) {
        cluster.set_tag(0, "round", std::to_string(i));
        cluster.run_for(20s);
    }
    EXPECT_EQ(reporter_count(cluster, "unsynced_records"), 3U);

    cluster.kill(0);
    cluster.restart(0);
    cluster.run_for(3s);
    EXPECT_EQ(reporter_count(cluster, "unsynced_records"), 0U);
}

TEST(PeerFaults, ARecordThatChangesFasterThanItSpreadsIsNoFault) {
    ClusterOptions options = options_of(3);
    options.network.delay = 60ms;
    CheckedCluster cluster(options, TestFaults::None);
    for (int i = 0; i < 2000; ++i) {
        offer_tagged(cluster, 0, std::to_string(i));
        cluster.run_for(50ms);
        ASSERT_FALSE(cluster.views_equal());
    }
    EXPECT_GT(cluster.engine(1).counters().syncs, 5U);
}

TEST(PeerFaults, APartitionThatHealsAgainAndAgainIsNoFailureOfSyncs) {
    CheckedCluster cluster(options_of(6));
    for (const Duration length : {70s, 2s, 20s, 40s, 10s}) {
        cluster.partition({{0, 1, 2}});
        offer_tagged(cluster, 0, std::to_string(length.count()));
        cluster.run_for(length);
        cluster.heal();
        cluster.run_for(3s);
    }
    cluster.run_for(90s);
    EXPECT_TRUE(cluster.views_equal());
}

TEST(PeerFaults, DiscardsFromAMemberAreReportedUntilAMinuteAfterTheLast) {
    CheckedCluster cluster(options_of(3), TestFaults::Optional);
    curse(cluster, damage_cursed);
    cluster.run_for(10s);
    const Document sender{{"peer", "m0000"}, {"address", to_string(cluster.endpoint(0))}};
    EXPECT_EQ(reported(cluster, 1, "unreadable_peers"), Document::array({sender}));

    offer_tagged(cluster, 0, "fine");
    cluster.run_for(55s);
    EXPECT_EQ(reporter_count(cluster, "unreadable_peers"), 2U);
    cluster.run_for(7s);
    EXPECT_EQ(reporter_count(cluster, "unreadable_peers"), 0U);
}

TEST(PeerFaults, ANewcomerThatCannotReadItsSeedAndThatSeedBothReportIt) {
    CheckedCluster cluster(options_of(1), TestFaults::Optional);
    curse(cluster, damage_cursed);
    const Member newcomer = cluster.add();
    cluster.run_for(80s);

    EXPECT_FALSE(cluster.state(newcomer, 0));
    EXPECT_EQ(reported(cluster, newcomer, "unreadable_peers").at(0).at("address"),
              to_string(cluster.endpoint(0)));
    EXPECT_EQ(reported(cluster, 0, "unsynced_records").at(0).at("peer"), cluster.name(newcomer));
}

TEST(PeerFaults, OtherGarbageIsOnlyCounted) {
    CheckedCluster cluster(options_of(2), TestFaults::Optional);
    const Member sender = cluster.add_hostile();
    const auto send_cut_ping = [&](std::string_view cluster_name, std::string_view name,
                                   int count) {
        std::vector<std::uint8_t> bytes;
        const auto hash = static_cast<std::uint32_t>(name_key(cluster_name));
        Encoder(bytes).message({hash, name, 1, 1}, Ping{1}, 0);
        bytes.pop_back();
        for (int i = 0; i < count; ++i) {
            cluster.world().say(sender, cluster.endpoint(0), bytes);
            cluster.run_for(1s);
        }
    };
    send_cut_ping("other", "m0001", 5);
    send_cut_ping("default", "stranger", 5);
    send_cut_ping("default", "", 5);
    send_cut_ping("default", "m0001", 2);
    EXPECT_EQ(cluster.engine(0).counters().malformed, 17U);
    EXPECT_EQ(reporter_count(cluster, "unreadable_peers"), 0U);

    send_cut_ping("default", "m0001", 1);
    EXPECT_EQ(reporter_count(cluster, "unreadable_peers"), 1U);
}

class RefusedNames : public Sizes {};

INSTANTIATE_TEST_SUITE_P(Sizes, RefusedNames, ::testing::Values(1, 2, 3));

TEST_P(RefusedNames, AreReportedWithBothAddressesUntilAMinuteAfterTheLastRefusal) {
    CheckedCluster cluster(options_of(GetParam()), TestFaults::Optional);
    const auto original = static_cast<Member>(GetParam() - 1);
    NewMember same_name;
    same_name.name = cluster.name(original);
    const Member copy = cluster.add(same_name);
    cluster.run_for(12s);
    ASSERT_FALSE(cluster.is_up(copy));
    cluster.restart(copy);

    cluster.run_for(59s);
    const Document finding = Document::array(
        {"name-taken", same_name.name,
         to_string(cluster.endpoint(original)) + ' ' + to_string(cluster.endpoint(copy))});
    EXPECT_EQ(reported(cluster, 0, "findings"), Document::array({finding}));
    cluster.run_for(3s);
    EXPECT_EQ(reporter_count(cluster, "findings"), 0U);
}

TEST(PeerFaults, ARestartAtANewAddressIsNoRefusedName) {
    for (const auto end :
         {&Cluster::kill, &Cluster::power_off, &Cluster::leave, &Cluster::announce_restart}) {
        CheckedCluster cluster(options_of(3), TestFaults::Optional);
        cluster.run_for(5s);
        (cluster.*end)(2);
        ASSERT_TRUE(cluster.run_until([&] { return !cluster.is_up(2); }, 10s));
        cluster.restart(2, DataDirectory::Kept, Address::New);
        cluster.run_for(15s);

        EXPECT_TRUE(cluster.all_see_all());
        EXPECT_EQ(reporter_count(cluster, "findings"), 0U);
    }
}

TEST(PeerFaults, AnEmbeddedMemberAnnouncesARefusedNameToo) {
    CheckedCluster cluster(options_of(2), TestFaults::Optional);
    cluster.world().with_agent(0, [](SimulatedAgent& agent) { agent.core.is_in_program = true; });
    const auto tags = [&] { return cluster.seen_by_programs(1).view().find("m0000")->tags; };
    cluster.clone(1);

    cluster.run_for(5s);
    EXPECT_EQ(tags()["memberd-findings-1"], reported(cluster, 0, "findings").dump());
    cluster.run_for(60s);
    EXPECT_TRUE(tags().empty());
}

}  // namespace
}  // namespace memberd::sim
