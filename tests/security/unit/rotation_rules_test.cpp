// chaos/model/rotation checks how the rules work together. These tests are for what it leaves out:
// members that can't take a key, strangers that lie, limits, and the wire.
#include "membership/addons/keys/rotation/rotation_rules.hpp"

#include <algorithm>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "gossip/wire/metadata.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr std::uint32_t kOld = 1;
constexpr std::uint32_t kNew = 2;

Endpoint address_of(const std::string& name) {
    return *parse_endpoint("10.0.0." + std::to_string(name.front()) + ":7747");
}

KeyHolder key_holder(const std::string& name,
                     std::uint32_t key,
                     std::vector<std::uint32_t> accepted,
                     MemberState state = MemberState::Alive) {
    return {name, state, address_of(name), key, std::move(accepted), true, KeyringReport{}};
}

class RotationRulesTest : public ::testing::Test {
  protected:
    // One tick, after `elapsed`. Returns true if the rotation has ended.
    bool tick(const std::vector<KeyHolder>& listed, Duration elapsed = 1s) {
        rules_.pass_time(keyring_, 0s);
        rules_.pass_time(keyring_, elapsed);
        rules_.observe(keyring_, listed, true);
        keyring_ = rules_.step(keyring_);
        return !keyring_.next;
    }

    std::string refusal(const std::vector<KeyHolder>& listed,
                        const std::optional<std::vector<std::string>>& trusted = {}) {
        rules_.observe(keyring_, listed, true);
        return rules_.refusal(trusted);
    }

    RotationRules rules_{"me", Roster()};
    Keyring keyring_{kOld, {kOld, kNew}, NextKey{kNew, 1000, {}, {}}};
};

TEST_F(RotationRulesTest, TheNewKeyIsUsedWhenAllLiveMembersAcceptIt) {
    tick({key_holder("ash", kOld, {kOld}, MemberState::Suspect)});
    EXPECT_EQ(keyring_.in_use, kOld);
    tick({key_holder("ash", kOld, {kOld}, MemberState::Dead)});
    EXPECT_EQ(keyring_.in_use, kNew);
}

TEST_F(RotationRulesTest, ARotationWaitsForAnEphemeralMemberOnlyWhileItIsLive) {
    KeyHolder web = key_holder("web", kOld, {kOld});
    web.is_ephemeral = true;
    KeyHolder job = web;
    job.name = "job";
    rules_.set_ephemeral(true);
    EXPECT_FALSE(tick({web, job}));
    EXPECT_EQ(keyring_.in_use, kOld);
    EXPECT_THAT(rules_.roster_to_save(keyring_), IsEmpty());

    web.state = MemberState::Dead;  // And the member list has dropped job.
    tick({web});
    EXPECT_TRUE(tick({web}));
    EXPECT_THAT(rules_.roster(), IsEmpty());
}

TEST_F(RotationRulesTest, ARotationWaitsForAMemberWithReadOnlyKeysOnlyWhileItMayRun) {
    KeyHolder pod = key_holder("pod", kOld, {kOld}, MemberState::Dead);
    pod.takes_keys = false;
    tick({pod, key_holder("ash", kOld, {kOld}, MemberState::Dead)});
    EXPECT_THAT(rules_.missing(keyring_), ElementsAre("ash", "pod"));
    const Roster saved = rules_.roster();
    tick({});
    tick({});
    EXPECT_THAT(rules_.missing(keyring_), ElementsAre("ash"));

    rules_ = RotationRules("me", saved);
    tick({}, 9min);
    EXPECT_THAT(rules_.missing(keyring_), ElementsAre("ash", "pod"));
    tick({}, 1min);
    EXPECT_THAT(rules_.missing(keyring_), ElementsAre("ash"));
}

TEST_F(RotationRulesTest, OnlyAPlainRotationIgnoresDeathsThatAreNoPartition) {
    tick({key_holder("ash", kOld, {kOld}, MemberState::Dead),
          key_holder("elm", kOld, {kOld}, MemberState::Dead)});

    EXPECT_EQ(rules_.refusal({}, 1), "");
    EXPECT_THAT(rules_.refusal({}, 2), HasSubstr("only 1 of 3"));
    EXPECT_THAT(rules_.refusal(std::vector<std::string>{"me"}, 0), HasSubstr("only 1 of 3"));
}

