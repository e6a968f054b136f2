// How a starting agent finds its cluster: Bootstrap, InitialSync and `memberctl join`.
#include "membership/member/bootstrap/bootstrap.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "gossip/wire/codec.hpp"
#include "membership/member/bootstrap/initial_sync.hpp"
#include "membership/member/diagnosis/self_check.hpp"
#include "tests/support/unit/core_rig.hpp"
#include "tests/support/unit/engine_rig.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;
using tests::request;

class ClusterSearchTest : public ::testing::Test {
  protected:
    void join(std::string_view address) {
        bootstrap.serve_join(rig.program, request("join", {{"addresses", {address}}}));
    }

    // From the member "elm" at port 1001.
    [[nodiscard]] Envelope envelope_of_elm(std::uint64_t view_digest) const {
        Envelope envelope;
        envelope.cluster = static_cast<std::uint32_t>(name_key(rig.core.config.cluster));
        envelope.name = "elm";
        envelope.instance = 1001;
        envelope.generation = 1;
        envelope.ring_digest = rig.core.engine.status(rig.core.now).ring_digest;
        envelope.view_digest = view_digest;
        return envelope;
    }

    void hear_ack_of_elm(std::uint64_t view_digest, std::uint64_t gap) {
        std::vector<std::uint8_t> bytes;
        Encoder(bytes).message(envelope_of_elm(view_digest), Ack{1, 0, 0, gap}, 0);
        rig.core.engine.receive(rig.core.now, 0, bytes, rig.core.out);
    }

    // A full page of new members, with an item that announces more.
    void hear_page_of_elm() {
        constexpr std::uint16_t kRecordCount = 50;
        std::vector<std::uint8_t> items;
        Encoder(items).sync_summary(0, ~std::uint64_t{0}, 1000, 1);
        std::vector<std::uint8_t> bytes;
        Encoder encoder(bytes);
        encoder.message(envelope_of_elm(1), Sync{{items, 1}}, kRecordCount);
        for (std::uint16_t port = 2000; port < 2000 + kRecordCount; ++port) {
            Metadata member = tests::metadata_of("m" + std::to_string(port), port, port);
            member.tags = {{"filler", std::string(500, 'x')}};
            std::vector<std::uint8_t> encoded;
            encode_metadata(member, encoded);
            Update update;
            update.name = member.name;
            update.claim = {port, 1, 0, MemberState::Alive};
            update.metadata = encoded;
            encoder.update(update);
        }
        rig.core.engine.receive(rig.core.now, 0, bytes, rig.core.out);
        rig.show_changes();
    }

    tests::CoreRig rig;
    OwnMetadata metadata{rig.core, {}};
    AdvertiseAddress own_address{rig.core, metadata};
    Bootstrap bootstrap{rig.core, own_address};
};

// The name of a headless Service stands for the first pod alone, and later for more pods.
TEST_F(ClusterSearchTest, IsReadyFromTheMomentAtWhichItIsItsOnlySeed) {
    const HostPort name{"members", 1000};
    const Endpoint other = *parse_endpoint("192.0.2.7:1000");
    rig.core.config.seeds = {name};
    bootstrap.renew();
    EXPECT_FALSE(bootstrap.is_ready());
    bootstrap.on_resolved({name, std::vector{other, rig.core.address()}});
    EXPECT_FALSE(bootstrap.is_ready());

    bootstrap.on_resolved({name, std::vector{rig.core.address()}});
    EXPECT_TRUE(bootstrap.is_ready());

    bootstrap.on_resolved({name, std::vector{other, rig.core.address()}});
    EXPECT_TRUE(bootstrap.waits_for_seed());
    EXPECT_TRUE(bootstrap.is_ready());
}

TEST_F(ClusterSearchTest, TheInitialSyncIsDoneAtOnceWithoutAnotherSeed) {
    rig.core.config.seeds = {{"127.0.0.1", 1000}};
    bootstrap.renew();
    InitialSync sync(rig.core, bootstrap);

    sync.advance();

    EXPECT_EQ(sync.state(), InitialSyncState::Done);
    EXPECT_EQ(sync.next_deadline(), kNever);
}

TEST_F(ClusterSearchTest, TheInitialSyncWaitsForASilentSeedOnlySoLong) {
    rig.core.config.seeds = {{"192.0.2.7", 1000}};
    bootstrap.renew();
    InitialSync sync(rig.core, bootstrap);
    const auto state_after = [&](Duration time) {
        rig.pass(time);
        sync.advance();
        return sync.state();
    };

    EXPECT_EQ(state_after(2999ms), InitialSyncState::Pending);
    EXPECT_EQ(sync.next_deadline(), rig.core.now + 1ms);
    EXPECT_EQ(state_after(1ms), InitialSyncState::Overdue);
    EXPECT_EQ(state_after(56s), InitialSyncState::Overdue);
    EXPECT_EQ(state_after(1s), InitialSyncState::Done);
}

