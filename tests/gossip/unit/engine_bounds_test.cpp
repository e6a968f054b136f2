// Whatever others send, the engine's memory stays limited.
#include <gtest/gtest.h>

#include "gossip/engine_impl.hpp"
#include "tests/support/unit/engine_rig.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

class Bounds : public ::testing::Test {
  protected:
    Bounds() : impl({}, metadata_of("self", 7000, 0xabc), 10, pool, 1, kRigStart) {}

    Envelope envelope(std::string_view name, std::uint64_t instance) {
        Envelope made;
        made.cluster = impl.core.outbox.cluster_hash();
        made.name = name;
        made.instance = instance;
        made.generation = 1 + random.below(100);
        return made;
    }

    void receive(const std::vector<std::uint8_t>& bytes) {
        impl.begin(now, out);
        impl.receive(random.next() | 1U, bytes);
        impl.end();
        require_readable(out);
        out.clear();
    }

    MetadataPool pool;
    Random random{17};
    Instant now = kRigStart;
    Output out;
    EngineImpl impl;
};

TEST_F(Bounds, MessagesOfTenThousandUnknownProcessesLeaveNothingBehind) {
    const std::size_t timers = impl.core.timers.size();
    for (int i = 0; i < 10'000; ++i) {
        const std::string name = "stranger" + std::to_string(i);
        const std::uint64_t instance = random.next() | 1U;
        const auto sequence = static_cast<std::uint32_t>(random.next());
        std::vector<std::uint8_t> bytes;
        Encoder encoder(bytes);
        switch (i % 7) {
            case 0:
                encoder.message(envelope(name, instance), Ping{sequence}, 0);
                break;
            case 1:
                encoder.message(envelope(name, instance), Ack{sequence, 100}, 0);
                break;
            case 2:
                encoder.message(envelope(name, instance), PingReq{sequence, "self", 0xabc, 100}, 0);
                break;
            case 3:
                encoder.message(envelope(name, instance), Nack{sequence}, 0);
                break;
            case 4:
                encoder.message(envelope(name, instance), Alive{"self", 0xabc, sequence, 1}, 0);
                break;
            case 5:
                encoder.message(envelope(name, instance), Leave{sequence}, 0);
                break;
            default:
                std::vector<std::uint8_t> entries;
                Encoder(entries).entry(SuspicionEntry{"self", 0xabc, 500});
                encoder.message(envelope(name, instance), Suspicion{{entries, 1}}, 0);
                break;
        }
        receive(bytes);
    }
    EXPECT_EQ(impl.core.counters.received, 10'000U);
    EXPECT_EQ(impl.core.table.size(), 1U);
    EXPECT_LE(impl.core.timers.size(), timers + 1);
    EXPECT_EQ(impl.core.queue.size(), 0U);
    EXPECT_EQ(impl.senders.all().size(), 0U);
    EXPECT_LE(pool.size(), 1U);
}

// Takes 1 s.
TEST_F(Bounds, ClaimsAboutAHundredThousandUnknownNamesDontExceedTheTableLimit) {
    for (int i = 0; i < 100'000; ++i) {
        Peer peer;
        peer.metadata = metadata_of("name" + std::to_string(i), 8000, random.next() | 1U);
        Said said = with_metadata(dead(peer, {}), peer);
        said.claim.state = static_cast<MemberState>(random.below(4));
        std::vector<std::uint8_t> bytes;
        Encoder encoder(bytes);
        encoder.message(envelope("liar", 5), Sync{}, 1);
        encoder.update(update_of(said));
        impl.begin(now, out);
        impl.receive(3, bytes);
        impl.dispatch_events();
        impl.core.outbox.attach(nullptr);
        out.clear();
    }
    EXPECT_LE(impl.core.table.size(), kRecordCountMax);
    EXPECT_GT(impl.core.counters.members_refused, 0U);
    EXPECT_LE(impl.core.table.count(MemberState::Dead), 2 * kDeadCountMax);
    EXPECT_LE(impl.core.queue.size(), impl.core.table.size());
    EXPECT_LE(impl.core.timers.size(), 100U);
    EXPECT_LE(pool.size(), std::size_t{kRecordCountMax} + 1);
}

// Members disagree on when each one died, and a sync offers each what it has just deleted.
TEST_F(Bounds, AllMembersKeepTheSameDeadAndTakeNoneBack) {
    constexpr std::uint32_t kDead = kDeadCountMax + 300;
    const auto offer_all = [&](EngineImpl& engine) {
        engine.begin(now, out);
        for (std::uint32_t i = 0; i < kDead; ++i) {
            Peer peer;
            peer.metadata = metadata_of("p" + std::to_string(i), 8000, 7);
            peer.generation = 1 + i / 1000;
            const auto age_s = static_cast<std::uint32_t>(200 + random.below(5));
            engine.claims.apply(update_of(with_metadata(dead(peer, {}, age_s), peer)), Source::Sync,
                                kNoRow);
        }
        engine.claims.sweep();
        engine.end();
        const std::size_t events = out.changes.size();
        out.clear();
        return events;
    };
    EngineImpl other({}, metadata_of("self", 7000, 0xabc), 10, pool, 2, kRigStart);

    EXPECT_EQ(offer_all(impl), kDead + 300);
    offer_all(other);

    EXPECT_EQ(impl.core.table.count(MemberState::Dead), kDeadCountMax);
    EXPECT_EQ(impl.core.table.view_digest(), other.core.table.view_digest());
    EXPECT_NE(impl.core.table.find("p1000"), kNoRow) << "those that started first go";
    EXPECT_EQ(offer_all(impl), 0U);
}

TEST_F(Bounds, RepeatedSuspicionsStartFewTimers) {
    std::vector<MemberView> members;
    for (int i = 0; i < 40; ++i) {
        const Metadata metadata = metadata_of("p" + std::to_string(i), 8000, 7);
        members.push_back({pool.acquire(metadata), {7, 1, 0, MemberState::Alive}, now});
    }
    impl.begin(now, out);
    for (const MemberView& member : members) {
        impl.claims.restore(member);
    }
    impl.end();
    for (int i = 0; i < 5'000; ++i) {
        std::vector<std::uint8_t> bytes;
        Encoder encoder(bytes);
        const std::string accuser = "p" + std::to_string(i % 40);
        const std::string subject = "p" + std::to_string((i + 1 + i / 40 % 39) % 40);
        std::vector<std::uint8_t> entries;
        Encoder(entries).entry(SuspicionEntry{subject, 7, 100});
        encoder.message(envelope(accuser, 7), Suspicion{{entries, 1}}, 0);
        receive(bytes);
    }
    EXPECT_LE(impl.core.timers.size(), 300U);
    for (const MemberView& member : members) {
        pool.release(member.metadata);
    }
}

TEST_F(Bounds, GarbageIsCountedByKindAndChangesNothing) {
    const std::uint64_t digest = impl.core.table.view_digest();
    receive({});
    receive({0xc1});
    receive({0x9b, 0x02});        // another version, cut short
    receive({0x92, 0x02, 0x01});  // another version
    std::vector<std::uint8_t> unknown_type;
    Encoder(unknown_type).message(envelope("a", 1), Nack{5}, 0);
    ASSERT_EQ(unknown_type[2], static_cast<std::uint8_t>(MessageType::Nack));
    unknown_type[2] = 99;
    receive(unknown_type);
    std::vector<std::uint8_t> other_cluster;
    Envelope foreign = envelope("a", 1);
    foreign.cluster ^= 1U;
    Encoder(other_cluster).message(foreign, Nack{5}, 0);
    receive(other_cluster);
    EXPECT_EQ(impl.core.counters.received, 6U);
    EXPECT_EQ(impl.core.counters.malformed + impl.core.counters.other_version, 4U);
    EXPECT_GE(impl.core.counters.malformed, 2U);
    EXPECT_GE(impl.core.counters.other_version, 1U);
    EXPECT_EQ(impl.core.counters.unknown_type, 1U);
    EXPECT_EQ(impl.core.counters.other_cluster, 1U);

    for (int i = 0; i < 20'000; ++i) {
        std::vector<std::uint8_t> bytes(random.below(200));
        for (std::uint8_t& byte : bytes) {
            byte = static_cast<std::uint8_t>(random.next());
        }
        receive(bytes);
    }
    EXPECT_EQ(impl.core.table.view_digest(), digest);
    EXPECT_EQ(impl.core.table.size(), 1U);
}

TEST_F(Bounds, APingOfAnUnknownProcessIsAnsweredWithAnAckAndASummaryOfTheTable) {
    std::vector<std::uint8_t> bytes;
    Encoder(bytes).message(envelope("stranger", 5), Ping{77}, 0);
    impl.begin(now, out);
    impl.receive(9, bytes);
    impl.end();
    ASSERT_EQ(out.sends.size(), 2U);
    Message ack;
    Message sync;
    ASSERT_EQ(decode(out.bytes_of(out.sends[0]), ack), DecodeStatus::Ok);
    ASSERT_EQ(decode(out.bytes_of(out.sends[1]), sync), DecodeStatus::Ok);
    EXPECT_EQ(std::get<Ack>(ack.body).sequence, 77U);
    EXPECT_EQ(std::get<Sync>(sync.body).items.count, 1U);
    EXPECT_EQ(out.sends[0].reply_to, 9U);
    EXPECT_EQ(out.sends[1].reply_to, 9U);
}

}  // namespace
}  // namespace memberd::tests
