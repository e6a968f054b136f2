// Members that have received the same claims must hold the same record, in whatever order and
// however often the claims came. Checked for all pairs and triples of claims, then for engines, and
// for engines that receive damaged, repeated and reordered messages.
#include <algorithm>
#include <array>
#include <cstdio>

#include <gtest/gtest.h>

#include "gossip/engine.hpp"
#include "tests/support/unit/engine_rig.hpp"
#include "tests/support/unit/wire_samples.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

constexpr std::array kStates{MemberState::Alive, MemberState::Suspect, MemberState::Dead,
                             MemberState::Left};

// What a member holds after it has received the second claim.
Claim merged(const Claim& held, const Claim& heard) {
    return compare(held, heard) == Verdict::Newer ? heard : held;
}

// All claims of two generations and three incarnations. Each generation has one instance, so there
// are no conflicts.
std::vector<Claim> all_claims() {
    std::vector<Claim> all;
    for (const std::uint64_t generation : {1U, 2U}) {
        for (const std::uint32_t incarnation : {0U, 1U, 2U}) {
            for (const MemberState state : kStates) {
                all.push_back({100 + generation, generation, incarnation, state});
            }
        }
    }
    return all;
}

TEST(MergeLaws, MergingIsIdempotent) {
    for (const Claim& a : all_claims()) {
        EXPECT_EQ(merged(a, a), a);
        for (const Claim& b : all_claims()) {
            EXPECT_EQ(merged(merged(a, b), b), merged(a, b));
        }
    }
}

TEST(MergeLaws, MergingIsCommutative) {
    for (const Claim& a : all_claims()) {
        for (const Claim& b : all_claims()) {
            EXPECT_EQ(merged(a, b), merged(b, a));
        }
    }
}

TEST(MergeLaws, MergingIsAssociative) {
    const auto all = all_claims();
    for (const Claim& a : all) {
        for (const Claim& b : all) {
            for (const Claim& c : all) {
                ASSERT_EQ(merged(merged(a, b), c), merged(a, merged(b, c)));
            }
        }
    }
}

TEST(MergeLaws, MergingGivesOneOfTheTwoClaims) {
    for (const Claim& a : all_claims()) {
        for (const Claim& b : all_claims()) {
            const Claim m = merged(a, b);
            EXPECT_TRUE(m == a || m == b);
            EXPECT_NE(compare(m, a), Verdict::Newer);
            EXPECT_NE(compare(m, b), Verdict::Newer);
        }
    }
}

TEST(MergeLaws, NobodyComesBackWithoutHigherNumbers) {
    for (const Claim& a : all_claims()) {
        for (const Claim& b : all_claims()) {
            const bool was_gone = a.state == MemberState::Dead || a.state == MemberState::Left;
            const Claim m = merged(a, b);
            if (was_gone && (m.state == MemberState::Alive || m.state == MemberState::Suspect)) {
                EXPECT_GT(std::pair(m.generation, m.incarnation),
                          std::pair(a.generation, a.incarnation));
            }
        }
    }
}

// --- Engines ---

class MergingEngines : public ::testing::Test {
  protected:
    // What a new engine holds about p00 after receiving these claims in order.
    static Claim held_after(const std::vector<Claim>& claims) {
        EngineRig rig;
        rig.add_many(6);
        for (const Claim& claim : claims) {
            Said said = with_metadata(dead(rig.peer("p00"), {"p04", "p05"}), rig.peer("p00"));
            said.claim = claim;
            rig.hear_gossip(rig.peer("p01"), {said});
        }
        rig.run_for(3s);  // A death that may be old is believed only if nobody refutes it.
        return rig.engine.find("p00")->claim;
    }
};

TEST_F(MergingEngines, HoldTheSameClaimWhateverTheOrder) {
    Random random(21);
    const std::uint64_t instance = 0x1001;  // the instance of the rig's first peer
    for (int round = 0; round < 60; ++round) {
        std::vector<Claim> claims;
        Claim expected{instance, 1, 0, MemberState::Alive};
        bool forgets = false;
        bool was_dead = false;
        for (int i = 0; i < 4; ++i) {
            Claim claim{instance, 1, static_cast<std::uint32_t>(random.below(3)),
                        kStates[random.below(4)]};
            if (claim.state == MemberState::Suspect) {
                claim.state = MemberState::Dead;
            }
            was_dead |= claim.state == MemberState::Dead;
            forgets |= claim.state == MemberState::Left;
            claims.push_back(claim);
            expected = merged(expected, claim);
        }
        if (was_dead && forgets) {
            continue;  // Whether it was removed by an operator makes a difference here.
        }
        std::vector<std::size_t> order{0, 1, 2, 3};
        do {
            std::vector<Claim> shuffled;
            for (const std::size_t i : order) {
                shuffled.push_back(claims[i]);
            }
            ASSERT_EQ(held_after(shuffled), expected) << "round " << round;
        } while (std::next_permutation(order.begin(), order.end()));
    }
}

