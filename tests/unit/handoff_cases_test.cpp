// Single cases of the handoff rules that the model checker leaves out, or doesn't demand.
#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "membership/handoff/handoff.hpp"
#include "membership/handoff/write_order.hpp"

namespace memberd::handoff {
namespace {

using namespace std::chrono_literals;

// Instances on the machines a, b and so on, whose agents show all news at once.
class HandoffCases : public testing::Test {
  protected:
    void add(char machine, Config config = {.has_give = true}) {
        all_.emplace(machine, Handoff(config, static_cast<std::uint32_t>(machine) << 8U));
    }

    Handoff& on(char machine) { return all_.at(machine); }

    std::optional<Work> advance(char machine) {
        Members members;
        ServiceView view;
        Sessions sessions;
        for (const auto& [name, handoff] : all_) {
            MemberInfo member;
            member.name = std::string(1, name);
            ServiceInstance& instance = member.services.emplace_back();
            instance.service = "kv";
            instance.weight_milli = weight_milli_;
            members.emplace(member.name, member);
            const bool is_hidden = old_agent_ != 0 && (name == old_agent_ || machine == old_agent_);
            const WireState wire = is_hidden ? WireState() : handoff.wire_state();
            view.states[member.name + "/kv/1"] = wire;
            sessions[member.name + "/kv/1"] = wire.report.run;
        }
        view.name = std::string(1, machine) + "/kv/1";
        view.ring = std::make_shared<const RingEpoch>(
            ServiceTable().updated(View(1, 1, "", std::move(members)), "kv"), sessions, 1);
        return on(machine).advance(now_, view, {});
    }

    // Lets these machines run for a while. Returns their callbacks.
    std::vector<Work> run(const std::string& machines, Milliseconds time = 1s) {
        std::vector<Work> works;
        for (const Time end = now_ + time; now_ < end; now_ += 1s) {
            for (std::size_t i = 0; i < 5 * machines.size(); ++i) {
                const char machine = machines[i % machines.size()];
                while (auto work = advance(machine)) {
                    works.push_back(*std::move(work));
                    on(machine).on_work_done();
                }
            }
        }
        return works;
    }

    bool has_noticed(char machine, Notice::Kind kind) {
        const auto notices = on(machine).take_notices();
        return std::any_of(notices.begin(), notices.end(),
                           [&](const Notice& notice) { return notice.kind == kind; });
    }

    Time now_{1h};
    std::uint32_t weight_milli_ = 50;
    char old_agent_ = 0;  // It predates handoff.

