// How a witness answers holders and candidates: the rules of
// membership/addons/leases/rules/witness.hpp.
#include "membership/addons/leases/rules/witness.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace memberd {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::IsEmpty;

class WitnessExtensions : public ::testing::Test {
  protected:
    const LeaseWitness::LeaseId lease{"db", "slot/000"};
    const Instant start = Instant{} + 1h;
    Instant now = start + 1min;  // It has been running for long enough.
    LeaseWitness witness{start};
};

TEST_F(WitnessExtensions, KeepALeaseForFiveAndAHalfSeconds) {
    EXPECT_TRUE(witness.grant_takeover(now, lease, "elm"));
    EXPECT_TRUE(witness.extend(now, lease, "ash"));

    EXPECT_FALSE(witness.grant_takeover(now, lease, "elm"));
    EXPECT_FALSE(witness.grant_takeover(now + 5500ms - 1ns, lease, "elm"));
    EXPECT_TRUE(witness.grant_takeover(now + 5500ms, lease, "elm"));
}

TEST_F(WitnessExtensions, LastFromTheLatestQuestion) {
    witness.extend(now, lease, "ash");
    witness.extend(now + 3s, lease, "ash");

    EXPECT_FALSE(witness.grant_takeover(now + 8500ms - 1ns, lease, "elm"));
    EXPECT_TRUE(witness.grant_takeover(now + 8500ms, lease, "elm"));
}

// It doesn't know its earlier extensions.
TEST_F(WitnessExtensions, OfAnEarlierRunAreKeptToo) {
    EXPECT_FALSE(witness.grant_takeover(start, lease, "elm"));
    EXPECT_FALSE(witness.grant_takeover(start + 5500ms - 1ns, lease, "elm"));
    EXPECT_TRUE(witness.grant_takeover(start + 5500ms, lease, "elm"));
}

TEST_F(WitnessExtensions, AboutAFastTakeoverLastTwoSeconds) {
    const LeaseWitness::LeaseId fast{"db", "slot/000~"};
    EXPECT_FALSE(witness.grant_takeover(start + 2s - 1ns, fast, "elm")) << "it may have promised";
    EXPECT_FALSE(witness.extend(start + 2s - 1ns, fast, "ash")) << "it may have let others";
    EXPECT_FALSE(witness.grant_takeover(start + 2s, fast, "elm")) << "it has been asked to promise";
    EXPECT_TRUE(witness.extend(start + 2s, fast, "ash"));
    EXPECT_TRUE(witness.extend(now, fast, "ash"));
    EXPECT_FALSE(witness.grant_takeover(now + 2s - 1ns, fast, "elm"));
    EXPECT_TRUE(witness.grant_takeover(now + 2s, fast, "elm"));
    EXPECT_THAT(witness.extensions(now), IsEmpty()) << "the slot itself says that";
}

TEST_F(WitnessExtensions, AreAboutOneLeaseOfOneService) {
    witness.extend(now, lease, "ash");

    EXPECT_TRUE(witness.grant_takeover(now, {"db", "slot/001"}, "elm"));
    EXPECT_TRUE(witness.grant_takeover(now, {"web", "slot/000"}, "elm"));
    EXPECT_FALSE(witness.grant_takeover(now, lease, "elm"));
}

// A holder whose clock stood still doesn't know that others took over.
TEST_F(WitnessExtensions, AreNotGivenToAHolderFromBeforeAGrant) {
    EXPECT_TRUE(witness.extend(now, lease, "ash", 71));
    EXPECT_TRUE(witness.grant_takeover(now + 6s, lease, "elm", 71));
    EXPECT_FALSE(witness.extend(now + 7s, lease, "ash", 71));

    EXPECT_TRUE(witness.extend(now + 7s, lease, "elm", 72));
    EXPECT_FALSE(witness.extend(now + 8s, lease, "ash", 71));
    EXPECT_TRUE(witness.extend(now + 8s, lease, "ash")) << "a request needn't name a revision";
}

// It may have extended the lease before it started.
TEST_F(WitnessExtensions, AreNotGivenToAnOldHolderByAnAgentThatHasExtendedNothing) {
    EXPECT_TRUE(witness.grant_takeover(now, lease, "elm", 71));
    EXPECT_FALSE(witness.extend(now + 1s, lease, "ash", 71));
    EXPECT_TRUE(witness.extend(now + 1s, lease, "elm", 72));
}

TEST_F(WitnessExtensions, AreGivenAgainAfterTheStoreWasRestored) {
    witness.extend(now, lease, "ash", 71);
    EXPECT_FALSE(witness.extend(now, lease, "ash", 12));

    EXPECT_TRUE(witness.extend(now + 10s, lease, "ash", 12)) << "everything was stopped for that";
}

