// Keeps track of the connections that the transport has opened, and decides when to close them.
//
// This class has no sockets and no clock, so its rules can be tested without them. There is one
// connection for each peer, and at most `connections_max` in all (a few hundred). Lookups take
// O(1), eviction() and expired() O(n).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <unordered_map>

#include "detector/base/time.hpp"
#include "gossip/wire/endpoint.hpp"

namespace memberd {

enum class ConnectionState : std::uint8_t {
    Opening,   // TCP connects, or the handshake is under way; messages wait in libzmq's queue
    Failed,    // TCP could not connect
    Open,      // the handshake has succeeded
    Answered,  // the peer has sent a message on it, which was reported as LinkState::Up
    Ended,     // it has ended after an answer, which was reported as LinkState::Closed
};

struct Connection {
    // Unique in this process. libzmq aborts if an id is used again too early.
    std::uint64_t id = 0;
    Endpoint peer;
    ConnectionState state = ConnectionState::Opening;
    Instant first_sent = kNever;
    Instant last_used;
    Instant unanswered_since = kNever;  // send time of the oldest request that lacks its answer

    [[nodiscard]] bool has_answered() const {
        return state == ConnectionState::Answered || state == ConnectionState::Ended;
    }

    [[nodiscard]] bool has_opened() const {
        return state == ConnectionState::Open || has_answered();
    }

    // When the reply timeout began, or kNever. Until the handshake has succeeded, every message
    // waits for the peer. After that, only a request does.
    [[nodiscard]] Instant waiting_since() const {
        return has_opened() ? unanswered_since : first_sent;
    }
};

enum class Expiry : std::uint8_t {
    Unanswered,
    Idle,
};

// Invariant: `by_id_` and `connections_` have the same connections, and no id is used twice.
class ConnectionTable {
  public:
    struct Limits {
        std::size_t connections_max = 0;
        Duration idle_timeout{};
        Duration reply_timeout{};
    };

    struct Expired {
        Endpoint peer;
        Expiry why = Expiry::Idle;
    };

    // A connection that was used within this time may still have messages on their way. Closing it
    // would lose them.
    static constexpr Duration kInUse = std::chrono::seconds(2);

    static constexpr Duration kRefusalKept = std::chrono::seconds(5);
    static constexpr std::size_t kRefusalsMax = 1024;

    // Requires connections_max > 0.
    explicit ConnectionTable(Limits limits);

    [[nodiscard]] Connection* find(const Endpoint& peer);
    [[nodiscard]] Connection* find(std::uint64_t id);

    [[nodiscard]] bool contains(const Endpoint& peer) const { return connections_.contains(peer); }

    [[nodiscard]] std::size_t size() const { return connections_.size(); }

    [[nodiscard]] bool is_full() const { return size() >= limits_.connections_max; }

    // Requires !is_full(), and that there is no connection to `peer`.
    Connection& add(Instant now, const Endpoint& peer);

    void remove(const Endpoint& peer);

    // The connection to close when a new one is needed: the least recently used of those idle for
    // kInUse, else of those whose peer has answered and owes no answer, else of all. Requires at
    // least one connection.
    [[nodiscard]] Endpoint eviction(Instant now) const;

    // Call these when a message was sent, and when an answer has arrived. A one-way message, such
    // as gossip, gets no answer, so the reply timeout applies to it only until the handshake has
    // succeeded. Without that timeout, a connection that never opens would swallow such messages,
    // and one that opens late would deliver them late (PROTOCOL.md, "Connections").
    void note_request(Instant now, Connection& connection);
    void note_one_way(Instant now, Connection& connection);
    void note_answer(Instant now, Connection& connection);

    // Call this when the handshake has succeeded. If the connection dies silently from now on,
    // TCP ends it 5 s after the next message, and drops that message (options.cpp).
    //
    // libzmq's reports may be about an earlier connection to the same peer. So this function and
    // note_failure() overrule each other: the latest report counts.
    static void note_handshake(Connection& connection);

    // Call this when TCP has given up connecting. libzmq then drops all messages on the connection.
    // So set_handshake_allowance() no longer extends its timeout: keeping it longer would hide that
    // a partition has healed.
    void note_failure(Connection& connection);

    // Call this when no process listens at the peer's address.
    void note_refusal(Instant now, const Endpoint& peer);

    void forget_refusal(const Endpoint& peer) { refusals_.erase(peer); }

    // True for kRefusalKept after a refusal. The transport then tests the peer with a cheap TCP
    // connection before it opens a ZeroMQ one: when hundreds of members die at once, each survivor
    // tries each of them several times (PROTOCOL.md, "Detecting a failure").
    [[nodiscard]] bool has_refused(Instant now, const Endpoint& peer) const;

    [[nodiscard]] bool has_any_refused(Instant now) const {
        return now < last_refusal_ + kRefusalKept;
    }

    // Extends the reply timeout by twice `allowance`. Under load, a new connection would
    // cost a handshake that adds to the load, and then times out too (PROTOCOL.md, "Connections").
    void set_handshake_allowance(Duration allowance) { allowance_ = allowance; }

    // A connection that has to be closed now, or nothing. O(1) before next_deadline().
    [[nodiscard]] std::optional<Expired> expired(Instant now);

    // No connection expires before this time.
    [[nodiscard]] Instant next_deadline() const { return deadline_; }

  private:
    [[nodiscard]] Instant deadline_of(const Connection& connection) const;

    Limits limits_;
    Duration allowance_{};
    std::uint64_t next_id_ = 1;
    Instant deadline_ = kNever;
    Instant last_refusal_ = Instant::min();
    std::unordered_map<Endpoint, Connection, EndpointHash> connections_;
    std::unordered_map<std::uint64_t, Connection*> by_id_;          // pointers into connections_
    std::unordered_map<Endpoint, Instant, EndpointHash> refusals_;  // when each peer last refused
};

}  // namespace memberd