  private:
    std::map<char, Handoff> all_;
};

TEST_F(HandoffCases, AnInstanceThatMissesOneRingEvictsOnlyItsOutgoingKeysAndDoesNotFlushThem) {
    add('a');
    add('b');
    run("ab");
    const std::uint32_t session = on('a').wire_state().report.run;
    add('c');
    run("bc", 5s);

    const auto works = run("abc");
    ASSERT_EQ(works.size(), 1U);
    EXPECT_EQ(works[0].kind, Work::Kind::Forget);
    EXPECT_TRUE(has_noticed('a', Notice::Kind::DroppedOutgoing));
    EXPECT_EQ(on('a').wire_state().report.run, session);
    EXPECT_TRUE(on('a').is_settled());
}

TEST_F(HandoffCases, AnInstanceThatMissesTwoRingsDiscardsItsState) {
    add('a');
    add('b');
    run("ab");
    add('c');
    run("bc", 5s);
    add('d');
    run("bcd", 5s);

    run("abcd");
    EXPECT_TRUE(has_noticed('a', Notice::Kind::DiscardedAll));
}

TEST_F(HandoffCases, TwoInstancesThatStallTogetherKeepTheirKeysWhicheverResumesFirst) {
    add('a');
    add('b');
    run("ab");
    now_ += 20s;

    EXPECT_TRUE(run("a", 5s).empty());
    EXPECT_TRUE(run("ab").empty());
    EXPECT_TRUE(on('b').is_settled());
}

TEST_F(HandoffCases, ABusyInstanceIsAwaitedForItsOwnLimit) {
    add('a', {.limit = 30s, .has_give = true});
    add('b');
    run("ab");
    add('c');
    ASSERT_EQ(advance('a').value().kind, Work::Kind::Give);

    run("bc", 29s);
    EXPECT_FALSE(has_noticed('b', Notice::Kind::PeerTimedOut));
    run("bc", 2s);
    EXPECT_TRUE(has_noticed('b', Notice::Kind::PeerTimedOut));
}

TEST_F(HandoffCases, AnOverdueCallbackDoublesTheLimitUntilTheKeysHaveArrived) {
    add('a');
    ASSERT_EQ(advance('a').value().kind, Work::Kind::Take);
    on('a').on_work_overdue();
    EXPECT_TRUE(on('a').is_stuck());

    ASSERT_TRUE(advance('a'));
    EXPECT_EQ(on('a').own_limit(), 20s);
    run("a");
    EXPECT_EQ(on('a').own_limit(), 10s);
}

TEST_F(HandoffCases, AnUpgradedAgentCostsNoKeys) {
    old_agent_ = 'a';
    add('a');
    add('b');
    run("ab");
    ASSERT_FALSE(on('a').is_coordinated());
    old_agent_ = 0;

    EXPECT_TRUE(run("ab").empty());
    EXPECT_TRUE(on('a').is_settled() && on('b').is_settled());
}

// As while all agents are being replaced.
TEST_F(HandoffCases, KeysWithoutANewOwnerStay) {
    add('a', {.has_take = true});
    run("a");
    for (const std::uint32_t weight_milli : {0U, 50U}) {
        weight_milli_ = weight_milli;
        EXPECT_TRUE(run("a", 15s).empty());
        EXPECT_TRUE(on('a').has(0));
    }
}

TEST(HandoffState, AnInstanceWithPinsLooksBusyToRelease040) {
    const State state{session_id(1), 7, 5, Step::Evicted, 7, 9, 10s, 2, pins_for({1, kHashMax})};
    const WireState wire = encode(state);

    EXPECT_EQ(wire, (WireState{{0xa4, 7, 20, 7, 9, 10'023}, "7 3 00000000 ffffffff"}));
    EXPECT_EQ(decode(wire), state);
}

TEST(HandoffState, AMalformedTagReleasesNoKey) {
    for (const char* const tag : {"", "7", "7 3", "8 3 ab", "7 4 ab", "7 3 xy", "7 3 123456789"}) {
        EXPECT_EQ(decode({{0xa4, 7, 20, 7, 9, 10'023}, tag}).step, Step::Draining) << tag;
    }
}

TEST(HandoffState, AReportOfRelease040IsNotTakenForAnExtendedOne) {
    EXPECT_FALSE(decode({{0xa4, 7, 23, 7, 9, 0}}).is_extended());
    EXPECT_FALSE(decode({{0xa5, 7, 23, 7, 9, 3333}}).is_extended());
}

TEST(HandoffState, PinsCoverAnyNumberOfKeysAndFitIntoATag) {
    std::vector<std::uint64_t> hashes;
    for (int i = 0; i < 500; ++i) {
        hashes.push_back(ring_key_hash(std::to_string(i)));
    }
    const Pins pins = pins_for(hashes);

    EXPECT_LE(encode({.step = Step::Flushed, .pins = pins}).pins_tag.size(), 512U);
    for (const std::uint64_t hash : hashes) {
        EXPECT_TRUE(std::any_of(pins.begin(), pins.end(), [&](const std::string& pin) {
            return range_of_pin(pin).first <= hash && hash <= range_of_pin(pin).last;
        }));
    }
}

TEST(WriteOrder, ATokenWithASmallErrorBelongsToNoReplicaSet) {
    const std::uint32_t token = WriteOrder().next_token({}, 1, 4711);

    EXPECT_EQ(sequence_in(token, 4711), 1);
    EXPECT_FALSE(sequence_in(token + 1, 4711));
}

TEST(WriteOrder, AReplicaAcceptsTheLatestWriteHoweverManyTokensWereNeverSent) {
    for (const Time::duration pause : {0ms, 1ms, 3ms}) {
        WriteOrder order;
        Time now{1h};
        ASSERT_EQ(order.begin_write(now, 1, 4711, order.next_token(now, 1, 4711)),
                  WriteOrder::Verdict::Apply);
        order.end_write(1);

        for (int reads = 0; reads < 50'000; ++reads, now += pause) {
            const std::uint32_t token = order.next_token(now, 1, 4711);
            if (reads % 1000 == 0) {
                ASSERT_EQ(WriteOrder(order).begin_write(now, 1, 4711, token),
                          WriteOrder::Verdict::Apply)
                    << reads;
            }
        }
    }
}

TEST(WriteOrder, TheWritesOfABusyKeyAreOrderedIfTheyAreFourMillisecondsApart) {
    WriteOrder order;
    const Time now{1h};
    std::uint32_t earlier = 0;
    for (int reads = 0; reads < 5000; ++reads) {
        earlier = order.next_token(now, 1, 4711);
    }

    EXPECT_EQ(order.begin_write(now, 1, 4711, order.next_token(now + 4ms, 1, 4711)),
              WriteOrder::Verdict::Apply);
    EXPECT_EQ(order.begin_write(now, 1, 4711, earlier), WriteOrder::Verdict::Overtaken);
}

}  // namespace
}  // namespace memberd::handoff