TEST_F(WitnessExtensions, EndWhenAnOperatorForbidsThem) {
    witness.extend(now, lease, "ash");
    EXPECT_TRUE(witness.forbid(now + 1s, lease));

    EXPECT_FALSE(witness.extend(now + 1s, lease, "ash"));
    EXPECT_FALSE(witness.grant_takeover(now + 5500ms - 1ns, lease, "elm"))
        << "the first one still counts";
    EXPECT_TRUE(witness.grant_takeover(now + 5500ms, lease, "elm"));
    EXPECT_FALSE(witness.extend(now + 11s - 1ns, lease, "ash"));
    EXPECT_TRUE(witness.extend(now + 11s, lease, "ash"));
}

// Otherwise it would have to stop if the store were away just then.
TEST_F(WitnessExtensions, AreGivenToTheNextHolderAtOnce) {
    witness.extend(now, lease, "ash", 71);
    witness.forbid(now + 1s, lease);
    EXPECT_TRUE(witness.extend(now + 2s, lease, "elm", 72));
    EXPECT_FALSE(witness.extend(now + 3s, lease, "ash", 71));
}

TEST_F(WitnessExtensions, NameThoseThatWait) {
    witness.grant_takeover(now, lease, "elm");
    witness.grant_takeover(now + 1s, lease, "ash");

    EXPECT_THAT(witness.candidates(now + 10s - 1ns, lease), ElementsAre("ash", "elm"));
    EXPECT_THAT(witness.candidates(now + 10s, lease), ElementsAre("ash"));
    witness.extend(now + 2s, lease, "ash");
    EXPECT_THAT(witness.candidates(now + 2s, lease), ElementsAre("elm")) << "ash has it now";
    EXPECT_THAT(witness.candidates(now, {"db", "slot/001"}), IsEmpty());
}

TEST_F(WitnessExtensions, NameTheSameOnesEachTimeIfManyWait) {
    for (const char member : std::string("abcdefgh")) {
        witness.grant_takeover(now, lease, {member});
    }
    EXPECT_TRUE(witness.grant_takeover(now, lease, "A"));
    EXPECT_EQ(witness.candidates(now, lease).size(), kWaitingCountMax);
    EXPECT_EQ(witness.candidates(now, lease).front(), "a");

    witness.grant_takeover(now + 5s, lease, "b");
    witness.grant_takeover(now + 10s, lease, "A");
    EXPECT_THAT(witness.candidates(now + 10s, lease), ElementsAre("A", "b"));
}

TEST_F(WitnessExtensions, SayForWhomAndSinceWhen) {
    witness.extend(now, lease, "ash");
    witness.extend(now + 5s, lease, "ash");
    witness.grant_takeover(now, {"web", "slot/000"}, "elm");

    const auto kept = witness.extensions(now + 10s);
    ASSERT_EQ(kept.size(), 1U);
    EXPECT_EQ(kept[0].lease, lease);
    EXPECT_EQ(kept[0].holder, "ash");
    EXPECT_EQ(kept[0].since, now);
    EXPECT_THAT(witness.extensions(now + 10500ms), IsEmpty());

    witness.extend(now + 10500ms, lease, "ash");
    EXPECT_EQ(witness.extensions(now + 11s)[0].since, now + 10500ms) << "there was a gap";
    witness.extend(now + 11s, lease, "elm");
    EXPECT_EQ(witness.extensions(now + 11s)[0].since, now + 11s) << "another holder";
}

// None of them may be forgotten, however many others come.
TEST_F(WitnessExtensions, AreNotGivenWhenThereIsNoRoomToRememberThem) {
    const auto numbered = [](std::size_t i) {
        return LeaseWitness::LeaseId{"db", "slot/" + std::to_string(i)};
    };
    for (std::size_t i = 0; i < LeaseWitness::kLeasesMax; ++i) {
        ASSERT_TRUE(witness.extend(now, numbered(i), "ash"));
    }
    EXPECT_FALSE(witness.extend(now + 1s, lease, "ash"));
    EXPECT_FALSE(witness.forbid(now + 1s, lease));
    EXPECT_TRUE(witness.grant_takeover(now + 1s, lease, "elm")) << "nothing was promised about it";
    EXPECT_FALSE(witness.grant_takeover(now + 5s, numbered(0), "elm"));
    EXPECT_TRUE(witness.extend(now + 5s, numbered(0), "ash")) << "this one is known";

    EXPECT_TRUE(witness.extend(now + 5500ms, lease, "ash")) << "others have ended";
    EXPECT_FALSE(witness.grant_takeover(now + 5500ms, numbered(0), "elm"));
}

}  // namespace
}  // namespace memberd
