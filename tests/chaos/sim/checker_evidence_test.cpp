// I5 and I6: a death without its evidence is seen, one with it is not.
#include <gtest/gtest.h>

#include "chaos/sim/evidence_checker.hpp"
#include "tests/support/sim/checker_rig.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kAccused = 5;

class EvidenceRig : public CheckerRig {
  public:
    EvidenceRig() : checker(config.timing) {
        for (std::size_t i = 0; i < engines.size(); ++i) {
            checker.began();
        }
    }

    void ping(std::size_t to, std::uint32_t sequence) {
        say(to, [&](Encoder& encoder) { encoder.message(envelope(0), Ping{sequence}, 0); });
        judge(checker);
    }

    void hears_ack(std::size_t from, std::uint32_t sequence) {
        hear([&](Encoder& encoder) { encoder.message(envelope(from), Ack{sequence, 0}, 0); });
        judge(checker);
    }

    void hears_suspicion(std::size_t from) {
        hear([&](Encoder& encoder) {
            const Claim claim_of_accused = claim(kAccused);
            const std::string accused = name(kAccused);
            std::vector<std::uint8_t> entries;
            Encoder(entries).entry(SuspicionEntry{accused, claim_of_accused.instance, 1900});
            encoder.message(envelope(from), Suspicion{{entries, 1}}, 0);
        });
        judge(checker);
    }

    // m1 answers, so that m0 has no reason to doubt itself.
    void asks_and_hears() {
        ping(1, 900 + ++asked_);
        now += 1ms;
        hears_ack(1, 900 + asked_);
    }

    // An unanswered ping that old, and the word of those others.
    void gather(Duration silence, std::initializer_list<std::size_t> accusers) {
        ping(kAccused, 1);
        now += silence / 2;
        asks_and_hears();
        now += silence - silence / 2 - 1ms;
        for (const std::size_t accuser : accusers) {
            hears_suspicion(accuser);
        }
        // Three round trips: so many members could agree.
        for (std::size_t member = 1; member <= 3; ++member) {
            ping(member, 10 + static_cast<std::uint32_t>(member));
            now += 1ms;
            hears_ack(member, 10 + static_cast<std::uint32_t>(member));
        }
    }

    void declares() {
        show(kAccused, claim(kAccused, MemberState::Dead));
        judge(checker, 1);
    }

    void believes(std::initializer_list<std::size_t> accusers) {
        hear([&](Encoder& encoder) {
            encoder.message(envelope(1), Gossip{}, 1);
            encoder.update(update(kAccused, claim(kAccused, MemberState::Dead), accusers));
        });
        show(kAccused, claim(kAccused, MemberState::Dead));
        judge(checker);
    }

    void hears_of_death_by_sync() {
        hear([&](Encoder& encoder) {
            encoder.message(envelope(1), Sync{}, 1);
            encoder.update(update(kAccused, claim(kAccused, MemberState::Dead), {1, 2}));
        });
        judge(checker);
    }

    EvidenceChecker checker;

  private:
    std::uint32_t asked_ = 0;
};

TEST(CheckerEvidence, AcceptsADeathWithDepthAndBreadth) {
    EvidenceRig rig;
    rig.gather(2800ms, {1, 2, 3});
    rig.declares();
    EXPECT_EQ(rig.reported(), "");
}

TEST(CheckerEvidence, ReportsADeathBeforeItsDepth) {
    EvidenceRig rig;
    rig.gather(2790ms, {1, 2, 3});
    rig.declares();
    EXPECT_TRUE(rig.has_reported("I5")) << rig.reported();
}

TEST(CheckerEvidence, ReportsADeathAfterAnAnswer) {
    EvidenceRig rig;
    rig.ping(kAccused, 2);
    rig.now += 1ms;
    rig.hears_ack(kAccused, 2);
    rig.now += 1500ms;
    rig.gather(1600ms, {1, 2, 3});
    rig.declares();
    EXPECT_TRUE(rig.has_reported("I5")) << rig.reported();
}

TEST(CheckerEvidence, ReportsADeathWithTooFewAccusers) {
    EvidenceRig rig;
    rig.gather(3s, {1, 2});
    rig.declares();
    EXPECT_TRUE(rig.has_reported("I5")) << rig.reported();
}

TEST(CheckerEvidence, WaivesOneAccuserForEachFurtherSilenceButNeverTheSecond) {
    const auto is_reported = [](Duration silence, std::initializer_list<std::size_t> accusers) {
        EvidenceRig rig;
        rig.gather(silence, accusers);
        rig.declares();
        return rig.has_reported("I5");
    };
    EXPECT_TRUE(is_reported(5590ms, {1, 2}));
    EXPECT_FALSE(is_reported(5600ms, {1, 2}));
    EXPECT_TRUE(is_reported(8390ms, {1}));
    EXPECT_FALSE(is_reported(8400ms, {1}));
    EXPECT_TRUE(is_reported(60s, {}));
}

