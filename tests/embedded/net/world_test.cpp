// Programs that join() a simulated cluster.
#include "membership/world.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <gtest/gtest.h>

#include "membership/follow.hpp"
#include "tests/support/member_follower.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

class WorldTest : public ::testing::Test {
  protected:
    Cluster& add(const std::string& name, const std::string& seed = "m0") {
        return clusters
            .emplace(name, join({.name = name, .seeds = {seed + ":7748"}, .world = &world}))
            .first->second;
    }

    void add_many(int count) {
        for (int i = 0; i < count; ++i) {
            add("m" + std::to_string(i));
        }
    }

    // True if all see so many members alive.
    bool all_see(std::size_t count) {
        return std::ranges::all_of(clusters, [&](const auto& each) {
            const auto members = each.second.view().members();
            return static_cast<std::size_t>(std::ranges::count_if(members, [](const auto& entry) {
                       return entry.second.state == MemberState::Alive;
                   })) == count;
        });
    }

    World world;
    std::map<std::string, Cluster> clusters;
};

TEST_F(WorldTest, RefusesANameOrAZoneBeyondItsLimit) {
    EXPECT_THROW(add(std::string(65, 'x')), ClusterError);
    EXPECT_THROW(static_cast<void>(join({.zone = std::string(65, 'x'), .world = &world})),
                 ClusterError);
}

TEST_F(WorldTest, EachKeysOwnerHasTheTagsWithWhichItHasJoined) {
    JoinBuilder builder({.seeds = {"member-0"}, .world = &world});
    for (int i = 0; i < 20; ++i) {
        const std::string name = "member-" + std::to_string(i);
        clusters.emplace(name, builder.tags({{"of", name}}).join());
    }

    ASSERT_TRUE(world.run_until([&] { return all_see(20); }, 10s));
    for (const auto& [name, cluster] : clusters) {
        const ListedMember owner = cluster.owner(name);
        EXPECT_EQ(owner.tags().at("of"), owner.name());
    }
    for (const char* const name : {"", "a=b", "\xff"}) {
        EXPECT_THROW(static_cast<void>(builder.tags({{name, "1"}}).join()), ClusterError);
    }
}

TEST_F(WorldTest, AMalformedMessageEndsTheRun) {
    add("m0");
    JoinOptions options{.name = "m1", .seeds = {"m0:7748"}, .world = &world};
    options.cluster = std::string(65, 'x');
    const Cluster sender = join(options);

    EXPECT_THROW(world.run_for(1s), ClusterError);
}

TEST_F(WorldTest, FiftyMembersAgreeOnOwners) {
    add_many(50);
    for (auto& [name, cluster] : clusters) {
        static_cast<void>(cluster.serve("cache", 7000));
    }
    ASSERT_TRUE(world.run_until([&] { return all_see(50); }, 5s));
    const auto all_know = [&] {
        return std::ranges::all_of(clusters, [](auto& each) {
            return each.second.service("cache").instances().size() == 50;
        });
    };

    ASSERT_TRUE(world.run_until(all_know, 500ms)) << "offered before the welcome";

    for (const std::string key : {"a", "b", "c", "d"}) {
        const std::string owner = clusters.at("m0").service("cache").owner(key).name();
        for (auto& [name, cluster] : clusters) {
            EXPECT_EQ(cluster.service("cache").owner(key).name(), owner);
        }
    }
}

TEST_F(WorldTest, AProgramFollowsTheRingFromOneMemberToThreeAndBack) {
    tests::MemberFollower follower;
    Cluster& first = add("m0");
    const auto gets = [&](const std::string& line) {
        return world.run_until([&] { return follower.has_line(line); }, 30s) &&
               follower.agrees_with(first);
    };

    follower.follow(first);

    EXPECT_TRUE(gets("m0 is alive"));
    add("m1");
    EXPECT_TRUE(gets("m1 is alive"));
    EXPECT_EQ(add("m2").local_member().name(), "m2");
    EXPECT_TRUE(gets("m2 is alive"));
    EXPECT_EQ(first.owners("key", 5).size(), 3U);
    world.run_for(5s);
    clusters.erase("m2");
    EXPECT_TRUE(gets("m2 is left"));
    world.kill("m1");
    EXPECT_TRUE(gets("m1 is dead"));
    EXPECT_EQ(first.owners("key", 5), std::vector{first.local_member()});
    clusters.clear();
}