// The members of one side of a partition.
struct Side {
    int permanent = 0;
    int ephemeral = 0;
};

bool may_rotate_after_leak(const Side& own, const Side& other, int forgotten) {
    std::vector<KeyHolder> listed;
    const auto add = [&listed](int count, MemberState state, bool is_ephemeral) {
        for (int i = 0; i < count; ++i) {
            listed.push_back(key_holder(std::to_string(listed.size()), kOld, {kOld}, state));
            listed.back().is_ephemeral = is_ephemeral;
        }
    };
    add(own.permanent, MemberState::Alive, false);
    add(own.ephemeral, MemberState::Alive, true);
    const std::vector<KeyHolder> askers = listed;
    add(other.permanent, MemberState::Dead, false);
    add(other.ephemeral - forgotten, MemberState::Dead, true);
    return std::ranges::any_of(askers, [&listed](const KeyHolder& asker) {
        std::vector<KeyHolder> peers = listed;
        std::erase_if(peers, [&asker](const KeyHolder& each) { return each.name == asker.name; });
        RotationRules rules(asker.name, Roster());
        rules.set_ephemeral(asker.is_ephemeral);
        rules.observe(Keyring{kOld, {kOld}, {}}, peers, true);
        return rules.refusal(std::vector{asker.name}).empty();
    });
}

TEST(RotationAfterALeak, IsOpenToAtMostOneSideOfAPartitionWhateverEachHasForgotten) {
    const auto may_ever = [](const Side& own, const Side& other) {
        // Without a permanent member, only a majority forgets; see may_forget_members().
        const bool forgets = own.permanent + other.permanent > 0 || own.ephemeral > other.ephemeral;
        bool may = false;
        for (int forgotten = 0; forgotten <= (forgets ? other.ephemeral : 0); ++forgotten) {
            may = may || may_rotate_after_leak(own, other, forgotten);
        }
        return may;
    };
    for (int sizes = 0; sizes < 4 * 4 * 4 * 4; ++sizes) {
        const Side a{sizes % 4, sizes / 4 % 4};
        const Side b{sizes / 16 % 4, sizes / 64};
        SCOPED_TRACE(testing::Message() << a.permanent << '+' << a.ephemeral << " against "
                                        << b.permanent << '+' << b.ephemeral);
        const bool is_majority =
            a.permanent + b.permanent > 0 ? a.permanent > b.permanent : a.ephemeral > b.ephemeral;
        EXPECT_EQ(may_ever(a, b), is_majority);
    }
}

// The permanent member may have restarted beyond a partition.
TEST(RotationAfterALeak, IsRefusedIfTheOnlyPermanentMemberHasLeft) {
    RotationRules rules("me", Roster());
    rules.set_ephemeral(true);
    rules.observe(Keyring{kOld, {kOld}, {}}, {key_holder("ash", kOld, {kOld}, MemberState::Left)},
                  true);

    EXPECT_THAT(rules.refusal(std::vector<std::string>{"me"}), HasSubstr("memberctl forget ash"));
}

TEST_F(RotationRulesTest, TheGracePeriodCountsTheRunningTimeOfAllRuns) {
    EXPECT_FALSE(tick({key_holder("ash", kOld, {kOld}, MemberState::Dead)}, kRotationGrace - 1min));

    rules_ = RotationRules("me", rules_.roster());
    EXPECT_FALSE(tick({}, 9min));
    EXPECT_TRUE(tick({}, 1min));
    EXPECT_EQ(keyring_.retired, (Retirements{kNew, {kOld}}));
    tick({});
    EXPECT_THAT(rules_.roster(), IsEmpty()) << "no later rotation waits for ash";
}

TEST_F(RotationRulesTest, ALiveMemberThatCannotTakeTheKeyKeepsTheOldOneAlive) {
    KeyHolder fixed = key_holder("ash", kOld, {kOld});
    fixed.takes_keys = false;

    EXPECT_FALSE(tick({fixed}, 2 * kRotationGrace));
    EXPECT_EQ(keyring_.in_use, kNew);
    EXPECT_THAT(rules_.recipients(keyring_), IsEmpty());
    rules_ = RotationRules("me", rules_.roster());
    EXPECT_FALSE(tick({})) << "the member list is still empty after a restart";
}