// Two engines receive the same claims about many members. One of them receives them twice and in
// another order.
TEST_F(MergingEngines, AgreeIfMessagesAreRepeatedAndReordered) {
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        Random random(seed);
        EngineRig one;
        EngineRig other;
        one.add_many(10);
        other.add_many(10);
        std::vector<Said> said;
        for (int i = 0; i < 60; ++i) {
            Peer& subject = one.peer("p0" + std::to_string(random.below(4)));
            Said each = with_metadata(dead(subject, {"p04", "p05"}), subject);
            each.claim.incarnation = static_cast<std::uint32_t>(random.below(8));
            each.claim.state = random.chance(0.5) ? MemberState::Alive : MemberState::Dead;
            said.push_back(each);
        }
        for (const Said& each : said) {
            one.hear_gossip(one.peer("p06"), {each});
        }
        const std::vector<Said> once = said;
        said.append_range(once);
        for (std::size_t i = said.size(); i > 1; --i) {
            std::swap(said[i - 1], said[random.below(i)]);
        }
        for (const Said& each : said) {
            other.hear_gossip(other.peer("p07"), {each});
        }
        one.run_for(3s);
        other.run_for(3s);
        EXPECT_EQ(one.engine.status(one.now).view_digest,
                  other.engine.status(other.now).view_digest)
            << "seed " << seed;
    }
}

// --- Damaged messages ---

// Sends valid messages with random damage to an engine, and checks what it must never do.
// One engine, and peers p00, p01, ..., which answer its pings. A second has passed, and its
// messages and events were dropped.
class Rule : public ::testing::Test {
  protected:
    explicit Rule(int others = 6, const RigOptions& options = {}) : rig(options) {
        rig.add_many(others);
        rig.run_for(1s);
        rig.forget_past();
    }

    Peer& p(int i) { return rig.peer((i < 10 ? "p0" : "p") + std::to_string(i)); }

    // A death with two living accusers, p04 and p05, so it is believed. The victim must be another
    // member.
    [[nodiscard]] static Said death_of(const Peer& peer, std::uint32_t raised_by = 0) {
        Said said = dead(peer, {"p04", "p05"});
        said.claim.incarnation += raised_by;
        return said;
    }

    EngineRig rig;
};

class DamagedMessages : public Rule {
  protected:
    static std::tuple<std::uint64_t, bool, std::uint32_t, MemberState> rank(const Claim& claim) {
        return {claim.generation, claim.state == MemberState::Left, claim.incarnation, claim.state};
    }

    void expect_sound() {
        const Claim own = rig.engine.self().claim;
        EXPECT_EQ(own.state, MemberState::Alive);
        EXPECT_EQ(own.instance, 0xabcU);
        EXPECT_GE(rank(own), rank(own_));
        own_ = own;
        const EngineStatus status = rig.engine.status(rig.now);
        std::size_t live = 0;
        for (const MemberView& member : rig.engine.members()) {
            live += member.claim.state == MemberState::Alive ||
                            member.claim.state == MemberState::Suspect
                        ? 1
                        : 0;
            EXPECT_TRUE(decode_metadata(rig.pool[member.metadata].encoded));
        }
        EXPECT_EQ(live, status.alive + status.suspect);
    }

    // A valid message about members that the engine knows.
    std::vector<std::uint8_t> message(Random& random) {
        const Peer& subject = p(static_cast<int>(random.below(6)));
        std::vector<std::uint8_t> bytes;
        Encoder encoder(bytes);
        const Envelope from = rig.envelope_of(p(static_cast<int>(random.below(6))));
        Said said = with_metadata(dead(subject, {"p04", "p05"}), subject);
        said.claim.state = kStates[random.below(4)];
        said.claim.incarnation = static_cast<std::uint32_t>(random.below(9));
        switch (random.below(5)) {
            case 0:
                encoder.message(from, Ping{static_cast<std::uint32_t>(random.next())}, 1);
                break;
            case 1:
                encoder.message(from, Gossip{}, 1);
                break;
            case 2:
                encoder.message(from, Sync{}, 1);
                break;
            case 3:
                encoder.message(from, Leave{5}, 1);
                break;
            default:
                encoder.message(from, Alive{subject.metadata.name, subject.metadata.instance, 0, 5},
                                1);
                break;
        }
        encoder.update(update_of(said));
        return bytes;
    }

    Claim own_{0xabc, 10, 0, MemberState::Alive};
};

