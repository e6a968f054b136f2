// How the engine disseminates service instances, and their limits.
#include "gossip/dissemination/services.hpp"

#include <gtest/gtest.h>

#include "gossip/wire/codec.hpp"
#include "gossip/wire/service.hpp"
#include "tests/support/unit/engine_rig.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

ServiceInstance web(std::uint32_t number = 1) {
    ServiceInstance instance;
    instance.service = "web";
    instance.number = number;
    instance.port = 8080;
    return instance;
}

class Services : public testing::Test {
  protected:
    Services() { rig.add_many(20); }

    void hear_news(const Peer& from, const Peer& about, const NumberedInstance& change) {
        std::vector<std::uint8_t> entries;
        std::vector<std::uint8_t> bytes;
        Encoder(entries).service_entry(about.metadata.name, about.metadata.instance, change);
        Encoder(bytes).message(rig.envelope_of(from), ServiceNews{{entries, 1}}, 0);
        rig.hear(bytes, 77);
    }

    // The answer to who has asked `from` for a member.
    void hear_list(const Peer& from, const Peer& about, const NumberedInstance& change) {
        ServiceList list;
        list.begin_run(first());
        list.apply(change);
        hear_list(from, about, list);
    }

    void hear_list(const Peer& from, const Peer& about, const ServiceList& list) {
        std::vector<std::uint8_t> bytes;
        const Said said = with_metadata(alive(about), about);
        Encoder encoder(bytes);
        encoder.message(rig.envelope_of(from), Sync{}, 1);
        encoder.update(update_of(said), list);
        rig.hear(bytes, 78);
    }

    [[nodiscard]] std::uint64_t first() {
        return first_service_version(rig.peer("p00").generation);
    }

    EngineRig rig;
};

TEST_F(Services, OwnChangesGoOutAtOnceAndInOneSmallMessage) {
    ASSERT_TRUE(rig.engine.put_service(rig.now, web(), rig.out));
    rig.collect();
    const Sent* sent = rig.run_until_sent<ServiceNews>(1s);
    ASSERT_NE(sent, nullptr);
    EXPECT_EQ(sent->at, kRigStart);
    EXPECT_EQ(sent->body<ServiceNews>().entries.count, 1U);
    EXPECT_LE(sent->bytes.size(), 200U);
    rig.run_for(1ms);
    EXPECT_GE(rig.count<ServiceNews>(), 8U);
    EXPECT_LE(rig.count<ServiceNews>(), 16U);
}

TEST_F(Services, NewsOfOthersArePassedOnOnce) {
    hear_news(rig.peer("p01"), rig.peer("p00"), {first() + 1, web()});
    hear_news(rig.peer("p02"), rig.peer("p00"), {first() + 1, web()});
    rig.run_for(1s);
    EXPECT_EQ(rig.engine.services("p00"), std::vector{web()});
    EXPECT_EQ(rig.count<ServiceNews>(), rig.engine.subjects().size());
    std::size_t told = 0;
    for (const SeenChange& change : rig.changes) {
        told += change.kind == ChangeKind::Services ? 1 : 0;
    }
    EXPECT_EQ(told, 1U);
}

// So it returns with the right owners of keys, and none has to move twice.
TEST_F(Services, ADeadMemberSaysWhatItWillOfferWhenItReturns) {
    const Peer& peer = rig.peer("p00");
    hear_news(rig.peer("p01"), peer, {first() + 1, web()});
    rig.hear_gossip(rig.peer("p01"), {dead(peer, {"p02", "p03"})});
    ASSERT_EQ(rig.state_of("p00"), MemberState::Dead);
    rig.changes.clear();

    ServiceInstance keyless = web();
    keyless.weight_milli = 0;
    keyless.requests_milli = 1000;
    hear_news(rig.peer("p00"), peer, numbered(first() + 2, keyless));

    EXPECT_TRUE(rig.changes.empty()) << "applications don't see it yet";
    Peer returned = peer;
    ++returned.incarnation;
    rig.hear_gossip(rig.peer("p01"), {alive(returned)});
    EXPECT_EQ(rig.engine.services("p00"), std::vector{keyless});
}

