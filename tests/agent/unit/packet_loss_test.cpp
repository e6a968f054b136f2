// When an agent concludes that its own machine loses packets.
#include "membership/os/packet_loss.hpp"

#include <gtest/gtest.h>

namespace memberd {
namespace {

// A machine that sends 20 segments to each peer in each interval.
class Sender {
  public:
    explicit Sender(std::size_t peers) : counts_(peers) {
        for (std::size_t i = 0; i < peers; ++i) {
            counts_[i].peer.ip[15] = static_cast<std::uint8_t>(i + 1);
            counts_[i].peer.port = 7747;
        }
    }

    // `repeated` of them are sent again to the first `lossy` peers.
    void pass(int intervals, std::size_t lossy, std::uint32_t repeated, bool is_answered = true) {
        for (int i = 0; i < intervals; ++i) {
            for (std::size_t peer = 0; peer < counts_.size(); ++peer) {
                counts_[peer].sent += 20;
                counts_[peer].repeated += peer < lossy ? repeated : 0;
            }
            loss_.note(counts_, is_answered);
        }
    }

    // All connections break, and others take their place.
    void reconnect() {
        for (ConnectionCount& each : counts_) {
            ++each.own_port;
            each.sent = 0;
            each.repeated = 0;
        }
    }

    [[nodiscard]] bool loses_packets() const { return loss_.is_high(); }

  private:
    std::vector<ConnectionCount> counts_;
    PacketLoss loss_;
};

TEST(PacketLoss, IsKnownAfterThreeIntervalsAndOverAfterThree) {
    Sender sender(5);
    sender.pass(10, 5, 1);
    EXPECT_FALSE(sender.loses_packets()) << "5 % isn't much";

    sender.pass(2, 5, 6);
    EXPECT_FALSE(sender.loses_packets()) << "a cable that was changed";
    sender.pass(1, 5, 6);
    EXPECT_TRUE(sender.loses_packets());

    sender.pass(2, 0, 0);
    EXPECT_TRUE(sender.loses_packets());
    sender.pass(1, 0, 0);
    EXPECT_FALSE(sender.loses_packets());
}

TEST(PacketLoss, IsThatOfThePeersIfMostGetEverything) {
    Sender sender(4);

    sender.pass(10, 2, 10);

    EXPECT_FALSE(sender.loses_packets());
}

TEST(PacketLoss, SeesConnectionsThatBreakAllTheTime) {
    Sender sender(4);

    for (int i = 0; i < 3; ++i) {
        sender.pass(1, 4, 6);
        sender.reconnect();
    }

    EXPECT_TRUE(sender.loses_packets());
}

TEST(PacketLoss, IsNotWhatACutIsCalled) {
    Sender sender(4);

    sender.pass(10, 4, 20, false);

    EXPECT_FALSE(sender.loses_packets());
}

}  // namespace
}  // namespace memberd
