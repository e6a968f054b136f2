// Sends messages between members over ZeroMQ (TCP). Implements gossip/wire/transport.hpp.
//
// Use it from one thread, in a loop:
//
//     transport.add_to(waiter);  // once
//     waiter.wait(until next_deadline());
//     transport.advance(now);
//     while (auto message = transport.receive()) ...    // with a limit
//     while (auto event = transport.link_event()) ...
//
// There are two ROUTER sockets:
//
// * `in` listens and receives requests. A reply goes back on the same connection.
// * `out` connects to other members, with one connection for each, and receives their replies.
//
// One socket for both would fail when two members connect to each other at the same time.
//
// By default, libzmq keeps a connection and its queue for ever, and delivers old messages when a
// peer comes back. Here, the transport closes a connection when the peer hasn't finished the
// handshake or answered a request for 3 s (longer under load). It also closes one that was idle for
// 60 s or has ended, and one that the caller names. TCP ends a connection whose data makes no
// progress for 5 s. In each case, the queued messages are dropped.
// One exception: up to 64 KiB may already be in the kernel's buffers.
// A peer that was suspended still gets these when it goes on.
//
// Listen on a port below 32768. A connection to a free port in the range above may connect to
// itself.
//
// With keys, connections are encrypted, and only members and invited guests can connect. The
// messages of guests never reach the engine; see guest_message().
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "gossip/wire/endpoint.hpp"
#include "gossip/wire/messages.hpp"
#include "gossip/wire/transport.hpp"
#include "gossip/zmq/cluster_keys.hpp"
#include "gossip/zmq/connect_probe.hpp"
#include "gossip/zmq/connections.hpp"
#include "gossip/zmq/handles.hpp"
#include "gossip/zmq/key_choice.hpp"
#include "gossip/zmq/listener.hpp"
#include "gossip/zmq/monitor.hpp"
#include "gossip/zmq/rejected_peers.hpp"
#include "gossip/zmq/waiter.hpp"
#include "gossip/zmq/zap.hpp"

namespace memberd {

struct TransportConfig {
    Endpoint bind;                     // may be a wildcard; port 0 means any free port
    std::size_t connections_max = 32;  // connections that this agent opens
    Duration idle_timeout = std::chrono::seconds(60);
    Duration reply_timeout = std::chrono::seconds(3);
    ClusterKeys keys;  // empty: connections are neither encrypted nor authenticated
    // Set if this process is a guest: an invited machine that isn't a member yet. It authenticates
    // with this key, and has only the public parts of `keys`.
    std::optional<ClusterKey> guest = {};
    std::vector<std::uint16_t> other_ports = {};  // tried in order if the port of `bind` is in use
};

struct GuestMessage {
    ReplyToken reply_token = kNoReplyToken;
    std::uint32_t key_id = 0;  // the id of the key with which the guest has authenticated
    std::vector<std::uint8_t> bytes;
    Endpoint from;  // with port 0
};

// All counts since the start.
struct TransportCounters {
    std::uint64_t requests_sent = 0;  // handed to libzmq; they may still be lost
    std::uint64_t replies_sent = 0;
    std::uint64_t requests_received = 0;
    std::uint64_t replies_received = 0;
    std::uint64_t replies_stale = 0;        // arrived on a closed connection; dropped
    std::uint64_t replies_lost = 0;         // not sent, because the connection was gone
    std::uint64_t dropped_full = 0;         // not sent, because the connection's queue was full
    std::uint64_t dropped_unreachable = 0;  // no connection could be opened
    std::uint64_t dropped_invalid = 0;      // empty, too large, or to an invalid address
    std::uint64_t opened = 0;
    std::uint64_t evicted = 0;
    std::uint64_t expired_unanswered = 0;
    std::uint64_t expired_idle = 0;
    std::uint64_t ended = 0;  // closed by the peer or the network
    std::uint64_t refused = 0;
    // Received with a wrong number of frames, no content, or a routing id that the sender chose.
    std::uint64_t protocol_violations = 0;
    std::uint64_t link_events_dropped = 0;  // the caller didn't read them in time
    // Incoming, closed at the limit or for lack of descriptors.
    std::uint64_t turned_away = 0;
    // Incoming connections evicted to make room for other clients.
    std::uint64_t closed_for_others = 0;
    std::uint64_t zap_admitted = 0;
    std::uint64_t zap_rejected = 0;
    std::uint64_t zap_delayed = 0;        // delayed or dropped: their source connected too fast
    std::uint64_t strangers_refused = 0;  // had no accepted key, or spoke another protocol
    std::uint64_t key_refused = 0;        // connections that ended because the peer has other keys
};

class ZmqTransport final : public Transport {
  public:
    // Larger messages are not sent. If one arrives, its connection is closed.
    static constexpr std::size_t kMessageBytesMax = memberd::kMessageBytesMax;

