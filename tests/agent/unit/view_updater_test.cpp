// When the agent computes a new ring, and what it logs about the changes of members.
#include "membership/member/view_updater.hpp"

#include <poll.h>

#include <gtest/gtest.h>

#include "tests/support/unit/core_rig.hpp"
#include "tests/support/unit/engine_rig.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

class ViewKeeperTest : public ::testing::Test {
  protected:
    tests::CoreRig rig;
    OwnMetadata metadata{rig.core, {}};
    AdvertiseAddress own_address{rig.core, metadata};
    Bootstrap bootstrap{rig.core, own_address};
    SelfCheck check{rig.core, bootstrap, metadata};
    ViewUpdater updater{rig.core, check, nullptr};
};

TEST_F(ViewKeeperTest, ComputesFewRingsWhileManyMembersCome) {
    constexpr int kMembers = 200;
    rig.core.is_ring_read = true;
    int ring_count = 0;
    std::uint64_t digest = rig.core.recorder.ring().digest();
    for (int i = 1; i <= kMembers; ++i) {
        rig.add_member("m" + std::to_string(i), static_cast<std::uint16_t>(i));
        rig.pass(1ms);
        updater.advance();
        const std::uint64_t next = rig.core.recorder.ring().digest();
        ring_count += std::exchange(digest, next) == next ? 0 : 1;
    }
    EXPECT_GT(ring_count, 0);
    EXPECT_LT(ring_count, kMembers / 2);

    EXPECT_LE(updater.next_deadline(), rig.core.now + 250ms);
    rig.pass(250ms);
    updater.advance();

    EXPECT_EQ(rig.core.recorder.ring().digest(), rig.core.recorder.view().build_ring().digest());
    EXPECT_EQ(updater.next_deadline(), kNever);
}

TEST_F(ViewKeeperTest, ComputesARingThatNobodyReadsForRequestsAndWhenAllIsQuiet) {
    const auto has_ring_with = [this](const std::string& name) {
        return rig.core.recorder.ring().find(name) != nullptr;
    };
    const auto come = [this](const std::string& name, std::uint16_t port) {
        rig.add_member(name, port);
        updater.on_change({*rig.core.engine.find(name)});
    };
    for (std::uint16_t i = 1; i <= 100; ++i) {
        come("m" + std::to_string(i), i);
        updater.advance();
        rig.pass(9ms);
    }
    EXPECT_FALSE(has_ring_with("m1"));

    updater.renew_ring();
    EXPECT_TRUE(has_ring_with("m100"));

    come("last", 101);
    EXPECT_LE(updater.next_deadline(), rig.core.now + 3s);
    rig.pass(updater.next_deadline() - rig.core.now);
    updater.advance();
    EXPECT_TRUE(has_ring_with("last"));
}

class RingUnderChurn : public ViewKeeperTest {
  protected:
    RingUnderChurn() {
        change("permanent", MemberState::Alive);
        updater.renew_ring();
        pass(10s);
        rig.core.events.clear();
    }

    // Members whose name begins with "e" are ephemeral.
    void change(const std::string& name, MemberState state) {
        Metadata joined = tests::metadata_of(name, 7, 7);
        if (name.starts_with('e')) {
            joined.tags = {{"memberd-ephemeral", "600"}};
        }
        MemberView member;
        member.metadata = rig.core.pool.acquire(joined);
        member.claim = {7, 1, 0, state};
        updater.on_change({member, ChangeKind::State});
    }

    void pass(Duration time) {
        rig.pass(time);
        updater.advance();
    }

    std::string event_types() {
        std::string types;
        for (const Event& event : std::exchange(rig.core.events, {})) {
            types += (types.empty() ? "" : " ") + std::string(to_string(event.type));
        }
        return types;
    }
};

TEST_F(RingUnderChurn, IsComputedOnceAMinuteAndItsDigestIsKnownAtOnce) {
    change("e1", MemberState::Alive);
    pass(30s);
    change("e2", MemberState::Alive);
    change("e1", MemberState::Left);
    pass(29s);
    EXPECT_EQ(event_types(), "alive alive left");
    const std::uint64_t digest = rig.core.recorder.view().build_ring().digest();
    EXPECT_EQ(rig.core.recorder.members_digest(), digest);

    pass(1s);

    EXPECT_EQ(event_types(), "ring");
    EXPECT_EQ(rig.core.recorder.ring().digest(), digest);
}