// As soon as an agent would tell that its process has ended.
TEST_F(WorldTest, AKilledMemberIsKnownAtOnce) {
    add_many(20);
    ASSERT_TRUE(world.run_until([&] { return all_see(20); }, 5s));
    world.run_for(5s);

    world.kill("m7");
    clusters.erase("m7");

    EXPECT_TRUE(world.run_until([&] { return all_see(19); }, 200ms));
}

// memberlist: Join() after Leave() does nothing (hashicorp/memberlist#140).
TEST_F(WorldTest, AMemberThatHasLeftReturnsAtOnce) {
    add_many(5);
    ASSERT_TRUE(world.run_until([&] { return all_see(5); }, 5s));

    clusters.erase("m4");
    ASSERT_TRUE(world.run_until([&] { return all_see(4); }, 100ms)) << "others know at once";
    add("m4");

    EXPECT_TRUE(world.run_until([&] { return all_see(5); }, 1s));
}

// foca: a member that has lost all others never finds them again (caio/foca#15).
TEST_F(WorldTest, AMemberThatWasAloneForLongFindsTheOthersAgain) {
    add_many(5);
    ASSERT_TRUE(world.run_until([&] { return all_see(5); }, 5s));
    for (const std::string other : {"m0", "m1", "m2", "m3"}) {
        world.cut("m4", other);
    }
    world.run_for(10min);
    EXPECT_EQ(clusters.at("m0").view().find("m4")->state, MemberState::Dead);
    EXPECT_TRUE(clusters.at("m4").problem());

    world.heal();

    EXPECT_TRUE(world.run_until([&] { return all_see(5); }, 60s));
    EXPECT_TRUE(world.run_until([&] { return !clusters.at("m4").problem(); }, 60s));
}

// memberlist: members that have left stay in the list for ever (hashicorp/memberlist#253).
// Takes 4 s.
TEST_F(WorldTest, ThoseThatHaveLeftAreForgotten) {
    add_many(3);
    for (int i = 0; i < 30; ++i) {
        add("guest" + std::to_string(i));
        world.run_for(200ms);
        clusters.erase("guest" + std::to_string(i));
    }
    world.run_for(2h);

    EXPECT_EQ(clusters.at("m0").view().members().size(), 3U);
}

// chitchat: after a restart, the cluster has two members of that name (quickwit-oss/chitchat#94).
TEST_F(WorldTest, AMemberThatCrashesAndReturnsIsThereOnce) {
    add_many(4);
    ASSERT_TRUE(world.run_until([&] { return all_see(4); }, 5s));
    for (int i = 0; i < 5; ++i) {
        world.kill("m3");
        clusters.erase("m3");
        world.run_for(100ms);
        static_cast<void>(add("m3").serve("cache", 7000));
        ASSERT_TRUE(world.run_until([&] { return all_see(4); }, 5s)) << i;
        world.run_for(100ms);
        EXPECT_EQ(clusters.at("m0").view().members().size(), 4U);
        EXPECT_EQ(clusters.at("m0").service("cache").instances().size(), 1U);
    }
}

// memberlist: a call in a delegate deadlocks (hashicorp/memberlist#23). mosquitto: so does a
// callback that sets another one (eclipse-mosquitto/mosquitto#1090).
TEST_F(WorldTest, FunctionsMayCallEverything) {
    add_many(2);
    Cluster& cluster = clusters.at("m0");
    int changes = 0;
    std::optional<Registration> mine;
    Subscription instances;
    const auto events = cluster.subscribe_events([&](const Batch& /*batch*/) {
        if (!mine) {
            mine = cluster.serve("cache", 7000);
            instances = cluster.service("cache").subscribe_instances(
                [&](const InstanceChange&) { ++changes; });
            mine->set_tags({{"version", "2"}});
            mine->drain("deploy");
            mine->ready();
        }
        EXPECT_FALSE(cluster.view().members().empty());
        static_cast<void>(cluster.problem());
    });

    ASSERT_TRUE(world.run_until([&] { return all_see(2); }, 5s));
    world.run_for(1s);

    EXPECT_GE(changes, 1);
    const auto seen = clusters.at("m1").service("cache").instances();
    ASSERT_EQ(seen.size(), 1U);
    EXPECT_EQ(seen[0].tags().at("version"), "2");
}