TEST(CheckerEvidence, CountsAnAccuserOnce) {
    EvidenceRig rig;
    rig.gather(3s, {1, 2, 2});
    rig.declares();
    EXPECT_TRUE(rig.has_reported("I5")) << rig.reported();
}

TEST(CheckerEvidence, ReportsADeathWhoseAccusersHaveFallenSilent) {
    EvidenceRig rig;
    rig.gather(3s, {1, 2, 3});
    rig.now += 1300ms;
    rig.asks_and_hears();
    rig.declares();
    EXPECT_TRUE(rig.has_reported("I5")) << rig.reported();
}

TEST(CheckerEvidence, ReportsADeathThatRestsOnWhatWasAskedBeforeThePause) {
    EvidenceRig rig;
    rig.gather(3s, {1, 2, 3});
    rig.checker.stood_still(rig.ghosts.running(0), rig.now, 3s);
    rig.declares();
    EXPECT_TRUE(rig.has_reported("I5")) << rig.reported();
}

TEST(CheckerEvidence, CountsNoLateTimerAsSilence) {
    for (const Duration silence : {Duration(3590ms), Duration(3600ms)}) {
        EvidenceRig rig;
        rig.ping(kAccused, 2);
        rig.now += rig.lateness = 800ms;
        rig.gather(silence - 800ms, {1, 2, 3});
        rig.declares();
        EXPECT_EQ(rig.has_reported("I5"), silence < 3600ms) << rig.reported();
    }
}

TEST(CheckerEvidence, LetsAccusationsLastLongerOnlyAfterItHasSeenADelay) {
    EvidenceRig rig;
    rig.lateness = 100ms;
    rig.gather(3s, {1, 2, 3});
    rig.now += 1700ms;
    rig.asks_and_hears();
    rig.declares();
    EXPECT_EQ(rig.reported(), "");

    rig.now += 200ms;
    rig.declares();
    EXPECT_TRUE(rig.has_reported("I5")) << rig.reported();
}

TEST(CheckerEvidence, ReportsADeathDeclaredInDoubt) {
    EvidenceRig rig;
    rig.ping(kAccused, 1);
    rig.now += 3100ms;
    for (const std::size_t accuser : {1U, 2U, 3U}) {
        rig.hears_suspicion(accuser);
    }
    rig.declares();  // Nobody has answered it since.
    EXPECT_TRUE(rig.has_reported("I5")) << rig.reported();
}

TEST(CheckerEvidence, ReportsADeathDeclaredByWhoeverIsLeftAlone) {
    EvidenceRig rig;
    rig.ping(kAccused, 1);
    rig.now += 60s;
    rig.declares();
    EXPECT_TRUE(rig.has_reported("I5")) << rig.reported();
}

TEST(CheckerEvidence, AcceptsThatAMemberIsMissingOnlyIfNobodyHasSpokenForLong) {
    for (const Duration silence : {Duration(12400ms), Duration(12500ms)}) {
        EvidenceRig rig;
        rig.ping(kAccused, 1);
        rig.hears_suspicion(1);
        rig.now += silence;
        rig.show(kAccused, rig.claim(kAccused, MemberState::Dead));
        rig.out.changes.back().is_missing = true;
        rig.judge(rig.checker);
        EXPECT_EQ(rig.has_reported("I5"), silence < 12500ms) << rig.reported();
    }
}

TEST(CheckerEvidence, ReportsADeathThatIsBelievedOnOneWord) {
    EvidenceRig rig;
    rig.believes({1, 2});
    EXPECT_EQ(rig.reported(), "");
    rig.believes({1});
    EXPECT_TRUE(rig.has_reported("I6")) << rig.reported();
}

TEST(CheckerEvidence, ReportsADeathWhoseAccuserIsTheAccused) {
    EvidenceRig rig;
    rig.believes({1, kAccused});
    EXPECT_TRUE(rig.has_reported("I6")) << rig.reported();
}

TEST(CheckerEvidence, ReportsADeathFromATableThatIsBelievedAtOnce) {
    EvidenceRig rig;
    rig.hears_of_death_by_sync();
    rig.now += 1400ms;
    rig.show(kAccused, rig.claim(kAccused, MemberState::Dead));
    rig.judge(rig.checker);
    EXPECT_TRUE(rig.has_reported("I6")) << rig.reported();
}

TEST(CheckerEvidence, AcceptsADeathFromATableThatWasNotRefuted) {
    EvidenceRig rig;
    rig.hears_of_death_by_sync();
    rig.now += 1500ms;
    rig.show(kAccused, rig.claim(kAccused, MemberState::Dead));
    rig.judge(rig.checker);
    EXPECT_EQ(rig.reported(), "");
}

}  // namespace
}  // namespace memberd::sim