TEST_F(Services, NewsOfAnotherRunAreIgnored) {
    Peer other = rig.peer("p00");
    other.metadata.instance = 4711;
    hear_news(rig.peer("p01"), other, {first() + 1, web()});
    EXPECT_TRUE(rig.engine.services("p00").empty());
}

TEST_F(Services, TheViewDigestCoversThem) {
    const std::uint64_t before = rig.engine.status(rig.now).view_digest;
    hear_news(rig.peer("p01"), rig.peer("p00"), {first() + 1, web()});
    EXPECT_NE(rig.engine.status(rig.now).view_digest, before);
}

TEST_F(Services, SurviveARestartOfTheirAgentForAWhile) {
    Peer& peer = rig.peer("p00");
    hear_news(rig.peer("p01"), peer, {first() + 1, web()});
    peer.metadata.instance = 4712;
    peer.generation += 10;
    rig.hear_gossip(rig.peer("p01"), {alive(peer)});
    EXPECT_EQ(rig.engine.services("p00").size(), 1U);
    rig.run_for(4s);
    EXPECT_EQ(rig.engine.services("p00").size(), 1U);

    // The new run says nothing of them.
    rig.run_for(2s);
    EXPECT_TRUE(rig.engine.services("p00").empty());
}

// Its machine has lost power, and starts its programs only now.
TEST_F(Services, OfADeadMemberAreOverWhenItStartsAgain) {
    Peer& peer = rig.peer("p00");
    ServiceInstance held = web(3);
    held.hold_ms = 60'000;
    hear_news(rig.peer("p01"), peer, {first() + 1, web()});
    hear_news(rig.peer("p01"), peer, numbered(first() + 2, held));
    rig.hear_gossip(rig.peer("p01"), {dead(peer, {"p02", "p03"})});
    ASSERT_EQ(rig.state_of("p00"), MemberState::Dead);
    peer.metadata.instance = 4712;
    peer.generation += 10;
    rig.hear_gossip(rig.peer("p01"), {alive(peer)});
    ASSERT_EQ(rig.state_of("p00"), MemberState::Alive);
    ASSERT_EQ(rig.engine.services("p00").size(), 1U);
    EXPECT_EQ(rig.engine.services("p00").front().state, ServiceState::Ended) << "it is held";

    hear_news(rig.peer("p01"), peer, {first() + 1, web(2)});
    rig.run_for(14s);
    EXPECT_EQ(rig.engine.services("p00").size(), 2U) << "the new run may still announce the hold";
    rig.run_for(2s);
    EXPECT_EQ(rig.engine.services("p00"), std::vector{web(2)});
}

// The machine is back before any member has declared it dead.
TEST_F(Services, AreOverWhenTheirMachineHasRebooted) {
    Peer& peer = rig.peer("p00");
    const auto start_agent = [&](std::uint64_t boot) {
        ++peer.metadata.instance;
        peer.metadata.machine_boot = std::uint64_t{1} << 63U | boot;
        peer.generation += 10;
        rig.hear_gossip(rig.peer("p01"), {alive(peer)});
    };
    start_agent(1);
    hear_news(rig.peer("p01"), peer, {first() + 1, web()});

    start_agent(1);
    EXPECT_EQ(rig.engine.services("p00"), std::vector{web()});

    start_agent(2);
    EXPECT_TRUE(rig.engine.services("p00").empty());
}