TEST_F(WorldTest, KeysAreHandedOverBeforeAnInstanceStops) {
    add_many(2);
    const Registration heir = clusters.at("m0").serve("cache", 7000);
    Registration mine = clusters.at("m1").serve("cache", 7000);
    const Service caches = clusters.at("m1").service("cache");
    ASSERT_TRUE(world.run_until([&] { return caches.instances().size() == 2; }, 5s));
    int came = 0;
    int left = 0;
    const auto moves =
        caches.subscribe_moves([&](const Move& move) { ++(move.is_mine ? came : left); });
    ASSERT_TRUE(world.run_until([&] { return came > 50; }, 5s));

    mine.stop();

    EXPECT_EQ(left, came);
}

// A function may remember something from call to call.
TEST_F(WorldTest, EventsComeToTheSameFunction) {
    int calls = 0;
    const auto events = add("m0").subscribe_events(
        [&calls, own = 0](const Batch& /*batch*/) mutable { calls = ++own; });
    add("m1");

    world.run_for(3s);

    EXPECT_GT(calls, 1);
}

TEST_F(WorldTest, EachSeedOfAListGetsTheDefaultPort) {
    add_many(1);

    const Cluster late = join({.name = "late", .seeds = {"absent,m0"}, .world = &world});

    EXPECT_TRUE(world.run_until([&] { return late.members().size() == 2; }, 10s));
}

TEST_F(WorldTest, ACancelledSubscriptionMissesLaterMembers) {
    std::vector<std::string> names;
    Subscription subscription = add("m0").subscribe_members(
        [&](const MemberChange& change) { names.push_back(change.after.name()); });
    world.run_for(1s);

    subscription.cancel();
    add("m1");
    world.run_for(5s);

    EXPECT_EQ(clusters.at("m0").members().size(), 2U);
    EXPECT_EQ(std::set(names.begin(), names.end()), std::set<std::string>{"m0"});
}

TEST_F(WorldTest, TagsOfMoreThanFourKibibytesAreRefused) {
    add_many(2);
    Registration mine = clusters.at("m0").serve("cache", 7000);
    std::map<std::string, std::string> tags;
    for (int i = 0; i < 7; ++i) {
        tags["key" + std::to_string(i)] = std::string(500, 'x');
    }
    mine.set_tags(tags);
    ASSERT_TRUE(world.run_until([&] { return all_see(2); }, 5s));
    world.run_for(1s);
    EXPECT_EQ(clusters.at("m1").service("cache").instances().at(0).tags(), tags);

    for (int i = 7; i < 10; ++i) {
        tags["key" + std::to_string(i)] = std::string(500, 'x');
    }
    EXPECT_THROW(mine.set_tags(tags), ClusterError);
    world.run_for(1s);

    EXPECT_EQ(clusters.at("m1").service("cache").instances().at(0).tags().size(), 7U)
        << "as before";
}

// After drain() and the others, this process sees itself as it said.
TEST_F(WorldTest, AProcessSeesItselfAsItSaid) {
    add_many(2);
    Registration mine = clusters.at("m0").serve("cache", 7000);
    const Service caches = clusters.at("m0").service("cache");
    for (int i = 0; i < 20; ++i) {
        mine.drain("deploy");
        EXPECT_EQ(caches.instances().at(0).state(), ServiceState::Draining);
        EXPECT_FALSE(caches.pick());
        mine.ready();
        EXPECT_EQ(caches.instances().at(0).state(), ServiceState::Ready);
        mine.unhealthy("full");
        EXPECT_EQ(caches.instances().at(0).state(), ServiceState::Unhealthy);
        mine.ready();
    }
}

TEST_F(WorldTest, NamesThatNobodyEverHadAreRefused) {
    add_many(2);
    const auto expect_refused = [](const std::function<void()>& call) {
        try {
            call();
            ADD_FAILURE() << "it says nothing";
        } catch (const ClusterError& error) {
            EXPECT_STREQ(error.what(), "there is no member \"typo\" in this world, but m0, m1");
        }
    };

    expect_refused([&] { world.kill("typo"); });
    expect_refused([&] { world.cut("m0", "typo"); });
    expect_refused([&] { world.cut("typo", "m0"); });
    expect_refused([&] { world.freeze("typo"); });
    expect_refused([&] { world.slow("typo", 1s); });
    expect_refused([&] { world.lose("typo", 0.5); });
    EXPECT_THROW(world.lose("m0", 50.0), ClusterError) << "it is no percentage";

    clusters.erase("m1");
    world.run_for(1s);
    world.kill("m1");  // It has gone, but it is no typing error.
}

