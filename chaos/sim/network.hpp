// The network between simulated processes. It carries encoded messages: requests and replies.
//
// A request goes from a process to an address; each such pair is a path. The reply uses the
// request's path in the other direction, found by a token. There are two kinds of transport:
//
// * Datagram: each message travels alone, and can be lost.
// * Stream: one TCP connection for each path. The first request opens it, which takes one round
//   trip for TCP and two or four for ZMTP's handshake. Lost data is sent again after growing
//   delays, and everything behind it waits. Connections are closed by the same rules as in the
//   agent's transport (gossip/zmq/transport.hpp).
//
// A paused process still receives data on open connections, but completes no new ones. When a
// process is killed, its kernel closes its connections and refuses new ones. These notices can be
// lost too.
//
// Thread rule: one thread. Complexity: a message costs O(bytes) and one event, more after a loss.
#pragma once

#include <cstdint>
#include <optional>
#include <unordered_map>
#include <vector>

#include "chaos/sim/conditions.hpp"
#include "chaos/sim/event_queue.hpp"
#include "chaos/sim/packet.hpp"
#include "gossip/wire/transport.hpp"

namespace memberd::sim {

enum class TransportKind : std::uint8_t {
    Datagram,
    Stream,
};

// Messages delivered, and messages not delivered, by reason.
struct NetworkCounters {
    std::uint64_t delivered = 0;
    std::uint64_t lost = 0;  // datagrams or segments
    std::uint64_t cut = 0;   // datagrams or segments dropped by a cut or a firewall
    std::uint64_t duplicated = 0;
    std::uint64_t corrupted = 0;
    std::uint64_t nobody = 0;  // no process listens at the address
    std::uint64_t queue_full = 0;
    std::uint64_t stale_replies = 0;  // the request's connection was closed
    std::uint64_t connections = 0;    // opened
    std::uint64_t evicted = 0;        // closed to make room for another
};

// What an event of the network means for one process: a connection event, a message, or both.
struct Arrival {
    ProcessId to = kNone;
    std::optional<LinkEvent> link;  // handled before the message
    PacketId packet = kNone;        // the receiver must release it
    ReplyToken token = kNoReplyToken;
};

class Network {
  public:
    // `connections_max` limits the connections that one process has opened. A new one replaces the
    // least recently used. The queue and the pool must outlive the network.
    Network(std::uint64_t seed,
            TransportKind transport,
            std::uint32_t connections_max,
            EventQueue& events,
            PacketPool& packets);

    [[nodiscard]] Topology& topology() { return topology_; }

    [[nodiscard]] const Topology& topology() const { return topology_; }

    [[nodiscard]] const NetworkCounters& counters() const { return counters_; }

    // The process starts to listen at the address, and replaces whoever did. `run` must be greater
    // than at its last start; the first is 1.
    void listen(ProcessId process, std::uint32_t run, AddressId address);
    // The process has ended: its connections are closed and its address refuses new ones. If the
    // machine is off too, nothing answers at all.
    void end(Instant now, ProcessId process, bool machine_is_off);

    // Until a process listens at the address again, a proxy accepts connections and closes them.
    void leave_to_proxy(AddressId address) { host(address).has_proxy = true; }

    // Pauses a process. Its kernel still accepts connections, but their handshakes wait for thaw().
    void freeze(ProcessId process);
    void thaw(Instant now, ProcessId process);

    [[nodiscard]] bool is_frozen(ProcessId process) const { return parties_[process].is_frozen; }

    // Closes all connections that the process has opened.
    void forget_all(ProcessId process);

    void request(Instant now, ProcessId from, const Endpoint& to, Bytes bytes, bool fresh);
    // As ConnectionTable::set_handshake_allowance().
    void set_handshake_allowance(Instant now, ProcessId process, Duration allowance);
    void reply(Instant now, ProcessId from, ReplyToken token, Bytes bytes);

    // Handles an event of the network. `to` is kNone if no process has to know.
    Arrival handle(const Event& event);

    // The process that sent the request with this token.
    [[nodiscard]] ProcessId asker(ReplyToken token) const {
        return paths_[static_cast<PathId>(token & 0xffffffffU) - 1U].from;
    }

    // For a reply: the address that was asked.
    [[nodiscard]] Endpoint asked(const Packet& reply) const {
        return endpoint_of(paths_[reply.path].to);
    }

    // The handshakes that the process has completed, at either end of a connection.
    [[nodiscard]] std::uint64_t handshakes(ProcessId process) const {
        return parties_[process].handshakes;
    }

    // The process that listens there, or kNone.
    [[nodiscard]] ProcessId listener(AddressId address) const;

  private:
    enum class Link : std::uint8_t {
        None,
        Connecting,  // waits for the answer to the first segment
        Handshake,   // ZMTP handshake under way
        Stalled,     // waits for an end that is paused
        Open,
    };

