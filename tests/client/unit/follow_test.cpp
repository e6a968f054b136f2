// How the C++ library applies snapshots and events to its view, and recovers from a gap.
#include "membership/follow.hpp"

#include <deque>
#include <optional>
#include <string>

#include <gtest/gtest.h>

#include "detector/base/random.hpp"

namespace memberd {
namespace {

MemberInfo member(const std::string& name, MemberState state = MemberState::Alive) {
    MemberInfo info;
    info.name = name;
    info.id = hex16(7);
    info.address = "127.0.0.1:1";
    info.state = state;
    info.since = "2024-01-01T00:00:00.000000Z";
    return info;
}

// An agent: its view, and the messages that it publishes.
class PublishingAgent {
  public:
    explicit PublishingAgent(std::uint64_t epoch) : view_(epoch, 0, "", Members()) {}

    local::Publication change(const std::string& name, EventType type) {
        Event event;
        event.seq = view_.seq() + 1;
        event.time = "2024-01-01T00:00:00.000000Z";
        event.type = type;
        event.member =
            member(name, type == EventType::Dead ? MemberState::Dead : MemberState::Alive);
        event.member->incarnation = static_cast<std::uint32_t>(event.seq);
        view_.apply(event);
        return {local::PublicationKind::Event, view_.epoch(), event.seq, event};
    }

    [[nodiscard]] local::Publication heartbeat() const {
        return {local::PublicationKind::Heartbeat, view_.epoch(), view_.seq(), {}};
    }

    [[nodiscard]] View snapshot() const { return view_; }

    [[nodiscard]] const View& view() const { return view_; }

