// Single cases of the handoff rules that the model checker leaves out, or doesn't demand.
#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "membership/client/handoff/handoff.hpp"
#include "membership/client/handoff/write_order.hpp"

namespace memberd::handoff {
namespace {

using namespace std::chrono_literals;

// Instances on the machines a, b and so on, whose agents show all news at once.
class HandoffCases : public testing::Test {
  protected:
    void add(char machine, Config config = {.has_give = true}) {
        all_.emplace(machine, Handoff(config, static_cast<std::uint32_t>(machine) << 8U));
    }

    void remove(char machine) { all_.erase(machine); }

    Handoff& on(char machine) { return all_.at(machine); }

    ServiceView view_of(char machine) {
        Members members;
        ServiceView view;
        Sessions sessions;
        for (const auto& [name, handoff] : all_) {
            MemberInfo member;
            member.name = std::string(1, name);
            ServiceInstance& instance = member.services.emplace_back();
            instance.service = "kv";
            instance.weight_milli = handoff.is_stuck() || name == stopping_ ? 0 : weight_milli_;
            members.emplace(member.name, member);
            const bool is_hidden = name == unshown_;
            WireState wire = is_hidden ? WireState() : handoff.wire_state();
            if (name == unmarked_ && machine != name) {
                wire.report.limit_ms = 10'000;
            }
            view.states[member.name + "/kv/1"] = wire;
            sessions[member.name + "/kv/1"] = wire.report.run;
        }
        view.name = std::string(1, machine) + "/kv/1";
        view.link.contact = contact_;
        view.ring = std::make_shared<const RingEpoch>(
            ServiceTable().updated(View(1, 1, "", std::move(members)), "kv"), sessions, copies_);
        return view;
    }

    std::optional<Work> advance(char machine) {
        if (machine == overdue_) {
            on(machine).on_work_overdue(now_, view_of(machine), {});
            return std::nullopt;
        }
        return on(machine).advance(now_, view_of(machine), {});
    }

    // a and b have keys, c joins, and the callback that this asks of a hangs until its limit.
    void hang_in_join(Config config) {
        add('a', config);
        add('b', config);
        run("ab");
        add('c', config);
        ASSERT_EQ(advance('a').value().kind, Work::Kind::Give);
        run("bc", 10s);
        overdue_ = 'a';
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
        return std::ranges::any_of(notices,
                                   [&](const Notice& notice) { return notice.kind == kind; });
    }

    Time now_{1h};
    std::uint32_t weight_milli_ = 50;
    std::size_t copies_ = 1;
    Contact contact_ = Contact::Current;
    char overdue_ = 0;   // Its callback is beyond the limit.
    char stopping_ = 0;  // Its weight is 0.
    char unshown_ = 0;   // The agents list it without its handoff state.
    char unmarked_ = 0;  // Its peers see a report without the marks.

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