    // One direction of a connection.
    struct Flow {
        PacketQueue queue;  // not yet delivered
        Instant last_arrival;
        Instant stuck_since = kNever;  // no progress since then
        Instant resend_at = kNever;
        std::uint8_t attempts = 0;
    };

    struct Connection {
        std::uint32_t version = 0;
        Link link = Link::None;
        bool up = false;  // a reply has arrived
        // the server's kernel doesn't know it any more and answers with a reset
        bool is_forgotten = false;
        bool is_ending = false;     // the server has ended; its kernel is sending the close
        std::uint8_t attempts = 0;  // to connect, later to send the close
        std::uint32_t server_run = 0;
        ProcessId server = kNone;
        Instant opened_at;
        Instant unanswered_since = kNever;  // of the oldest request; one-way messages are none
        Instant last_used;
        Duration allowance{};
        Flow out;
        Flow back;

        // As Connection::waiting_since() in gossip/zmq/connections.hpp.
        [[nodiscard]] Instant waiting_since() const {
            return link == Link::Open ? unanswered_since : opened_at;
        }
    };

    // A process and an address that it sends to. `position` counts the random numbers used.
    struct Path {
        ProcessId from = kNone;
        AddressId to = 0;
        std::uint32_t position = 0;
        std::uint32_t resolved = 0;  // index into resolved_; 0: the default
        std::uint32_t resolved_version = 0;
        ProcessId resolved_for = kNone;  // the listener at that time
    };

    // The conditions on a path, and the state of its bursts of loss.
    struct Resolved {
        Conditions conditions;
        bool is_clean = true;
        bool burst_is_bad = false;
        Instant burst_until;
    };

    // An address.
    struct Host {
        ProcessId listener = kNone;
        bool is_off = false;
        bool has_proxy = false;
    };

    // A process.
    struct Party {
        std::uint32_t run = 0;
        AddressId address = 0;
        bool is_running = false;
        bool is_frozen = false;
        std::vector<std::pair<PathId, std::uint32_t>> stalled;  // path and connection
        std::vector<PathId> opened;
        std::uint64_t handshakes = 0;
        Duration allowance{};
    };

    // How long a message takes, or nothing if it is lost.
    using Passage = std::optional<Duration>;

    PathId path_of(ProcessId from, AddressId to);
    PathId reverse_of(PathId path, ProcessId server);
    Resolved& resolved_of(PathId path);
    PacketRandom random_of(PathId path);
    Passage pass(Instant now, PathId path, PacketRandom& random);
    bool draw_loss(Instant now, Resolved& way, PacketRandom& random);
    bool count_if_rejected(PathId path);
    bool count_if_filtered(PathId path);
    bool count_if_refused(PathId path);
    Host& host(AddressId address);
    void send_datagram(Instant now, PathId path, PacketId packet);
    Arrival deliver(Instant now, PacketId packet);

    // stream.cpp: connections.
    void stream_request(Instant now, PathId path, PacketId packet, bool fresh);
    void stream_reply(Instant now, PathId path, PacketId packet);
    [[nodiscard]] static bool has_expired(Instant now, const Connection& connection);
    void make_room(Instant now, ProcessId process);
    void start_connecting(Instant now, PathId path);
    Passage exchange(Instant now, PathId there, PathId back);
    Passage handshake_duration(Instant now, PathId there, PathId back);
    void finish_handshake(Instant now, PathId path);
    void continue_connection(Instant now, PathId path);
    void give_up(PathId path);
    void drop(Flow& flow);
    Arrival end_link(Instant now, PathId path, LinkState state);
    [[nodiscard]] Arrival report(PathId path, LinkState state) const;
    Arrival refuse(PathId path);
    void reset(Instant now, PathId path, ProcessId server, std::uint32_t version, Duration after);
    void send_close(Instant now, PathId path);
    void reset_connections(Instant now, ProcessId server, bool machine_is_off);

    // stream.cpp: messages on connections.
    Flow& flow_of(PathId path, bool is_back);
    void transmit(Instant now, PathId path, bool is_back, PacketId packet);
    bool carry(Instant now, PathId path, bool is_back, PacketId packet);
    bool reach_server(Instant now, PathId path, Duration delay);
    void push_through(Instant now, PathId path, bool is_back);
    void plan_resend(Instant now, PathId path, bool is_back);
    Arrival resend(const Event& event, bool is_back);

    std::uint64_t seed_;
    TransportKind transport_;
    std::uint32_t connections_max_;
    EventQueue& events_;
    PacketPool& packets_;
    Topology topology_;
    NetworkCounters counters_;
    std::unordered_map<std::uint64_t, PathId> path_index_;  // never iterated
    std::vector<Path> paths_;
    std::vector<Connection> connections_;  // same index as paths_; empty for datagrams
    std::vector<Resolved> resolved_;
    std::uint32_t default_version_ = 0;
    std::vector<Host> hosts_;
    std::vector<Party> parties_;
};

}  // namespace memberd::sim