TEST_F(RingUnderChurn, IsComputedForARequestAndForASubscriber) {
    change("e1", MemberState::Alive);
    updater.renew_ring();
    EXPECT_EQ(event_types(), "alive ring");

    pass(1s);  // The request was a new subscriber's, which the agent hasn't noticed yet.
    change("e2", MemberState::Alive);
    pass(100ms);
    EXPECT_EQ(event_types(), "alive ring");

    rig.core.is_ring_read = true;
    pass(10s);
    change("e3", MemberState::Alive);
    pass(1ms);
    EXPECT_EQ(event_types(), "alive ring");
}

TEST_F(RingUnderChurn, GivesADeathAnEventOfItsOwn) {
    change("e1", MemberState::Alive);
    pass(1s);
    change("permanent", MemberState::Dead);
    pass(100ms);

    const std::vector<MovedRange> moved = rig.core.events.back().moved;
    EXPECT_EQ(event_types(), "alive ring dead ring");
    EXPECT_TRUE(std::ranges::all_of(
        moved, [](const MovedRange& range) { return range.from == "permanent"; }));
}

TEST_F(RingUnderChurn, DoesNotWaitWithMoreChurnThanARequestCouldApply) {
    for (int i = 0; i < 300; ++i) {
        change("e" + std::to_string(i), MemberState::Alive);
    }
    pass(5s);

    EXPECT_EQ(rig.core.recorder.ring().members().size(), 302U);
}

// Where CPU time is short, the agent would answer nobody for many seconds.
TEST_F(ViewKeeperTest, LeavesALargeRingToAnotherThread) {
    const std::shared_ptr<Inbox> inbox = *Inbox::create();
    ViewUpdater other{rig.core, check, inbox};
    for (std::uint16_t i = 1; i <= 100; ++i) {
        rig.add_member("m" + std::to_string(i), i);
    }
    rig.pass(10s);
    other.advance();
    EXPECT_EQ(rig.core.recorder.ring().members().size(), 0);

    pollfd arrived{inbox->fd(), POLLIN, 0};
    ASSERT_EQ(poll(&arrived, 1, 60'000), 1);
    for (const Inbox::Message& message : inbox->pop_all()) {
        message();
    }
    EXPECT_EQ(rig.core.recorder.ring().members().size(), 101);

    for (std::uint16_t i = 101; i <= 200; ++i) {
        rig.add_member("m" + std::to_string(i), i);
    }
    rig.pass(10s);
    other.advance();
    EXPECT_EQ(rig.core.recorder.ring().members().size(), 101);
    other.renew_ring();  // for a request
    EXPECT_EQ(rig.core.recorder.ring().members().size(), 201);

    rig.add_member("last", 201);  // A small change of a large ring is quick.
    rig.pass(10s);
    other.advance();
    EXPECT_EQ(rig.core.recorder.ring().members().size(), 202);
}

TEST_F(ViewKeeperTest, LogsThatAMemberWasRestartedAndHasANewAddress) {
    rig.add_member("a", 1);
    Change change{*rig.core.engine.find("a"), ChangeKind::Updated};
    change.claim.instance += 1;
    change.metadata = rig.core.pool.acquire(tests::metadata_of("a", 7, 1));

    updater.on_change(change);
    updater.on_change(change);

    const std::string address = rig.core.recorder.view().find("a")->address;
    EXPECT_EQ(rig.log.str(), "member a: restarted, now at " + address + "\n");
}

TEST_F(ViewKeeperTest, AMemberThatDiedBeforeWeCameIsDeadSinceThen) {
    const MetadataId id = rig.core.pool.acquire(tests::metadata_of("a", 7, 1));
    const Instant died = rig.core.now - 60s;

    updater.on_change({{id, {7, 1, 0, MemberState::Dead}, died}, ChangeKind::State, true});

    EXPECT_EQ(rig.core.recorder.view().find("a")->since,
              rfc3339(wall_time_of(died, rig.core.moment())));
}

TEST_F(ViewKeeperTest, AChangeHasAllThatTheMemberOffers) {
    ServiceInstance web;
    web.service = "web";
    ASSERT_TRUE(rig.core.engine.put_service(rig.core.now, web, rig.core.out));
    rig.core.out.clear();

    Attributes attributes;
    attributes.zone = "north";
    ASSERT_TRUE(rig.core.engine.set_attributes(rig.core.now, attributes, rig.core.out));

    ASSERT_EQ(rig.core.out.changes.size(), 1U);
    EXPECT_EQ(rig.core.out.changes[0].services, std::vector{web});
}

TEST_F(ViewKeeperTest, LogsWhyAMemberIsSuspected) {
    Change change{rig.core.engine.self(), ChangeKind::State, false, MemberState::Alive};
    change.claim.state = MemberState::Suspect;

    updater.on_change(change);

    EXPECT_EQ(rig.log.str(), "member me: suspect (was alive): no answer\n");
}

}  // namespace
}  // namespace memberd