TEST_F(WorldTest, AFrozenMemberIsHeldDeadAndReturns) {
    add_many(5);
    ASSERT_TRUE(world.run_until([&] { return all_see(5); }, 5s));
    world.run_for(5s);

    world.freeze("m4");

    const auto state = [&] { return clusters.at("m0").view().find("m4")->state; };
    EXPECT_FALSE(world.run_until([&] { return state() == MemberState::Dead; }, 5s));
    EXPECT_TRUE(world.run_until([&] { return state() == MemberState::Dead; }, 2500ms));
    EXPECT_THROW(static_cast<void>(clusters.at("m4").serve("cache", 7000)), ClusterError);
    EXPECT_EQ(clusters.at("m4").view().members().size(), 5U) << "as it was";

    world.heal();

    EXPECT_TRUE(world.run_until([&] { return all_see(5); }, 30s));
    static_cast<void>(clusters.at("m4").serve("cache", 7000));
    world.freeze("m4");
    clusters.erase("m4");  // Its process is killed: the others notice.
    EXPECT_TRUE(world.run_until([&] { return state() == MemberState::Dead; }, 2s));
}

// How long members with this timing profile take to declare a frozen one dead.
std::chrono::milliseconds detection_time_with(const std::string& profile) {
    World world;
    std::vector<Cluster> members;
    for (const char* name : {"m0", "m1", "m2", "m3"}) {
        members.push_back(JoinBuilder({.name = name, .seeds = {"m0:7748"}, .world = &world})
                              .profile(profile)
                              .join());
    }
    world.run_for(20s);
    world.freeze("m3");
    const auto is_dead = [&] { return members[0].view().find("m3")->state == MemberState::Dead; };
    auto taken = 0ms;
    while (!world.run_until(is_dead, 100ms) && taken < 60s) {
        taken += 100ms;
    }
    EXPECT_TRUE(is_dead()) << profile;
    return taken;
}

TEST_F(WorldTest, TheTimingProfileDecidesHowSoonAFrozenMemberIsDead) {
    const auto with_lan = detection_time_with("lan");

    EXPECT_LT(detection_time_with("local"), with_lan);
    EXPECT_GT(detection_time_with("wan"), with_lan);
    EXPECT_EQ(detection_time_with(""), with_lan);
    EXPECT_THROW(static_cast<void>(JoinBuilder({.world = &world}).profile("WAN").join()),
                 ClusterError);
}

TEST_F(WorldTest, TheProfilePairFindsTheDeathOfTheOnlyPeerWithinSeconds) {
    const Cluster ash = JoinBuilder({.name = "ash", .world = &world}).profile("pair").join();
    const Cluster birch = JoinBuilder({.name = "birch", .seeds = {"ash:7748"}, .world = &world})
                              .profile("pair")
                              .join();
    const auto is_dead = [&] { return ash.view().find("birch")->state == MemberState::Dead; };
    world.run_for(20s);

    world.freeze("birch");

    EXPECT_FALSE(world.run_until(is_dead, 2500ms));
    EXPECT_TRUE(world.run_until(is_dead, 2s));
}

TEST_F(WorldTest, TheObserverWithTheLowestPhiThresholdDecides) {
    JoinBuilder builder({.seeds = {"member-0"}, .world = &world});
    const Cluster first = builder.join();
    const Cluster second = builder.phi_threshold(32).join();
    const Cluster third = builder.join();
    const auto dies_in_pause = [&](const std::string& name) {
        world.run_for(20s);
        world.freeze(name);
        const bool has_died = world.run_until(
            [&] { return third.view().find(name)->state == MemberState::Dead; }, 10s);
        world.heal();
        return has_died;
    };

    EXPECT_FALSE(dies_in_pause("member-0"));
    EXPECT_TRUE(dies_in_pause("member-1"));
    EXPECT_THROW(static_cast<void>(builder.phi_threshold(7).join()), ClusterError);
}

