// What an accepted connection changes for a silent peer (PROTOCOL.md, "A stalled process").
#include <gtest/gtest.h>

#include "tests/detector/unit/detector_rig.hpp"

namespace memberd::detector_tests {
namespace {

// The subject's silence begins at 1 s. Without extra time, its death is due at 3.8 s.
class DetectorStalledProcess : public DetectorRig {
  protected:
    DetectorStalledProcess() { observe_until_it_fails(1); }

    // A second member accuses the subject at each whole second after now, until `end`.
    void accuse_until(Duration end) {
        for (Duration time = 3s; time <= end; time += 1s) {
            if (kStart + time > now) {
                detector.on_accusation(at(time), 2, 1, time - 1s);
            }
        }
        at(end);
    }

    Times first(Kind kind) {
        const Times all = times(kind);
        return all.empty() ? all : Times{all.front()};
    }
};

TEST_F(DetectorStalledProcess, PostponesTheDeathToTheLongestSilenceButNotTheAccusation) {
    detector.on_accepted(at(2300ms), 1);
    accuse_until(8s);

    EXPECT_EQ(first(Kind::Accuse), Times{1000 + 1680});
    EXPECT_EQ(first(Kind::PostponeDeath), Times{1000 + 2800});
    EXPECT_EQ(first(Kind::DeclareDead), Times{1000 + 6000});
    EXPECT_EQ(times(Kind::MachineAnswered), Times{1000 + 1680});
}

TEST_F(DetectorStalledProcess, GainsNothingByFurtherConnections) {
    for (Duration time = 3s; time <= 8s; time += 1s) {
        accuse_until(time);
        detector.on_accepted(now, 1);
    }

    EXPECT_EQ(first(Kind::DeclareDead), Times{7000});
}

TEST_F(DetectorStalledProcess, WaitsInProportionToTheThreshold) {
    timing.phi_threshold = 16;
    detector.on_accepted(at(2300ms), 1);
    accuse_until(14s);

    EXPECT_EQ(first(Kind::DeclareDead), Times{1000 + 12'000});
}

TEST_F(DetectorStalledProcess, IgnoresAConnectionFromTheBeginningOfTheSilence) {
    detector.on_accepted(at(1400ms), 1);
    accuse_until(4s);

    EXPECT_EQ(first(Kind::DeclareDead), Times{3800});
    EXPECT_EQ(times(Kind::MachineAnswered), Times{});
}

TEST_F(DetectorStalledProcess, IgnoresAConnectionFromAnEarlierSilence) {
    detector.on_accepted(at(2300ms), 1);
    detector.on_ack(at(2400ms), 1, now);
    detector.on_accusation(at(5500ms), 2, 1, 2s);
    at(6s);

    EXPECT_EQ(first(Kind::DeclareDead), Times{3000 + 2800});
}

TEST_F(DetectorStalledProcess, DeclaresAnOverdueDeathAsSoonAsTheConnectionIsAborted) {
    detector.on_accepted(at(2300ms), 1);
    accuse_until(4s);
    detector.on_aborted(at(4100ms), 1);

    EXPECT_EQ(times(Kind::DeclareDead), Times{4100});
}

TEST_F(DetectorStalledProcess, DropsTheEvidenceWhenTheConnectionIsClosed) {
    detector.on_accepted(at(2300ms), 1);
    detector.on_disconnect(at(2400ms), 1, LinkEnd::Closed);
    accuse_until(4s);

    EXPECT_EQ(first(Kind::DeclareDead), Times{3800});
}

TEST_F(DetectorStalledProcess, IgnoresWhatAProxyAcceptsAfterItHasClosedAConnection) {
    detector.on_disconnect(at(1100ms), 1, LinkEnd::Closed);
    detector.on_accepted(at(2300ms), 1);
    accuse_until(4s);

    EXPECT_EQ(first(Kind::DeclareDead), Times{3800});
}

TEST_F(DetectorStalledProcess, ForgetsAClosedConnectionAtTheNextProofOfLife) {
    detector.on_disconnect(at(1100ms), 1, LinkEnd::Closed);
    detector.on_ack(at(2400ms), 1, now);
    detector.on_accepted(at(4300ms), 1);

    EXPECT_EQ(detector.peers().extra_time(now, *detector.peers().find(1)), 3200ms);
}

TEST_F(DetectorStalledProcess, IgnoresTheEvidenceWithTheProfilePairAndOnlyOnePeer) {
    timing.pair_skips_wait = true;
    detector.on_accepted(at(2300ms), 1);
    const auto extra_time_with = [this](std::uint32_t peer_count) {
        detector.set_peer_count(peer_count);
        return detector.peers().extra_time(now, *detector.peers().find(1));
    };

    EXPECT_EQ(extra_time_with(2), 3200ms);
    EXPECT_EQ(extra_time_with(1), 0ms);
}

TEST_F(DetectorStalledProcess, ReportsNoEarnedTimeForIt) {
    detector.on_accepted(at(2300ms), 1);

    EXPECT_EQ(detector.peers().required_of(now, 1).gained, 0s);
}

}  // namespace
}  // namespace memberd::detector_tests