TEST_F(ClusterSearchTest, TheInitialSyncIsPendingWhileTheListGrowsButAtMostForAMinute) {
    rig.core.config.seeds = {{"192.0.2.7", 1000}};
    bootstrap.renew();
    InitialSync sync(rig.core, bootstrap);

    for (std::uint16_t page = 1; page < 30; ++page) {
        rig.pass(2s);
        rig.add_member("m" + std::to_string(page), page);
        sync.advance();
        ASSERT_EQ(sync.state(), InitialSyncState::Pending) << page;
        ASSERT_EQ(sync.next_deadline(), rig.core.now + (page < 29 ? 3s : 2s));
    }

    rig.pass(2s);
    sync.advance();
    EXPECT_EQ(sync.state(), InitialSyncState::Done);
    EXPECT_NE(rig.log.str().find("still arriving"), std::string::npos);
}

// On a busy machine, the member list may arrive seconds after the first message of a peer.
TEST_F(ClusterSearchTest, TheInitialSyncWaitsUntilAPeerThatKnowsTheClusterHasTheSameList) {
    rig.core.config.seeds = {{"192.0.2.7", 1000}};
    bootstrap.renew();
    rig.add_member("elm", 1001);
    InitialSync sync(rig.core, bootstrap);
    const auto hear_ack = [&](std::uint64_t digest, std::uint64_t gap) {
        hear_ack_of_elm(digest, gap);
        sync.advance();
    };
    const std::uint64_t own = rig.core.engine.view_digest();

    hear_ack(own, 1);
    hear_ack(own + 1, 0);
    rig.pass(2s);
    sync.advance();
    EXPECT_EQ(sync.state(), InitialSyncState::Pending);
    EXPECT_EQ(sync.next_deadline(), rig.core.now + 1s);

    hear_ack(own, 0);
    EXPECT_EQ(sync.state(), InitialSyncState::Done);
}

TEST_F(ClusterSearchTest, AnAnnouncedPageIsAwaitedForAMinuteAndItsLackIsThenAProblem) {
    rig.add_member("elm", 1001);
    InitialSync sync(rig.core, bootstrap);
    const SelfCheck self_check(rig.core, bootstrap, metadata);
    const auto state_after = [&](Duration time) {
        rig.pass(time);
        sync.advance();
        rig.core.first_list = FirstList::Shown;  // The loop has built the ring.
        sync.advance();
        return sync.state();
    };
    const auto names_the_list = ::testing::HasSubstr("the whole member list");

    hear_page_of_elm();

    EXPECT_EQ(state_after(0s), InitialSyncState::Pending);
    EXPECT_EQ(state_after(59s), InitialSyncState::Pending);
    EXPECT_EQ(state_after(1s), InitialSyncState::Done);
    EXPECT_THAT(self_check.problem().text, names_the_list);

    hear_ack_of_elm(rig.core.engine.view_digest(), 0);
    EXPECT_THAT(self_check.problem().text, ::testing::Not(names_the_list));
}

TEST_F(ClusterSearchTest, AJoinEndsWhenTheMemberIsThereAndIsSaved) {
    join("127.0.0.1:7");
    bootstrap.advance();
    EXPECT_TRUE(rig.core.replies.take_when_saved().empty());
    rig.add_member("seven", 7);
    bootstrap.advance();

    const auto answers = rig.core.replies.take_when_saved();
    ASSERT_EQ(answers.size(), 1);
    EXPECT_EQ(answers[0].second.at("joined"), true);
    EXPECT_EQ(rig.core.saved.overrides.seeds, (std::vector<HostPort>{{"127.0.0.1", 7}}));
}

TEST_F(ClusterSearchTest, AWrongAddressIsForgotten) {
    join("127.0.0.1:7");
    bootstrap.note_refusal(*parse_endpoint("127.0.0.1:7"), "another cluster");
    bootstrap.advance();

    const auto answer = rig.reply();
    ASSERT_TRUE(answer);
    EXPECT_EQ(answer->at("joined"), false);
    EXPECT_EQ(answer->at("refused"), Document::array({"another cluster"}));
    EXPECT_TRUE(rig.core.saved.overrides.seeds.empty());
    EXPECT_FALSE(bootstrap.has_seeds());
}

// The rig's agent has a loopback address, as one that is bound to the own name of a Debian machine.
TEST_F(ClusterSearchTest, ALoopbackAddressIsNeverToldToAnotherMachine) {
    own_address.follow_machine({{*parse_endpoint("10.9.0.1:1"), 2, 24, 0, true}});
    join("10.9.0.1:7");
    EXPECT_EQ(bootstrap.obstacle(), "") << "it is on this machine";

    join("10.9.0.2:7");
    EXPECT_THAT(bootstrap.obstacle(), testing::HasSubstr("set bind to"));
}

TEST_F(ClusterSearchTest, AJoinWithoutAnswerEndsAfterFiveSeconds) {
    join("127.0.0.1:7");
    rig.pass(4999ms);
    bootstrap.advance();
    EXPECT_FALSE(rig.reply());
    rig.pass(1ms);
    bootstrap.advance();

    EXPECT_EQ(rig.reply()->at("joined"), false);
}

TEST_F(ClusterSearchTest, OnlyAddressesThatWereSetByCommandCanBeForgotten) {
    bootstrap.serve_join_forget(rig.program,
                                request("join_forget", {{"addresses", {"127.0.0.1:7"}}}));
    bootstrap.serve_join(rig.program, request("join", {{"addresses", {"no address"}}}));

    EXPECT_EQ(*rig.reply(), "refused");
    EXPECT_EQ(*rig.reply(), "bad_request");
}

}  // namespace
}  // namespace memberd