TEST_F(WorldTest, ASlowMemberHearsLater) {
    add_many(5);
    ASSERT_TRUE(world.run_until([&] { return all_see(5); }, 5s));
    world.slow("m4", 200ms);
    static_cast<void>(clusters.at("m0").serve("cache", 7000));
    const auto knows = [&](const std::string& name) {
        return clusters.at(name).service("cache").instances().size() == 1;
    };

    ASSERT_TRUE(world.run_until([&] { return knows("m1"); }, 190ms));
    EXPECT_FALSE(knows("m4"));
    EXPECT_TRUE(world.run_until([&] { return knows("m4"); }, 1s));

    for (int i = 0; i < 60; ++i) {
        world.run_for(1s);
        ASSERT_TRUE(all_see(5)) << "slow isn't dead, after " << i << " s";
    }
}

TEST_F(WorldTest, ALossyMemberIsHeardUntilAllIsLost) {
    add_many(5);
    ASSERT_TRUE(world.run_until([&] { return all_see(5); }, 5s));
    const auto state = [&] { return clusters.at("m0").view().find("m4")->state; };

    world.lose("m4", 0.1);
    world.run_for(60s);
    EXPECT_NE(state(), MemberState::Dead);

    world.lose("m4", 1.0);
    EXPECT_TRUE(world.run_until([&] { return state() == MemberState::Dead; }, 10s));
    world.heal();
    EXPECT_TRUE(world.run_until([&] { return all_see(5); }, 60s));
}

// A program under test, which answers with its name.
struct Answerer {
    explicit Answerer(const JoinOptions& options)
        : name(options.name),
          socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)),
          cluster(join(options)) {
        address.sin_family = AF_INET;
        address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        static_cast<void>(::bind(socket, reinterpret_cast<sockaddr*>(&address), size));
        ::getsockname(socket, reinterpret_cast<sockaddr*>(&address), &size);
        ::listen(socket, 1);
        static_cast<void>(cluster.serve("hello", ntohs(address.sin_port)));
    }

    ~Answerer() { ::close(socket); }

    void answer() const {
        const int client = ::accept(socket, nullptr, nullptr);
        EXPECT_GT(::write(client, name.data(), name.size()), 0);
        ::close(client);
    }

    const std::string name;
    const int socket;
    sockaddr_in address{};
    socklen_t size = sizeof address;
    Cluster cluster;
};

TEST_F(WorldTest, AProgramUnderTestReallyTalksToItsPeers) {
    // As in the options of a real program: all say the same.
    JoinOptions options{.seeds = {"m0:7748"}, .advertise = "127.0.0.1:7748", .world = &world};
    options.name = "m0";
    Answerer here(options);
    options.name = "m1";
    Answerer there(options);
    const Service hello = here.cluster.service("hello");
    ASSERT_TRUE(world.run_until([&] { return hello.instances().size() == 2; }, 5s));

    const Instance peer = hello.instances().at(1);
    ASSERT_EQ(peer.host(), "127.0.0.1");
    const int client = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in address{};
    address.sin_family = AF_INET;
    ::inet_pton(AF_INET, peer.host().c_str(), &address.sin_addr);
    address.sin_port = htons(peer.port());
    ASSERT_EQ(::connect(client, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    there.answer();
    std::array<char, 8> text{};
    EXPECT_GT(::read(client, text.data(), text.size() - 1), 0);
    ::close(client);

    EXPECT_STREQ(text.data(), "m1");
}

std::string run_with(std::uint64_t seed) {
    World world(seed);
    std::vector<Cluster> clusters;
    std::string seen;
    std::vector<Subscription> subscriptions;
    for (int i = 0; i < 8; ++i) {
        clusters.push_back(
            join({.name = "m" + std::to_string(i), .seeds = {"m0:7748"}, .world = &world}));
        static_cast<void>(clusters.back().serve("web", 80));
        subscriptions.push_back(clusters.back().subscribe_events([&, i](const Batch& batch) {
            for (const Event& event : batch.events) {
                seen += std::to_string(i) + to_document(event).dump() + '\n';
            }
        }));
    }
    world.run_for(3s);
    world.kill("m3");
    world.run_for(3s);
    for (int i = 0; i < 20; ++i) {
        seen += clusters[0].service("web").pick()->name();
    }
    return seen;
}

TEST(World, TheSameSeedGivesTheSameRun) {
    const std::string first = run_with(7);

    EXPECT_EQ(run_with(7), first);
    EXPECT_NE(run_with(8), first);
}

}  // namespace
}  // namespace memberd::tests