TEST_F(DamagedMessages, NeverCrashAnEngineNorMakeItSendInvalidMessages) {
    const auto wanted = GTEST_FLAG_GET(random_seed);
    const std::uint64_t seed = wanted > 0 ? static_cast<std::uint64_t>(wanted) : 1;
    std::printf("seed %llu; replay with --gtest_random_seed\n",
                static_cast<unsigned long long>(seed));
    Random random(seed);
    const auto samples = message_samples();
    for (int i = 0; i < 3000; ++i) {
        std::vector<std::uint8_t> bytes =
            random.chance(0.3) ? samples[random.below(samples.size())].bytes : message(random);
        for (std::uint64_t flips = random.below(4); flips > 0; --flips) {
            bytes[random.below(bytes.size())] = static_cast<std::uint8_t>(random.next());
        }
        if (random.chance(0.1)) {
            bytes.resize(random.below(bytes.size()));
        }
        rig.hear(bytes, random.below(3));
        rig.run_for(Duration(random.below(50'000'000)));
        for (const Sent& each : rig.sent) {
            // Fails if the engine has sent something that it would not accept itself.
            EXPECT_LE(each.updates().size(), kUpdateCountMax);
        }
        rig.forget_past();
        if (i % 10 == 0) {
            expect_sound();
        }
        ASSERT_FALSE(HasFailure() || rig.engine.stopped()) << "message " << i;
    }
    EXPECT_GT(rig.engine.counters().malformed, 500U);
    EXPECT_LT(rig.engine.counters().malformed, 2700U);
}

// --- Limits ---

class BoundRules : public Rule {
  protected:
    BoundRules() : Rule(6, options()) {}

    static RigOptions options() {
        RigOptions options;
        options.timing.membership.tombstone_window = 10s;
        options.timing.membership.dead_window = 10s;
        return options;
    }
};

TEST_F(BoundRules, MembersThatComeAndGoLeaveNothingBehind) {
    rig.run_for(60s);
    const std::size_t bytes = rig.engine.table_bytes();
    for (int i = 0; i < 400; ++i) {
        Peer x;
        x.metadata = metadata_of("x" + std::to_string(i), 9000, 0x7000U + static_cast<unsigned>(i));
        rig.hear_gossip(p(1), {alive(x)});
        rig.hear_gossip(p(1), {i % 2 == 0 ? left(x) : dead(x, {"p04", "p05"})});
        rig.run_for(100ms);
        rig.forget_past();
    }
    EXPECT_GT(rig.pool.size(), 300U);
    rig.run_for(200s);

    EXPECT_EQ(rig.engine.members().size(), 7U);
    EXPECT_EQ(rig.pool.size(), 7U);
    EXPECT_EQ(rig.engine.status(rig.now).dead, 0U);
    EXPECT_EQ(rig.engine.status(rig.now).left, 0U);
    // The table keeps the capacity for the greatest number of members that it has held.
    EXPECT_LE(rig.engine.table_bytes(), bytes + std::size_t{64} * 1024);
}

TEST_F(BoundRules, MalformedMessagesAreCountedAndChangeNothing) {
    const std::uint64_t digest = rig.engine.status(rig.now).view_digest;
    std::vector<std::uint8_t> good;
    Encoder encoder(good);
    encoder.message(rig.envelope_of(p(1)), Gossip{}, 1);
    const Said said = death_of(p(0));
    encoder.update(update_of(said));
    for (std::size_t size = 0; size < good.size(); ++size) {
        rig.hear({good.begin(), good.begin() + static_cast<std::ptrdiff_t>(size)}, 9);
    }
    std::vector<std::uint8_t> longer = good;
    longer.push_back(0);
    rig.hear(longer, 9);
    rig.hear(std::vector<std::uint8_t>(kMessageBytesMax + 1, 0x90), 9);

    EXPECT_EQ(rig.engine.counters().malformed, good.size() + 2);
    EXPECT_EQ(rig.engine.status(rig.now).view_digest, digest);
    EXPECT_TRUE(rig.sent.empty());
    rig.hear(good, 9);
    EXPECT_EQ(rig.state_of("p00"), MemberState::Dead);
}

TEST_F(BoundRules, AnImpossiblyHighIncarnationIsRefused) {
    rig.hear_gossip(p(1), {alive(p(0), kIncarnationJumpMax + 1)});
    EXPECT_EQ(rig.engine.find("p00").value().claim.incarnation, 0U);
    EXPECT_EQ(rig.engine.counters().claims_refused, 1U);
    rig.hear_gossip(p(1), {death_of(p(0), kIncarnationJumpMax + 1)});
    EXPECT_EQ(rig.state_of("p00"), MemberState::Alive);
}

// --- A claim about oneself ---

class Refutation : public Rule {};

TEST_F(Refutation, RaisesTheIncarnationByOneAndTellsTheProgramsHere) {
    rig.hear_gossip(p(1), {about_self(MemberState::Dead, 0)});
    rig.run_for(20ms);  // It refutes its death when others have answered its pings.

    EXPECT_EQ(rig.engine.self().claim, (Claim{0xabc, 10, 1, MemberState::Alive}));
    ASSERT_EQ(rig.changes.size(), 1U);
    EXPECT_EQ(rig.changes.front().kind, ChangeKind::Returned);
    EXPECT_EQ(rig.changes.front().previous, MemberState::Dead) << "others have had its keys";
}

}  // namespace
}  // namespace memberd::tests
