// Which versions a seed admits, and what it tells the newcomer and its own operator.
#include "gossip/joining/oldest_version.hpp"

#include <string>
#include <utility>

#include <gtest/gtest.h>

#include "membership/member/core/own_metadata.hpp"
#include "tests/support/unit/engine_rig.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

constexpr const char* kBuiltVersion = "0.15.0+20261224.085308";

RigOptions running(std::string version) {
    RigOptions options;
    options.self.version = std::move(version);
    return options;
}

// Adds tags until the metadata, without its version, has only `room` bytes left.
void fill(Metadata& metadata, std::size_t room) {
    const std::string version = std::exchange(metadata.version, "");
    for (char key = 'a'; key < 'a' + 16; ++key) {
        metadata.tags.emplace_back(std::string(1, key), std::string(480, 'x'));
    }
    metadata.tags.emplace_back("z", std::string(256, 'x'));
    metadata.tags.back().second.append(kMetadataBytesMax - room - bytes_of(metadata).size(), 'x');
    metadata.version = version;
}

class OldestVersion : public ::testing::Test {
  protected:
    Peer& newcomer(std::string version) {
        Peer& peer = rig.add_stranger("n" + std::to_string(++newcomer_count));
        peer.metadata.version = std::move(version);
        return peer;
    }

    bool admits(const Peer& peer) {
        rig.forget_past();
        rig.hear_join(peer, 9);
        EXPECT_EQ(rig.count<Welcome>() + rig.count<Refuse>(), 1U);
        return rig.count<Welcome>() == 1;
    }

    void set_tags(const Metadata& from) {
        Attributes attributes;
        attributes.tags = from.tags;
        ASSERT_TRUE(rig.engine.set_attributes(rig.now, attributes, rig.out));
        rig.collect();
    }

    std::string own_version() { return rig.pool.open(rig.engine.self().metadata).version; }

    EngineRig rig{running(kBuiltVersion)};
    int newcomer_count = 0;
};

TEST_F(OldestVersion, IsComparedAsNumbersWithoutASuffix) {
    for (const char* version : {"0.14.0", "0.14.0+20261224.085308", "0.14.1", "0.15.0", "0.100.0",
                                "1.0.0", "1.2.3.4", "10.0.0-other"}) {
        EXPECT_TRUE(admits(newcomer(version))) << version;
    }
    for (const char* version :
         {"0.9.0", "0.13.0", "0.13.99", "0.13.0+20261224.085308", "1.0", "1..0", "newest", ""}) {
        EXPECT_FALSE(admits(newcomer(version))) << version;
    }
}

TEST_F(OldestVersion, IsNamedToTheNewcomerAndToTheSeedsOperator) {
    rig.add_many(3);

    ASSERT_FALSE(admits(newcomer("0.13.0")));

    const Refuse refuse = rig.all_sent<Refuse>().at(0)->body<Refuse>();
    EXPECT_EQ(refuse.code, RefuseCode::TooOld);
    EXPECT_EQ(refuse.reason, "this version is too old for its cluster: install 0.14.0 or later");
    const Notice* const notice = rig.noticed(NoticeKind::StrangerRefused);
    ASSERT_NE(notice, nullptr);
    EXPECT_EQ(notice->text,
              "n1 at 127.0.0.1:8004 asked to join, but runs memberd 0.13.0: install 0.14.0 or "
              "later there");
    rig.run_for(2s);
    EXPECT_FALSE(rig.knows("n1"));
}

// Agents, also those of join() in Python and Go, and embedded members begin with this metadata.
TEST_F(OldestVersion, AdmitsThisBuild) {
    Peer& peer = newcomer("");
    AgentConfig config;
    config.name = peer.metadata.name;
    peer.metadata = first_metadata(config, {}, peer.metadata.instance, peer.metadata.endpoint);

    EXPECT_TRUE(admits(peer));
}

TEST_F(OldestVersion, NeedNotBeNamedInMetadataThatHasNoRoomForIt) {
    const std::string longest = "0.14.0+" + std::string(56, '1');
    for (std::size_t room = 0; room < 80; ++room) {
        Peer& peer = newcomer(longest);
        fill(peer.metadata, room);
        EXPECT_TRUE(admits(peer)) << room;
    }
    Peer& unnamed = newcomer("");
    fill(unnamed.metadata, 68);
    EXPECT_FALSE(admits(unnamed));
}

TEST_F(OldestVersion, MustBeNamedAlsoInMetadataThatHasChanged) {
    Peer& unnamed = newcomer("");
    unnamed.incarnation = 1;

    EXPECT_FALSE(admits(unnamed));
}

TEST_F(OldestVersion, IsCheckedByASeedWithFullMetadataWhichNamesItsOwnAgainLater) {
    Metadata full = RigOptions().self;
    fill(full, 0);

    set_tags(full);
    EXPECT_EQ(own_version(), "");
    EXPECT_FALSE(admits(newcomer("0.12.0")));

    set_tags({});
    EXPECT_EQ(own_version(), kBuiltVersion);
}

TEST_F(OldestVersion, IsNotCheckedByASeedWithoutAVersionAsInTheSimulator) {
    EngineRig simulated;

    simulated.hear_join(simulated.add_stranger("fresh"), 9);

    EXPECT_EQ(simulated.count<Welcome>(), 1U);
}

TEST_F(OldestVersion, SplitsNoRunningCluster) {
    Peer& old = newcomer("0.12.0");
    rig.hear_gossip(rig.add("ash"), {alive(old)});
    ASSERT_EQ(rig.state_of("n1"), MemberState::Alive);

    rig.hear_ping(old, 1, 9);
    EXPECT_EQ(rig.count<Ack>(), 1U);
}

// A seed that has left and started again knows none of the members that ask it to merge.
TEST_F(OldestVersion, IsNotCheckedForASenderThatKnowsAnotherMember) {
    for (const char* version : {"0.12.0", ""}) {
        Peer& old = newcomer(version);
        EXPECT_FALSE(admits(old)) << version;

        old.record_count = 2;
        EXPECT_TRUE(admits(old)) << version;
    }
}

TEST_F(OldestVersion, ARefusedMemberReportsTheReasonAndRunsOn) {
    rig.add_many(3);
    const Endpoint seed = rig.add_stranger("seed").metadata.endpoint;
    rig.engine.join(rig.now, std::span(&seed, 1), rig.out);
    rig.collect();

    rig.hear_refuse({1, RefuseCode::TooOld, 0, "blue", "install 9.0.0 or later"});

    const Notice* const notice = rig.noticed(NoticeKind::JoinRefused);
    ASSERT_NE(notice, nullptr);
    EXPECT_EQ(notice->text, "install 9.0.0 or later");
    rig.hear_ping(rig.peer("p00"), 1, 9);
    EXPECT_EQ(rig.count<Ack>(), 1U);
}

}  // namespace
}  // namespace memberd::tests