// As in a cluster of two, where the survivor only shows its peer as dead.
TEST_F(Services, OfAMissingMemberAreOverWhenItStartsAgain) {
    Peer& peer = rig.peer("p00");
    hear_news(rig.peer("p01"), peer, {first() + 1, web()});
    rig.run_for(30s);
    for (int i = 0; i < 20; ++i) {
        rig.peer((i < 10 ? "p0" : "p") + std::to_string(i)).answers = false;
    }
    rig.run_for(90s);
    ASSERT_TRUE(rig.engine.status(rig.now).is_alone);

    peer.metadata.instance = 4712;
    peer.generation += 10;
    rig.hear_gossip(peer, {alive(peer)});

    ASSERT_EQ(rig.state_of("p00"), MemberState::Alive);
    EXPECT_TRUE(rig.engine.services("p00").empty());
}

TEST_F(Services, ANewRunReplacesTheOldList) {
    Peer& peer = rig.peer("p00");
    hear_news(rig.peer("p01"), peer, {first() + 1, web(1)});
    peer.metadata.instance = 4712;
    peer.generation += 10;
    rig.hear_gossip(rig.peer("p01"), {alive(peer)});
    hear_news(rig.peer("p01"), peer, {first_service_version(peer.generation) + 1, web(2)});
    EXPECT_EQ(rig.engine.services("p00").size(), 2U) << "the first may still be named again";
    rig.run_for(10s);
    EXPECT_EQ(rig.engine.services("p00"), std::vector{web(2)});
}

// The peer has heard of the restart later, and still lists an instance of the earlier run.
TEST_F(Services, ThatASyncBringsFromAnEarlierRunEndToo) {
    Peer& peer = rig.peer("p00");
    ServiceList list;
    list.begin_run(first());
    list.apply({first() + 1, web(1)});
    peer.metadata.instance = 4712;
    peer.generation += 10;
    rig.hear_gossip(rig.peer("p01"), {alive(peer)});

    hear_list(rig.peer("p01"), peer, list);
    EXPECT_EQ(rig.engine.services("p00"), std::vector{web(1)});
    rig.run_for(6s);
    EXPECT_TRUE(rig.engine.services("p00").empty());

    list.begin_run(first());
    list.apply({first() + 1, web(2)});
    hear_list(rig.peer("p02"), peer, list);
    rig.run_for(6s);
    EXPECT_EQ(rig.engine.services("p00"), std::vector{web(2)});
}

// Somebody made the others forget this member. It returns with a higher generation, and then its
// old numbers look like those of an earlier run.
TEST_F(Services, AreToldAgainWhenTheGenerationIsRaised) {
    ASSERT_TRUE(rig.engine.put_service(rig.now, web(), rig.out));
    rig.collect();
    rig.run_for(1s);
    rig.sent.clear();

    rig.hear_gossip(rig.peer("p01"), {about_self(MemberState::Left, 0)});

    const Sent* sent = rig.run_until_sent<ServiceNews>(1s);
    ASSERT_NE(sent, nullptr);
    ServiceNewsEntry entry;
    ListCursor<ServiceNewsEntry> entries(sent->body<ServiceNews>().entries);
    ASSERT_TRUE(entries.next(entry));
    const std::uint64_t generation = rig.engine.self().claim.generation;
    EXPECT_EQ(service_in(entry).number, first_service_version(generation) + 1);
}

// Else they would be missing for seconds when all agents restart at once.
TEST_F(Services, AreKnownAsSoonAsTheirMemberHasJoined) {
    RigOptions options;
    options.self = metadata_of("new", 7999, 4713);
    EngineRig newcomer(options);
    ASSERT_TRUE(newcomer.engine.put_service(newcomer.now, web(), newcomer.out));
    newcomer.engine.join(newcomer.now, std::vector{endpoint_at(7000)}, newcomer.out);
    newcomer.collect();
    rig.hear(newcomer.all_sent<Join>().at(0)->bytes, 77);
    newcomer.hear(rig.all_sent<Refuse>().at(0)->bytes);
    newcomer.hear(rig.all_sent<Gossip>().at(0)->bytes, 78);  // the callback
    ASSERT_EQ(newcomer.count<Join>(), 2U);

    rig.hear(newcomer.all_sent<Join>().back()->bytes, 77);

    EXPECT_EQ(rig.engine.services("new"), std::vector{web()});
}