    run("bc", 30s + kLimitMargin);
    EXPECT_FALSE(has_noticed('b', Notice::Kind::PeerTimedOut));
    run("bc", 1s);
    EXPECT_TRUE(has_noticed('b', Notice::Kind::PeerTimedOut));
}

TEST_F(HandoffCases, AnOverdueCallbackDoublesTheLimitUntilTheKeysHaveArrived) {
    add('a');
    ASSERT_EQ(advance('a').value().kind, Work::Kind::Take);
    on('a').on_work_overdue(now_, view_of('a'), {});
    EXPECT_TRUE(on('a').is_stuck());

    advance('a');  // Its view still shows the weight 0.
    ASSERT_TRUE(advance('a'));
    EXPECT_EQ(on('a').own_limit(), 20s);
    run("a");
    EXPECT_EQ(on('a').own_limit(), 10s);
}

TEST_F(HandoffCases, AnInstanceKeepsItsKeysIfItsCallbackReturnsWithinThreeTimesTheLimit) {
    hang_in_join({.has_give = true});
    run("abc", 19s);
    EXPECT_TRUE(on('a').is_stuck());

    overdue_ = 0;
    on('a').on_work_done();
    advance('a');
    run("abc");
    EXPECT_TRUE(on('a').is_settled());
    EXPECT_TRUE(on('a').take_notices().empty());
}

TEST_F(HandoffCases, PeersGoOnWithoutAStuckInstanceWhoseKeysTheyCannotFetch) {
    hang_in_join({.has_give = true, .has_take = true});
    const auto is_asked = [this] {  // The fetch fails each time.
        std::optional<Work> work;
        for (const char machine : std::string("abcabcabc")) {
            for (work = advance(machine); work && work->kind == Work::Kind::Give;
                 work = advance(machine)) {
                on(machine).on_work_done();
            }
        }
        const auto sources = work ? work->keys.sources() : Keys::Sources();
        return std::ranges::any_of(sources,
                                   [](const auto& source) { return source.first.member() == "a"; });
    };
    std::vector<int> asked_at;
    for (int second = 10; second < 60; ++second, now_ += 1s) {
        if (is_asked()) {
            asked_at.push_back(second);
        }
    }

    ASSERT_FALSE(asked_at.empty());
    EXPECT_EQ(std::pair(asked_at.front(), asked_at.back()), std::pair(30, 49));
    run("abc");
    EXPECT_FALSE(on('b').has_moving_keys() || on('c').has_moving_keys());
}

// The peers' timeout began with the first attempt, so they have finished that round.
TEST_F(HandoffCases, ACallbackThatFailsAndThenHangsCostsOnlyTheKeysThatWereLeaving) {
    add('a');
    add('b');
    run("ab");
    add('c');
    ASSERT_TRUE(advance('a'));
    run("bc", 5s);
    ASSERT_TRUE(advance('a'));
    run("bc", 10s);
    ASSERT_TRUE(has_noticed('c', Notice::Kind::PeerTimedOut));
    overdue_ = 'a';
    run("abc", 5s);
    const std::uint32_t session = on('a').wire_state().report.run;

    overdue_ = 0;
    on('a').on_work_done();
    run("abc");
    EXPECT_TRUE(has_noticed('a', Notice::Kind::DroppedOutgoing));
    EXPECT_EQ(on('a').wire_state().report.run, session);
    EXPECT_TRUE(on('a').is_settled());
}

TEST_F(HandoffCases, AStuckInstanceWithoutPeersKeepsWhatItsCallbackFetches) {
    add('a', {.has_take = true});
    add('b', {.has_take = true});
    run("ab");
    remove('b');
    ASSERT_EQ(advance('a').value().kind, Work::Kind::Take);
    now_ += 10s;
    overdue_ = 'a';
    run("a", 60s);

    overdue_ = 0;
    on('a').on_work_done();
    EXPECT_TRUE(run("a").empty());
    EXPECT_TRUE(on('a').is_settled());
}

TEST_F(HandoffCases, WhatAStuckFetchHasStoredIsEvictedAfterItReturns) {
    for (const char machine : {'a', 'b', 'c'}) {
        add(machine, {.has_take = true});
    }
    run("abc");
    remove('c');
    run("b");
    const Keys stored = advance('a').value().keys;
    now_ += 10s;
    overdue_ = 'a';
    run("ab", 21s);
    ASSERT_FALSE(on('b').has_moving_keys());

    overdue_ = 0;
    const Work work = advance('a').value();
    EXPECT_EQ(work.kind, Work::Kind::Forget);
    for (int i = 0; i < 100; ++i) {
        EXPECT_TRUE(!stored.contains(std::to_string(i)) || work.keys.contains(std::to_string(i)));
    }
}

TEST_F(HandoffCases, WhatAFailedFetchHasStoredIsEvictedIfTheKeysMoveOn) {
    for (const char machine : {'a', 'b', 'c'}) {
        add(machine, {.has_take = true});
    }
    run("abc");
    remove('c');
    run("b");
    const Keys stored = advance('a').value().keys;  // This callback fails.

    add('c', {.has_take = true});
    ASSERT_FALSE(advance('a'));
    run("bc");
    const std::vector<Work> works = run("a");

    ASSERT_EQ(works.size(), 1U);
    EXPECT_EQ(works[0].kind, Work::Kind::Forget);
    for (int i = 0; i < 100; ++i) {
        EXPECT_EQ(works[0].keys.contains(std::to_string(i)), stored.contains(std::to_string(i)));
    }
}

TEST_F(HandoffCases, TheOnlyInstanceFlushesWhenItsAgentDiesButOnlyWithinItsLimit) {
    add('a');
    run("a");
    contact_ = Contact::AgentDied;

    for (int second = 0; second < 12; ++second, now_ += 1s) {  // Each flush fails.
        const auto work = advance('a');
        EXPECT_EQ(work && work->kind == Work::Kind::Give, second < 10) << second;
    }
}

TEST_F(HandoffCases, ASessionThatTheAgentsShowLateCostsNoKeys) {
    unshown_ = 'a';
    add('a');
    add('b');
    run("ab");
    ASSERT_FALSE(on('a').is_session_shown());
    unshown_ = 0;

    EXPECT_TRUE(run("ab").empty());
    EXPECT_TRUE(on('a').is_settled() && on('b').is_settled());
}

// Such a peer may ignore pins, so it could serve a key that a request still holds here.
TEST_F(HandoffCases, APeerWithoutTheMarksConflictsLikeOneWithOtherCopies) {
    unmarked_ = 'a';
    add('a');
    add('b');
    run("ab");
    EXPECT_EQ(on('b').refused_by(), "a/kv/1");

    unmarked_ = 0;
    run("ab");
    EXPECT_EQ(on('b').refused_by(), "");
}

TEST_F(HandoffCases, AStoppingInstanceStaysUntilItsPeerKnowsOfTheAgreement) {
    copies_ = 2;
    for (const char machine : {'a', 'b'}) {
        add(machine, {.copies = 2, .has_take = true, .is_guarded = true});
    }
    run("ab", 3s);
    const auto agreed_on = [this](char machine) { return on(machine).wire_state().report.agreed; };

    stopping_ = 'b';
    for (const char machine : std::string("babababa")) {
        while (advance(machine)) {
            on(machine).on_work_done();
        }
        EXPECT_TRUE(!on('b').has_handed_off() || agreed_on('a') == agreed_on('b'));
    }

    EXPECT_TRUE(on('b').has_handed_off());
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

TEST(HandoffState, AnInstanceWithPinsLooksBusyToItsAgent) {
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

TEST(HandoffState, AReportWithoutTheMarksNamesNoCopies) {
    EXPECT_EQ(decode({{0xa4, 7, 23, 7, 9, 0}}).copies, 0U);
    EXPECT_EQ(decode({{0xa5, 7, 23, 7, 9, 3333}}).copies, 0U);
}

TEST(HandoffState, PinsCoverAnyNumberOfKeysAndFitIntoATag) {
    std::vector<std::uint64_t> hashes(500);
    for (std::size_t i = 0; i < hashes.size(); ++i) {
        hashes[i] = ring_key_hash(std::to_string(i));
    }
    const Pins pins = pins_for(hashes);

    EXPECT_LE(encode({.step = Step::Flushed, .pins = pins}).pins_tag.size(), 512U);
    for (const std::uint64_t hash : hashes) {
        EXPECT_TRUE(std::ranges::any_of(pins, [&](const std::string& pin) {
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