    // The queues of each connection, in messages, without the kernel's buffers.
    static constexpr int kSendQueueMax = 32;
    static constexpr int kReceiveQueueMax = 64;

    // Starts to listen. `context` must outlive the transport and can have only one. Returns an
    // Error (Conflict) if the address is in use.
    static Result<std::unique_ptr<ZmqTransport>> create(Instant now,
                                                        const ZmqContext& context,
                                                        const TransportConfig& config);

    ~ZmqTransport() override;

    void request(const Endpoint& to, Bytes bytes, bool fresh) override;
    void request_to_dead(const Endpoint& to, Bytes bytes) override;
    void reply(ReplyToken to, Bytes bytes) override;
    void forget(const Endpoint& peer) override;

    // Closes all connections that this member has opened. They are useless after a pause, since the
    // peers have closed theirs, and after this member's address has changed or a key was retired.
    void forget_all() override;

    // Returns nothing after kDroppedMax reads that yield no message for the engine, even if more
    // messages are waiting. Their socket then stays readable.
    std::optional<Received> receive() override;
    std::optional<LinkEvent> link_event() override;

    // The next peer that this member has refused, and the next address that has refused all of this
    // member's keys. They serve only the log, so at most kRefusalsMax of each are kept.
    std::optional<RejectedPeer> refused_stranger();
    std::optional<Endpoint> key_refusal();

    // Lets the caller diagnose why a peer can't be reached. advance() runs the probe's tests.
    [[nodiscard]] ConnectProbe& connect_probe() { return parts_.connect_probe; }

    // Lets machines with an invitation connect. Their messages go to guest_message(), not
    // receive().
    void admit_guests(std::vector<PublicKey> guests) { parts_.zap.admit_guests(std::move(guests)); }

    // The next message of a guest. While kGuestMessagesMax are unread, further ones are dropped.
    std::optional<GuestMessage> guest_message();

    // Uses other keys from now on. If one is no longer accepted, all connections are closed.
    // Members connect again with their next message. Requires that there were keys before, and that
    // there are some now.
    void replace_keys(const ClusterKeys& keys);

    // Call this in each pass of the loop. It accepts new connections, notices closed ones, and
    // closes those that have expired. All other functions use the time of the latest call.
    void advance(Instant now, Duration handshake_allowance = {});
    [[nodiscard]] Instant next_deadline() const;

    // Adds all that the loop has to wait for.
    void add_to(Waiter& waiter) const;

    // The address that the transport listens on, with its port.
    [[nodiscard]] const Endpoint& bound() const { return listener_.bound(); }

    [[nodiscard]] std::size_t connection_count() const { return connections_.size(); }

    [[nodiscard]] bool is_connected(const Endpoint& peer) const {
        return connections_.contains(peer);
    }

    [[nodiscard]] TransportCounters counters() const;

  private:
    static constexpr int kDroppedMax = 64;
    static constexpr std::size_t kLinkEventsMax = 1024;
    static constexpr std::size_t kRefusalsMax = 8;
    static constexpr std::size_t kGuestMessagesMax = 8;

    struct Parts {
        ZapHandler zap;
        ZmqSocket in;
        ZmqSocket out;
        ZmqMonitor monitor;
        RejectedPeers strangers;
        ConnectProbe connect_probe;
    };

    enum class ReadResult : std::uint8_t {
        Message,  // in received_
        Dropped,
        Empty,
    };

    static Result<Parts> make_parts(const ZmqContext& context);

    ZmqTransport(Instant now, const TransportConfig& config, Parts parts);

    Connection* connect(const Endpoint& peer);
    void disconnect(const Endpoint& peer);
    Sending offer(Connection& connection, Bytes bytes);
    void note_end(Connection& connection);

    ReadResult read_message(const ZmqSocket& socket);
    ReadResult read_request(Bytes id);
    ReadResult read_reply(Bytes id);

    void set_keys(const Endpoint& peer);
    void handle_monitor_events();
    void handle_strangers();
    void note_unfinished(const Connection& connection, MonitorEvent::Kind kind);
    void note_key_refusal(const Endpoint& peer);
    void retry_with_other_keys();
    void handle_refusals();
    void expire_connections();
    void report_link(const Endpoint& peer, LinkState state);

    // Members are destroyed in reverse order, so the sockets close before the ZAP handler that they
    // need.
    Parts parts_;
    ZmqListener listener_;
    Instant now_;
    ConnectionTable connections_;
    TransportCounters counters_;
    std::deque<LinkEvent> link_events_;
    ClusterKeys keys_;
    std::optional<ClusterKey> guest_;
    std::deque<GuestMessage> guest_messages_;
    KeyChoice key_choice_;
    std::deque<RejectedPeer> strangers_;
    std::deque<Endpoint> key_refusals_;

    bool out_is_next_ = true;                  // receive() reads the two sockets in turn
    std::unique_ptr<zmq::message_t> payload_;  // holds the bytes of received_
    Received received_;
};

}  // namespace memberd