TEST_F(Services, TooManyOrTooLargeOnesAreRefused) {
    ServiceInstance large = web();
    large.reason = std::string(300, 'x');
    EXPECT_FALSE(rig.engine.put_service(rig.now, large, rig.out));
    for (std::uint32_t i = 1; i <= kServiceInstancesMax; ++i) {
        EXPECT_TRUE(rig.engine.put_service(rig.now, web(i), rig.out));
    }
    EXPECT_FALSE(rig.engine.put_service(rig.now, web(999), rig.out));
    rig.engine.remove_service(rig.now, "web", 5, rig.out);
    EXPECT_TRUE(rig.engine.put_service(rig.now, web(999), rig.out));
}

// --- Details ---

ServiceInstance described(ServiceState state = ServiceState::Ready) {
    ServiceInstance instance = web();
    instance.state = state;
    instance.tags = {{"a", "1"}, {"rule", std::string(500, 'x')}};
    instance.host = "192.0.2.99";
    return instance;
}

TEST_F(Services, LongTagsAndAnAddressAreToldInSmallMessages) {
    for (std::uint32_t i = 1; i <= 5; ++i) {
        ServiceInstance instance = described();
        instance.number = i;
        ASSERT_TRUE(rig.engine.put_service(rig.now, instance, rig.out));
    }
    rig.run_for(1s);
    std::vector<ServiceInstance> told;
    const Peer& receiver = rig.peer_at(rig.all_sent<ServiceNews>().front()->to);
    for (const Sent* sent : rig.all_sent<ServiceNews>(&receiver)) {
        EXPECT_LE(sent->bytes.size(), kProbeBytesMax);
        const Message message = sent->message();
        ServiceNewsEntry entry;
        for (ListCursor<ServiceNewsEntry> cursor(std::get<ServiceNews>(message.body).entries);
             cursor.next(entry);) {
            told.push_back(service_in(entry).instance);
        }
    }
    ASSERT_EQ(told.size(), 5U);
    EXPECT_EQ(told.front(), described());
}

ServiceInstance tagged_like_traefik() {
    ServiceInstance instance = web();
    for (char key = 'a'; key < 'a' + 15; ++key) {
        instance.tags.emplace_back(std::string(40, key), std::string(80, 'x'));
    }
    return instance;
}

TEST_F(Services, LongDetailsComeFromTheSenderAndArePassedOnThen) {
    const Peer& member = rig.peer("p00");
    const NumberedInstance change = numbered(first() + 1, tagged_like_traefik());
    ASSERT_GT(change.details.size(), kInlineDetailsBytesMax);

    hear_news(rig.peer("p01"), member, change);
    hear_news(rig.peer("p02"), member, change);
    EXPECT_TRUE(rig.engine.services("p00").empty()) << "never with only a part of its tags";
    EXPECT_EQ(rig.count<Sync>(&rig.peer("p01")), 1U);
    EXPECT_EQ(rig.count<Sync>(), 1U);
    rig.run_for(20ms);
    EXPECT_EQ(rig.count<ServiceNews>(), 0U);

    hear_list(rig.peer("p01"), member, change);
    EXPECT_EQ(rig.engine.services("p00"), std::vector{tagged_like_traefik()});
    rig.run_for(20ms);
    EXPECT_EQ(rig.count<ServiceNews>(), rig.engine.subjects().size());
    EXPECT_LE(rig.all_sent<ServiceNews>().front()->bytes.size(), kProbeBytesMax);

    ServiceInstance drained = tagged_like_traefik();
    drained.state = ServiceState::Draining;
    hear_news(rig.peer("p01"), member, numbered(first() + 2, drained));
    EXPECT_EQ(rig.engine.services("p00"), std::vector{drained}) << "its tags are known";
}