TEST_F(RotationRulesTest, WithoutARosterAMemberMustJoinFirst) {
    rules_ = RotationRules("me", std::nullopt);
    keyring_.in_use = kNew;
    rules_.observe(keyring_, {}, false);

    EXPECT_TRUE(rules_.step(keyring_).next);
    EXPECT_THAT(rules_.refusal({}), HasSubstr("hasn't joined"));
    EXPECT_TRUE(tick({}));
}

TEST_F(RotationRulesTest, AStoppedProgramIsAwaitedUnlessItReadsTheFolderOfAnAgent) {
    KeyHolder reader = key_holder("reader", kOld, {kOld}, MemberState::Left);
    reader.report->shares_folder = true;

    tick({reader, key_holder("own", kOld, {kOld}, MemberState::Left)});

    EXPECT_THAT(rules_.missing(keyring_), ElementsAre("own"));
}

TEST_F(RotationRulesTest, AProgramThatReadTheFolderOfAnAgentIsNotAwaitedAfterARestart) {
    KeyHolder reader = key_holder("reader", kOld, {kOld});
    reader.report->shares_folder = true;
    tick({reader, key_holder("own", kOld, {kOld})});

    rules_ = RotationRules("me", rules_.roster_to_save(keyring_));
    tick({});

    EXPECT_THAT(rules_.missing(keyring_), ElementsAre("own"));
}

TEST_F(RotationRulesTest, AForgottenMemberCountsAgainOnceItHasReturned) {
    rules_.forget("ash");
    EXPECT_EQ(rules_.report(keyring_).forgotten.size(), 1U);

    tick({key_holder("ash", kOld, {kOld})});
    tick({});

    EXPECT_THAT(rules_.report(keyring_).forgotten, IsEmpty());
    EXPECT_THAT(rules_.missing(keyring_), ElementsAre("ash"));
}

TEST_F(RotationRulesTest, AnAnnouncedEndCountsAndTheKeysOfAMemberDoNot) {
    const KeyHolder away = key_holder("birch", kOld, {kOld}, MemberState::Dead);
    KeyHolder ash = key_holder("ash", kNew, {kNew});
    EXPECT_FALSE(tick({ash, away}));
    EXPECT_FALSE(tick({ash, away}));

    ash.report->ended = kNew;
    EXPECT_TRUE(tick({ash, away}));

    keyring_ = {kOld, {kOld, kNew}};  // as an invitation leaves it
    ash.report->retired = {kOld};
    tick({ash});
    EXPECT_EQ(keyring_, (Keyring{kNew, {kNew}, std::nullopt, {0, {kOld}}}));
}

TEST_F(RotationRulesTest, TheRosterIsBounded) {
    for (std::size_t i = 0; i < 2 * kRosterUnlistedMax; ++i) {
        keyring_.next->missing.push_back("pod-" + std::to_string(i));
    }
    rules_.observe(keyring_, {key_holder("zoe", kOld, {kOld})}, true);

    EXPECT_EQ(rules_.roster().size(), kRosterUnlistedMax + 1);
    EXPECT_TRUE(rules_.roster().contains("zoe"));
    EXPECT_EQ(rules_.dropped_count(), kRosterUnlistedMax);
}

TEST_F(RotationRulesTest, ARestartKeepsTheWholeRosterOfALargeCluster) {
    Roster saved;
    for (std::size_t i = 0; i < 3 * kRosterUnlistedMax; ++i) {
        saved["host-" + std::to_string(i)] = {kOld, {kOld}};
    }
    RotationRules restarted("me", saved);

    restarted.observe({kOld, {kOld}}, {}, false);
    restarted.observe({kOld, {kOld}}, {key_holder("host-7", kOld, {kOld})}, true);

    EXPECT_EQ(restarted.roster().size(), saved.size());
    EXPECT_EQ(restarted.dropped_count(), 0);
}