  private:
    View view_;
};

TEST(Follow, EventsBeforeTheSnapshotAreAppliedAfterIt) {
    PublishingAgent source(1);
    Follow follow;
    Batch batch;
    follow.publication(source.change("a", EventType::Alive), batch);
    const View snapshot = source.snapshot();
    follow.publication(source.change("b", EventType::Alive), batch);
    EXPECT_TRUE(follow.needs_snapshot());
    EXPECT_TRUE(batch.empty());

    follow.snapshot(snapshot, batch);

    EXPECT_FALSE(follow.needs_snapshot());
    EXPECT_TRUE(batch.resynced);
    ASSERT_EQ(batch.events.size(), 1U);
    EXPECT_EQ(batch.events[0].member->name, "b");
    EXPECT_EQ(follow.view().members(), source.view().members());
}

TEST(Follow, AfterAGapItAsksForASnapshotAndAppliesNothing) {
    PublishingAgent source(1);
    Follow follow;
    Batch batch;
    follow.snapshot(source.snapshot(), batch);
    source.change("a", EventType::Alive);
    follow.publication(source.change("b", EventType::Alive), batch);

    EXPECT_TRUE(follow.needs_snapshot());
    EXPECT_EQ(follow.view().find("b"), nullptr);
    follow.snapshot(source.snapshot(), batch);
    EXPECT_FALSE(follow.needs_snapshot());
    EXPECT_NE(follow.view().find("b"), nullptr);
}

TEST(Follow, AHeartbeatRevealsThatTheLastEventsWereLost) {
    PublishingAgent source(1);
    Follow follow;
    Batch batch;
    follow.snapshot(source.snapshot(), batch);
    follow.publication(source.heartbeat(), batch);
    EXPECT_FALSE(follow.needs_snapshot());

    source.change("a", EventType::Alive);
    follow.publication(source.heartbeat(), batch);

    EXPECT_TRUE(follow.needs_snapshot());
}

TEST(Follow, AnotherEpochAsksForASnapshot) {
    PublishingAgent before(1);
    PublishingAgent after(2);
    Follow follow;
    Batch batch;
    follow.snapshot(before.snapshot(), batch);

    follow.publication(after.heartbeat(), batch);

    EXPECT_TRUE(follow.needs_snapshot());
    follow.snapshot(before.snapshot(), batch);  // from the old run, and late
    follow.publication(after.heartbeat(), batch);
    EXPECT_TRUE(follow.needs_snapshot());
    follow.snapshot(after.snapshot(), batch);
    EXPECT_FALSE(follow.needs_snapshot());
}

TEST(Follow, ASnapshotIsEnoughIfTheAgentHasNotPublishedAnythingYet) {
    PublishingAgent before(1);
    PublishingAgent after(2);
    Follow follow;
    Batch batch;
    follow.publication(before.heartbeat(), batch);

    follow.snapshot(after.snapshot(), batch);

    EXPECT_FALSE(follow.needs_snapshot());
}

TEST(Follow, UnknownEventTypesOnlyAdvanceTheNumber) {
    PublishingAgent source(1);
    Follow follow;
    Batch batch;
    follow.snapshot(source.snapshot(), batch);
    const Document event{{"seq", 1U}, {"time", "2024-01-01T00:00:00.000000Z"}, {"type", "later"}};

    follow.publication(local::decode_publication(local::encode_event(1, 1, event)).value(), batch);

    EXPECT_EQ(follow.view().seq(), 1U);
    EXPECT_FALSE(follow.needs_snapshot());
}

// Messages are lost and delayed, and the agent restarts. Afterwards the view must equal the
// agent's.
TEST(Follow, AfterAnyLossesTheViewEqualsTheAgents) {
    for (std::uint64_t seed = 1; seed <= 12; ++seed) {
        SCOPED_TRACE("seed " + std::to_string(seed));
        Random random(seed);
        PublishingAgent source(1);
        Follow follow;
        Batch batch;
        std::deque<View> snapshots;  // on their way
        std::uint64_t epoch = 1;
        for (int step = 0; step < 500; ++step) {
            if (random.below(200) == 0) {
                source = PublishingAgent(++epoch);
            }
            const auto publication =
                random.below(10) == 0
                    ? source.heartbeat()
                    : source.change(std::to_string(random.below(8)),
                                    random.below(3) == 0 ? EventType::Forgotten : EventType::Dead);
            if (random.below(5) != 0) {
                follow.publication(publication, batch);
            }
            if (follow.needs_snapshot() && snapshots.empty()) {
                snapshots.push_back(source.snapshot());
            }
            if (!snapshots.empty() && random.below(4) == 0) {
                follow.snapshot(snapshots.front(), batch);
                snapshots.pop_front();
            }
        }
        for (int i = 0; i < 3; ++i) {
            follow.publication(source.heartbeat(), batch);
            if (follow.needs_snapshot()) {
                follow.snapshot(source.snapshot(), batch);
            }
        }

        EXPECT_FALSE(follow.needs_snapshot());
        EXPECT_EQ(follow.view().members(), source.view().members());
        EXPECT_EQ(follow.view().seq(), source.view().seq());
    }
}

TEST(ViewDeathTest, OnlyAProblemMayRepeatTheSequenceNumber) {
    View view(1, 7, "", Members());
    Event event;
    event.seq = 7;
    event.type = EventType::Problem;
    event.problem = {ProblemKind::Silent, "The agent doesn't answer."};

    view.apply(event);

    EXPECT_EQ(view.problem(), event.problem);
    EXPECT_EQ(view.seq(), 7U);
    event.type = EventType::Majority;
    EXPECT_DEATH(view.apply(event), "one by one");
    event.seq = 8;
    view.apply(event);
    event.type = EventType::Problem;
    event.seq = 7;
    EXPECT_DEATH(view.apply(event), "one by one");
}

TEST(ViewDocuments, AMemberIsReadAsItWasWritten) {
    MemberInfo info = member("a", MemberState::Suspect);
    info.tags = {{"k", "v"}};
    info.weight_milli = 333;
    info.zone = "z";
    info.health = Health::Draining;
    info.phi = 1.5;

    const auto back = member_from_document(to_document(info));

    ASSERT_TRUE(back);
    EXPECT_EQ(*back, info);
    EXPECT_EQ(to_document(info)["weight"], 0.333);
    EXPECT_TRUE(to_document(info)["rtt_ms"].is_null());
}

TEST(ViewDocuments, AMemberWithAMissingOrWrongFieldIsRefused) {
    const Document whole = to_document(member("a"));
    for (const auto& [key, value] : whole.items()) {
        if (key == "phi" || key == "rtt_ms") {
            continue;
        }
        Document broken = whole;
        broken[key] = Document::array({Document::array()});
        EXPECT_FALSE(member_from_document(broken)) << key;
        broken.erase(key);
        // Stored events may lack these.
        const bool may_be_missing = key == "services" || key == "cause" || key == "restarts" ||
                                    key == "link" || key == "set_weight";
        EXPECT_EQ(member_from_document(broken).has_value(), may_be_missing) << key;
    }
    EXPECT_FALSE(member_from_document("a"));
}

}  // namespace
}  // namespace memberd
