// The agent's side of an invitation: who may redeem it, how often, and for how long.
#include "membership/addons/keys/invitations.hpp"

#include <algorithm>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/unit/core_rig.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using tests::request;

// An agent with keys that invites, and the guests that come.
class InvitationsTest : public ::testing::Test {
  protected:
    InvitationsTest() : metadata_(rig_.core, rig_.core.config.attributes) {
        metadata_.set_keys(7, {7}, true);
        invitations_.emplace(rig_.core, metadata_, [this](std::vector<PublicKey> guests) {
            admitted_ = std::move(guests);
        });
    }

    PublicKey invite() {
        const PublicKey key = make_cluster_key()->public_key;
        invitations_->serve(rig_.program,
                            request("invite", {{"key", public_text(key)},
                                               {"user", "alice"},
                                               {"folder", {{"00000007.key", "secret"}}}}));
        return key;
    }

    local::Reply ask(const PublicKey& key, std::string_view name, std::string_view attempt) {
        GuestMessage message;
        message.key_id = key_id(key);
        message.from = *parse_endpoint("10.0.0.9:1");
        message.from.port = 0;
        message.bytes = local::encode(request("accept", {{"name", name}, {"attempt", attempt}}));
        return invitations_->answer(message);
    }

    void pass(Duration time) {
        rig_.pass(time);
        invitations_->tick();
    }

    // What all members see of the only invitation.
    std::string announced() {
        const auto tags = rig_.core.pool.open(rig_.core.engine.self().metadata).tags;
        return tags.size() == 1 ? tags.front().second : "";
    }

    tests::CoreRig rig_;
    OwnMetadata metadata_;
    std::vector<PublicKey> admitted_;
    std::optional<Invitations> invitations_;
};

TEST_F(InvitationsTest, OneMachineGetsTheKeysOnce) {
    const PublicKey key = invite();
    EXPECT_THAT(admitted_, ElementsAre(key));
    EXPECT_THAT(announced(), HasSubstr("by alice on me"));

    const local::Reply first = ask(key, "elm", "a");
    const local::Reply second = ask(key, "thief", "b");

    EXPECT_EQ(first.status, local::ReplyStatus::Ok);
    EXPECT_EQ(first.payload["folder"]["00000007.key"], "secret");
    EXPECT_EQ(second.status, local::ReplyStatus::Error);
    EXPECT_THAT(second.payload.dump(), HasSubstr("elm has used it, from 10.0.0.9"));
    EXPECT_THAT(announced(), HasSubstr("elm has used it"));
    EXPECT_THAT(rig_.log.str(), HasSubstr("elm has used it, from 10.0.0.9\n"));
}

TEST_F(InvitationsTest, AnAnswerThatGotLostIsRepeatedForAnHour) {
    const PublicKey key = invite();
    ask(key, "elm", "a");
    pass(50min);
    EXPECT_EQ(ask(key, "elm", "a").status, local::ReplyStatus::Ok);

    metadata_.set_keys(8, {8}, true);
    EXPECT_EQ(ask(key, "elm", "a").status, local::ReplyStatus::Error) << "these keys are old";
}

TEST_F(InvitationsTest, NobodyCanUseItAfterALongPauseOfTheAgent) {
    const PublicKey key = invite();
    rig_.pass(Invitations::kValidFor);  // without a tick
    EXPECT_EQ(ask(key, "elm", "a").status, local::ReplyStatus::Error);
}

TEST_F(InvitationsTest, ANameThatALivingMemberHasUsesNothingUp) {
    rig_.add_member("elm", 1001);
    const PublicKey key = invite();

    EXPECT_THAT(ask(key, "elm", "a").payload.dump(), HasSubstr("add --name"));
    EXPECT_THAT(announced(), HasSubstr("open until"));

    rig_.kill("elm");
    EXPECT_EQ(ask(key, "elm", "a").status, local::ReplyStatus::Ok) << "it was installed again";
}

TEST_F(InvitationsTest, NobodyCanUseItAfterAnHour) {
    const PublicKey key = invite();
    pass(Invitations::kValidFor - 1s);
    EXPECT_THAT(announced(), HasSubstr("open until"));
    pass(1s);

    const local::Reply late = ask(key, "elm", "a");
    EXPECT_EQ(late.status, local::ReplyStatus::Error);
    EXPECT_THAT(late.payload.dump(), HasSubstr("nobody has used it"));

    pass(1h);
    EXPECT_EQ(announced(), "");
    EXPECT_THAT(admitted_, IsEmpty());
}

TEST_F(InvitationsTest, NobodyCanUseACancelledOneOrOneWithOldKeys) {
    const PublicKey cancelled = invite();
    invitations_->serve_end(
        rig_.program,
        request("invite_end", {{"id", key_id_text(key_id(cancelled))}, {"user", "bob"}}));
    EXPECT_THAT(ask(cancelled, "elm", "a").payload.dump(), HasSubstr("bob has cancelled it"));

    const PublicKey old = invite();
    metadata_.set_keys(7, {7, 8}, true);
    pass(1s);
    EXPECT_THAT(ask(old, "elm", "a").payload.dump(), HasSubstr("keys have changed"));
}

TEST_F(InvitationsTest, ABadQuestionUsesNothingUp) {
    const PublicKey key = invite();
    EXPECT_EQ(ask(key, "elm", "").status, local::ReplyStatus::Error);
    EXPECT_EQ(ask(key, "elm", "a").status, local::ReplyStatus::Ok);
}

TEST_F(InvitationsTest, TheNameOfAGuestCannotChangeWhatOthersRead) {
    const PublicKey key = invite();
    ask(key, "\x1b[31m " + std::string(1000, 'x'), "a");
    EXPECT_THAT(announced(), HasSubstr("xxx has used it"));
    EXPECT_EQ(announced().find('\x1b'), std::string::npos);
}

TEST_F(InvitationsTest, ThereIsALimit) {
    for (std::size_t i = 0; i <= Invitations::kCountMax; ++i) {
        invite();
    }
    EXPECT_EQ(admitted_.size(), Invitations::kCountMax);
    EXPECT_THAT(metadata_.tags(), ::testing::SizeIs(Invitations::kCountMax));
}

TEST_F(InvitationsTest, ThoseThatAreOverMakeRoom) {
    for (std::size_t i = 0; i < 2 * Invitations::kCountMax; ++i) {
        EXPECT_EQ(ask(invite(), "elm" + std::to_string(i), "a").status, local::ReplyStatus::Ok);
        pass(1s);
    }
    EXPECT_EQ(admitted_.size(), Invitations::kCountMax);
}

TEST_F(InvitationsTest, AllHearWhoHasUsedItEvenIfThereIsLittleRoom) {
    std::vector<PublicKey> keys(Invitations::kCountMax);
    std::ranges::generate(keys, [this] { return invite(); });
    // The tags of people and of open invitations take nearly all that a member may tell.
    for (int i = 0; i < 9; ++i) {
        rig_.core.config.attributes.tags.emplace_back("t" + std::to_string(i),
                                                      std::string(500, 'x'));
    }
    ASSERT_TRUE(metadata_.renew());

    for (const PublicKey& key : keys) {
        ask(key, std::string(64, 'x'), "a");
        EXPECT_THAT(metadata_.tags().value("invitation-" + key_id_text(key_id(key)), ""),
                    HasSubstr("has used it"));
    }
}

}  // namespace
}  // namespace memberd