TEST_F(RotationRulesTest, AfterALeakAStrangerNeitherGetsTheKeyNorEndsNorReplacesTheRotation) {
    keyring_.next->trusted = {address_of("me"), address_of("ash")};
    KeyHolder stranger = key_holder("ash", kOld, {kOld, 3});
    stranger.address = address_of("xerxes");
    stranger.report->ended = kNew;
    stranger.report->retired = {kNew};
    const Keyring before = keyring_;

    EXPECT_FALSE(tick({stranger}));
    EXPECT_THAT(rules_.recipients(keyring_), IsEmpty());
    EXPECT_EQ(rules_.on_key(keyring_, "ash", {3, 2000, {}, {stranger.address}}), before);
    EXPECT_TRUE(tick({stranger}, kLeakTimeout));
    EXPECT_THAT(keyring_.accepted, ElementsAre(kNew));
}

TEST_F(RotationRulesTest, ARotationIsOrderedAfterThoseThatItsMemberSees) {
    KeyHolder ash = key_holder("ash", kOld, {kOld, 7});
    ash.report->next = 7;
    ash.report->began_ms = 5000;
    tick({ash});

    EXPECT_EQ(rules_.begin(keyring_, {3, 10, {}, {}}).next->began_ms, 5001U);
}

TEST_F(RotationRulesTest, ALateMessageBringsNoRotationBack) {
    keyring_ = {kNew, {kNew, 3}, NextKey{3, 10, {}, {}}, {kNew, {kOld}}};
    const NextKey late{4, 1000, {}, {}};
    rules_.observe(keyring_,
                   {key_holder("ash", kNew, {kNew}), key_holder("birch", kNew, {kOld, kNew, 4})},
                   true);

    EXPECT_EQ(rules_.on_key(keyring_, "ash", {kNew, 1000, {}, {}}), keyring_) << "it has ended";
    EXPECT_EQ(rules_.on_key(keyring_, "ash", late), keyring_) << "ash has retired that key";
    EXPECT_EQ(rules_.on_key(keyring_, "birch", late), keyring_) << "birch accepts a retired key";
    EXPECT_THAT(rules_.recipients(keyring_), ElementsAre("ash"));
}

TEST_F(RotationRulesTest, AnInvitationHasTheNewKeyAndNeverALeakedOne) {
    EXPECT_THAT(keyring_.keys_for_invitation(), ElementsAre(kOld, kNew));
    keyring_.next->trusted = {address_of("me")};
    EXPECT_THAT(keyring_.keys_for_invitation(), ElementsAre(kNew));
}

TEST_F(RotationRulesTest, RefusesWhatWouldLockAMemberOut) {
    const std::vector<std::string> trusted{"me", "ash"};
    const KeyHolder good = key_holder("ash", kOld, {kOld});
    KeyHolder bad = key_holder("birch", kOld, {kOld});
    EXPECT_EQ(refusal({good, bad}), "");

    bad.takes_keys = std::nullopt;
    EXPECT_THAT(refusal({good, bad}), HasSubstr("birch can't write its folder"));
    bad.takes_keys = false;
    EXPECT_THAT(refusal({good, bad}), HasSubstr("birch can't write its folder"));
    EXPECT_EQ(refusal({good, bad}, trusted), "") << "a stranger can't prevent its exclusion";

    const KeyHolder dead = key_holder("cedar", kOld, {kOld}, MemberState::Dead);
    EXPECT_EQ(refusal({dead}), "") << "one of two";
    EXPECT_THAT(refusal({dead}, trusted), HasSubstr("only 1 of 2"));
    EXPECT_THAT(refusal({good, dead, dead, dead}), HasSubstr("only 2 of 5"));
}

TEST(KeyringReportOnTheWire, HasFixedBytesAndSurvivesMetadata) {
    Metadata metadata;
    metadata.name = "ash";
    metadata.instance = 1;
    metadata.endpoint = address_of("ash");
    metadata.key_id = kOld;
    metadata.keyring = KeyringReport{2, 3, true, 4, false, {5}, {6, 7}};
    std::vector<std::uint8_t> bytes;
    encode_metadata(metadata, bytes);

    EXPECT_EQ(decode_metadata(bytes), metadata);
    EXPECT_THAT(std::vector(bytes.end() - 14, bytes.end()),
                ElementsAre(0xc4, 12, 0, 0x97, 2, 3, 0xc3, 4, 0xc2, 0x91, 5, 0x92, 6, 7));
    *(bytes.end() - 3) = 0x93;
    metadata.keyring.reset();
    EXPECT_EQ(decode_metadata(bytes), metadata) << "a damaged report is skipped";
}

}  // namespace
}  // namespace memberd