TEST_F(Services, TheDetailsOfAllServicesFitIntoOneMessage) {
    std::uint32_t count = 0;
    ServiceInstance instance = described();
    do {
        instance.number = ++count;
    } while (rig.engine.put_service(rig.now, instance, rig.out));
    EXPECT_GT(count, 25U);
    EXPECT_LT(count, kServiceInstancesMax);

    rig.hear_join(rig.add_stranger("new"), 80);

    ASSERT_EQ(rig.count<Welcome>(), 1U);
    const Message welcome = rig.all_sent<Welcome>().front()->message();
    Update update;
    std::size_t received = 0;
    for (ListCursor<Update> cursor(welcome.updates); cursor.next(update);) {
        received += update.services.count;
    }
    EXPECT_EQ(received, count - 1);
}

// --- More instances than a list has entries ---

// Changes what a member offers. Returns the entries that it tells about.
std::vector<NumberedInstance> change(ServiceList& list, const ServiceInstance& instance) {
    std::vector<NumberedInstance> changes = changed_entries(list.entries(), instance);
    for (NumberedInstance& entry : changes) {
        entry.number = list.version() + 1;
        list.apply(entry);
    }
    return changes;
}

ServiceInstance ended(std::uint32_t number) {
    ServiceInstance instance = web(number);
    instance.state = ServiceState::Ended;
    return instance;
}

TEST_F(Services, AllOfThemTravelIn64Entries) {
    const Peer& member = rig.peer("p00");
    ServiceList list;
    list.begin_run(first());
    for (std::uint32_t i = 1; i <= kServiceInstancesMax; ++i) {
        for (const NumberedInstance& entry : change(list, web(i))) {
            EXPECT_LE(entry.details.size(), kInlineDetailsBytesMax)
                << "so no peer needs to request them";
            hear_news(member, member, entry);
        }
    }
    EXPECT_EQ(list.entries().size(), 64U);
    EXPECT_EQ(rig.engine.services("p00"), list.instances());
    EXPECT_EQ(list.instances().size(), kServiceInstancesMax);

    ServiceList later = list;
    change(later, ended(200));
    hear_list(rig.peer("p01"), member, later);
    EXPECT_EQ(rig.engine.services("p00").size(), kServiceInstancesMax - 1);
}

TEST_F(Services, OneThatEndsTakesNoOtherAlong) {
    const Peer& member = rig.peer("p00");
    ServiceList list;
    list.begin_run(first());
    std::size_t present = 100;
    for (std::uint32_t i = 1; i <= present; ++i) {
        for (const NumberedInstance& entry : change(list, web(i))) {
            hear_news(member, member, entry);
        }
    }
    for (std::uint32_t i = 1; i <= 100; ++i) {
        for (const NumberedInstance& entry : change(list, ended(i))) {
            hear_news(member, member, entry);
            EXPECT_GE(rig.engine.services("p00").size(), present - 1);
            EXPECT_LE(rig.engine.services("p00").size(), present);
        }
        EXPECT_EQ(rig.engine.services("p00").size(), --present);
        EXPECT_LE(list.entries().size(), 64U);
    }
}

// The member has replaced an instance, and the news of the old one's end is lost.
TEST_F(Services, AFullListWithAMissingChangeStillReachesANewcomer) {
    const Peer& member = rig.peer("p00");
    for (std::uint32_t i = 1; i <= kServiceEntriesMax; ++i) {
        hear_news(member, member, {first() + i, web(i)});
    }
    const std::vector<ServiceInstance> promised = rig.engine.services("p00");
    ServiceInstance replacement = web();
    replacement.service = "api";
    hear_news(member, member, {first() + kServiceEntriesMax + 2, replacement});

    rig.hear_join(rig.add_stranger("new"), 900);

    ServiceList heard;
    const Message welcome = rig.all_sent<Welcome>().at(0)->message();
    Update update;
    for (ListCursor<Update> cursor(welcome.updates); cursor.next(update);) {
        heard.apply(update.services_version, services_in(update));
    }
    EXPECT_EQ(heard.instances(), promised);
}

