// Connections that carry only one-way messages, such as gossip: they stay open, and deliver nothing
// late.
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "gossip/wire/codec.hpp"
#include "tests/support/net/transport_node.hpp"

namespace memberd::tests {
namespace {

// The transport reads only the type of a message, which is in its first three bytes.
std::string gossip_with(const std::string& text) {
    std::string message = "\x9b\x01\x06" + text + " and the rest of the message";
    EXPECT_TRUE(is_one_way(bytes_of(message)));
    return message;
}

// A peer that finishes handshakes and reads messages, but never answers.
class MutePeer {
  public:
    explicit MutePeer(const TransportConfig& config) : node_(config) {}

    [[nodiscard]] Endpoint endpoint() const { return node_.endpoint(); }

    void read() {
        node_.transport().advance(node_.now());
        while (const auto message = node_.transport().receive()) {
            received.emplace_back(message->bytes.begin(), message->bytes.end());
        }
    }

    std::vector<std::string> received;

  private:
    TransportNode node_;
};

class KeptConnection : public ::testing::Test {
  protected:
    explicit KeptConnection(ClusterKeys keys = {}) : keys_(std::move(keys)) {}

    [[nodiscard]] TransportConfig config_on(const Endpoint& bind) const {
        TransportConfig config = TransportNode::on(bind);
        config.keys = keys_;
        return config;
    }

    // Runs both ends until the peer has the message, or the time is over.
    bool arrives(const std::string& message, std::chrono::milliseconds within = kTimeout) {
        const auto has_it = [&] {
            peer_->read();
            return ::testing::Value(peer_->received, ::testing::Contains(message));
        };
        return run_until({&node_}, has_it, within);
    }

    bool deliver(const std::string& message) {
        node_.send(address_, message);
        return arrives(message);
    }

    void skip(Duration time) {
        node_.skip(time);
        node_.run_once(0ms);
    }

    [[nodiscard]] TransportCounters counters() { return node_.transport().counters(); }

    ClusterKeys keys_;
    TransportNode node_{config_on(loopback(free_port()))};
    Endpoint address_ = loopback(free_port());
    std::unique_ptr<MutePeer> peer_ = std::make_unique<MutePeer>(config_on(address_));
};

class KeptEncryptedConnection : public KeptConnection {
  protected:
    KeptEncryptedConnection() : KeptConnection(ClusterKeys{{*make_cluster_key()}, 0}) {}
};

TEST_F(KeptConnection, CarriesGossipUntilItWasIdleForAMinute) {
    ASSERT_TRUE(deliver(gossip_with("first")));
    skip(45s);
    ASSERT_TRUE(deliver(gossip_with("second")));
    skip(45s);

    EXPECT_TRUE(node_.transport().is_connected(address_));
    skip(15s);
    EXPECT_FALSE(node_.transport().is_connected(address_));
    EXPECT_EQ(counters().opened, 1U);
    EXPECT_EQ(counters().expired_unanswered, 0U);
    EXPECT_EQ(node_.event_count(address_, LinkState::Accepted), 1U);
    EXPECT_EQ(node_.events.size(), 1U) << "a handshake is no answer";
}

TEST_F(KeptEncryptedConnection, NeedsOneHandshakeForAllGossip) {
    for (int i = 0; i < 3; ++i) {
        ASSERT_TRUE(deliver(gossip_with(std::to_string(i))));
        skip(30s);
    }

    EXPECT_EQ(counters().opened, 1U);
}

TEST_F(KeptEncryptedConnection, DropsItsGossipIfTheHandshakeTakesThreeSeconds) {
    node_.send(address_, gossip_with("late"));
    run_for({&node_}, 100ms);  // The peer's loop stands still, so it admits no connection.
    skip(2s);
    node_.send(address_, gossip_with("late too"));
    skip(1s);
    EXPECT_EQ(counters().expired_unanswered, 1U);
    EXPECT_FALSE(arrives(gossip_with("late"), 300ms));

    ASSERT_TRUE(deliver(gossip_with("new")));

    EXPECT_THAT(peer_->received, ::testing::ElementsAre(gossip_with("new")));
}

TEST_F(KeptConnection, EndsThreeSecondsAfterAPingWithoutAnAnswer) {
    ASSERT_TRUE(deliver(gossip_with("first")));
    skip(30s);

    node_.send(address_, "ping");
    skip(2s);
    node_.send(address_, gossip_with("second"));
    EXPECT_EQ(counters().opened, 1U);
    skip(1s);

    EXPECT_FALSE(node_.transport().is_connected(address_));
    EXPECT_EQ(counters().expired_unanswered, 1U);
}

TEST_F(KeptConnection, DoesNotTakeItsHandshakeForTheAnswerToAPing) {
    node_.send(address_, gossip_with("first"));
    ASSERT_TRUE(deliver("ping"));

    skip(3s);

    EXPECT_FALSE(node_.transport().is_connected(address_));
}

TEST_F(KeptEncryptedConnection, BringsARestartedPeerOnlyNewGossip) {
    ASSERT_TRUE(deliver(gossip_with("old")));
    skip(30s);

    peer_.reset();
    ASSERT_TRUE(run_until({&node_}, [&] { return counters().refused > 0; }));
    peer_ = std::make_unique<MutePeer>(config_on(address_));
    ASSERT_TRUE(deliver(gossip_with("new")));

    EXPECT_FALSE(arrives(gossip_with("old"), 300ms));
    EXPECT_EQ(peer_->received.size(), 1U);
}

// The kernel's timeout ends the connection, so this test takes five real seconds.
// Takes 6 s.
TEST_F(KeptConnection, DropsItsFullQueueIfThePeerStopsReading) {
    ASSERT_TRUE(deliver(gossip_with("first")));
    const std::string padding(std::size_t{32} * 1024, '.');
    std::string last_queued;
    int sent = 0;

    const auto is_replaced = [&] {
        const std::string message = gossip_with(std::to_string(++sent) + padding);
        const std::uint64_t queued = counters().requests_sent;
        node_.send(address_, message);
        if (counters().opened == 1 && counters().requests_sent > queued) {
            last_queued = message;
        }
        return counters().opened > 1;
    };
    ASSERT_TRUE(run_until({&node_}, is_replaced, 20s));

    EXPECT_GT(counters().dropped_full, 0U) << "the queue was never full";
    EXPECT_EQ(counters().expired_unanswered, 0U);
    EXPECT_FALSE(arrives(last_queued, 500ms));
    EXPECT_TRUE(deliver(gossip_with("new")));
}

}  // namespace
}  // namespace memberd::tests