TEST_F(Services, OfANewMemberComeWithItsArrivalAndLaterOnesAsAChange) {
    const Peer& newcomer = rig.add_stranger("new");
    const auto changes_from_list = [&](const ServiceList& list) {
        std::vector<std::uint8_t> bytes;
        const Said said = with_metadata(alive(newcomer), newcomer);
        Encoder encoder(bytes);
        encoder.message(rig.envelope_of(rig.peer("p01")), Sync{}, 1);
        encoder.update(update_of(said), list);
        rig.engine.receive(rig.now, 78, bytes, rig.out);
        return rig.out.changes;
    };
    ServiceList list;
    list.begin_run(first());
    list.apply({first() + 1, web(1)});

    std::vector<Change> changes = changes_from_list(list);
    ASSERT_EQ(changes.size(), 1U);
    EXPECT_TRUE(changes[0].is_new);
    EXPECT_EQ(changes[0].services, std::vector{web(1)});

    // The caller hasn't taken the arrival yet, but the engine has completed it.
    list.apply({first() + 2, web(2)});
    changes = changes_from_list(list);
    ASSERT_EQ(changes.size(), 2U);
    EXPECT_EQ(changes[1].kind, ChangeKind::Services);
    EXPECT_EQ(changes[1].services, std::vector{web(2)});
}

TEST_F(Services, OfAMemberThatIsNotKnownYetCountOnceItIs) {
    Peer& newcomer = rig.add_stranger("new");
    hear_news(rig.peer("p01"), newcomer, {first() + 1, web()});
    EXPECT_TRUE(rig.engine.services("new").empty());

    rig.hear_gossip(rig.peer("p01"), {with_metadata(alive(newcomer), newcomer)});
    EXPECT_EQ(rig.engine.services("new"), std::vector{web()});
    rig.run_for(1s);
    EXPECT_GT(rig.count<ServiceNews>(), 0U) << "others may not know it either";

    newcomer.metadata.instance = 4712;  // Its agent restarts.
    newcomer.generation += 10;
    hear_news(rig.peer("p01"), newcomer, {first_service_version(newcomer.generation) + 1, web(2)});
    rig.hear_gossip(rig.peer("p01"), {with_metadata(alive(newcomer), newcomer)});
    EXPECT_EQ(rig.engine.services("new").size(), 2U) << "the old one stays for a while";
}

// A member may offer services before all others know it. They miss its first changes then.
TEST_F(Services, ANewcomerHearsOfThemEvenIfTheFirstChangesAreMissing) {
    hear_news(rig.peer("p01"), rig.peer("p00"), {first() + 2, web()});

    rig.hear_join(rig.add_stranger("new"), 900);

    ASSERT_EQ(rig.count<Welcome>(), 1U);
    std::size_t heard = 0;
    const Message welcome = rig.all_sent<Welcome>().front()->message();
    Update update;
    for (ListCursor<Update> cursor(welcome.updates); cursor.next(update);) {
        heard += update.name == "p00" ? services_in(update).size() : 0;
    }
    EXPECT_EQ(heard, 1U);
}

TEST_F(Services, OfAnEarlierRunEndAlsoForWhoHeardOfBothRunsAtOnce) {
    const Peer& restarted = rig.add_stranger("new");
    ServiceList list;
    list.begin_run(first() - 100);
    list.apply({first() - 99, web(1)});
    list.begin_run(first());
    list.apply({first() + 1, web(2)});
    hear_list(rig.peer("p01"), restarted, list);
    EXPECT_EQ(rig.engine.services("new").size(), 2U);

    rig.run_for(6s);

    EXPECT_EQ(rig.engine.services("new"), std::vector{web(2)});
}

}  // namespace
}  // namespace memberd::tests
