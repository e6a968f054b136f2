#include "membership/servers/dns/dns_server.hpp"

#include <algorithm>
#include <array>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/listener.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>
#include <vector>

#include "detector/base/owned_fd.hpp"
#include "gossip/zmq/socket_address.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd {
namespace {

constexpr timeval kTcpIdleMax{5, 0};
// Further clients wait in the listen backlog. For each of them, the server closes the connection
// that has been idle longest, once that is kTcpIdleMin (RFC 7766, section 6.2.3).
constexpr std::size_t kTcpClientsMax = 16;
constexpr Duration kTcpIdleMin = std::chrono::milliseconds(500);
constexpr timeval kTcpFullPoll{0, 50'000};
constexpr std::size_t kUdpBytesMin = 512;   // what every client accepts
constexpr std::size_t kUdpBytesMax = 1232;  // what passes every network in one piece
// Loopback loses no fragments, and no other host can forge its addresses to amplify an attack.
constexpr std::size_t kLoopbackUdpBytesMax = 65507;
constexpr std::size_t kTcpBytesMax = 65535;
constexpr std::size_t kQueryBytesMax = 1024;
constexpr timeval kSyncPoll{0, 10'000};

// A datagram with its sender, and the address of this machine that it was sent to.
struct Datagram {
    sockaddr_storage peer{};
    alignas(cmsghdr) std::array<char, 64> control{};
    iovec content{};
    msghdr header{};

    explicit Datagram(std::span<std::uint8_t> buffer) : content{buffer.data(), buffer.size()} {
        header.msg_name = &peer;
        header.msg_namelen = sizeof peer;
        header.msg_iov = &content;
        header.msg_iovlen = 1;
        header.msg_control = control.data();
        header.msg_controllen = control.size();
    }

    Datagram(const Datagram&) = delete;
    Datagram& operator=(const Datagram&) = delete;

    // Turns the datagram into its answer. Clients accept an answer only from the address that they
    // have asked (RFC 2181, section 4.1), so that stays the source. The kernel chooses the
    // interface, because the route back may differ.
    void answer_with(DnsBytes& bytes) {
        content = {bytes.data(), bytes.size()};
        for (cmsghdr* part = CMSG_FIRSTHDR(&header); part != nullptr;
             part = CMSG_NXTHDR(&header, part)) {
            if (part->cmsg_level == IPPROTO_IP && part->cmsg_type == IP_PKTINFO) {
                reinterpret_cast<in_pktinfo*>(CMSG_DATA(part))->ipi_ifindex = 0;
            } else if (part->cmsg_level == IPPROTO_IPV6 && part->cmsg_type == IPV6_PKTINFO) {
                auto* const to = reinterpret_cast<in6_pktinfo*>(CMSG_DATA(part));
                if (!IN6_IS_ADDR_LINKLOCAL(&to->ipi6_addr)) {
                    to->ipi6_ifindex = 0;
                }
            }
        }
    }
};

// Makes the kernel say to which address each datagram was sent.
void ask_for_destinations(int udp) {
    const int on = 1;
    if (setsockopt(udp, IPPROTO_IPV6, IPV6_RECVPKTINFO, &on, sizeof on) != 0) {
        setsockopt(udp, IPPROTO_IP, IP_PKTINFO, &on, sizeof on);
    }
}

}  // namespace

Result<std::unique_ptr<DnsServer>> DnsServer::start(const Settings& settings,
                                                    const SnapshotBoard& board) {
    auto udp = bind_socket(settings.bind, SOCK_DGRAM, "--dns");
    if (!udp) {
        return udp.error();
    }
    Endpoint address = settings.bind;
    address.port = bound_endpoint(udp->get()).port;  // if the system chose it
    ask_for_destinations(udp->get());
    auto tcp = bind_socket(address, SOCK_STREAM, "--dns");
    if (!tcp) {
        return tcp.error();
    }
    OwnedFd stop(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    if (stop.get() < 0) {
        return Error{ErrorCode::System, "no file descriptor is free"};
    }
    std::unique_ptr<DnsServer> server(
        new DnsServer(settings, board, *std::move(udp), std::move(stop)));
    if (!server->listen(*std::move(tcp))) {
        return Error{ErrorCode::System, "no file descriptor is free"};
    }
    auto thread = Thread::start([base = server->base_] { event_base_dispatch(base); });
    if (!thread) {
        return thread.error();
    }
    server->thread_ = *std::move(thread);
    return server;
}

DnsServer::DnsServer(const Settings& settings,
                     const SnapshotBoard& board,
                     OwnedFd udp,
                     OwnedFd stop)
    : cluster_(settings.cluster),
      board_(board),
      udp_(std::move(udp)),
      stop_(std::move(stop)),
      bound_(bound_endpoint(udp_.get())),
      random_(settings.seed),
      base_(event_base_new()) {}

bool DnsServer::listen(OwnedFd tcp) {
    if (base_ == nullptr) {
        return false;
    }
    const auto take = [](evconnlistener*, int fd, sockaddr*, int, void* self) {
        static_cast<DnsServer*>(self)->accept(fd);
    };
    tcp_ = evconnlistener_new(base_, take, this, LEV_OPT_CLOSE_ON_FREE | LEV_OPT_CLOSE_ON_EXEC, 0,
                              tcp.get());
    if (tcp_ == nullptr) {
        return false;
    }
    tcp.release();
    // Without an error callback, libevent prints a warning whenever accept() lacks a descriptor.
    evconnlistener_set_error_cb(tcp_, [](evconnlistener*, void*) {});
    evconnlistener_disable(tcp_);
    has_datagram_ = event_new(
        base_, udp_.get(), EV_READ | EV_PERSIST,
        [](int, short, void* self) { static_cast<DnsServer*>(self)->serve_udp(); }, this);
    must_stop_ = event_new(
        base_, stop_.get(), EV_READ,
        [](int, short, void* self) { event_base_loopbreak(static_cast<DnsServer*>(self)->base_); },
        this);
    sync_timer_ = event_new(
        base_, -1, 0,
        [](int, short, void* self) { static_cast<DnsServer*>(self)->open_after_sync(); }, this);
    full_timer_ = event_new(
        base_, -1, 0, [](int, short, void* self) { static_cast<DnsServer*>(self)->make_room(); },
        this);
    if (has_datagram_ == nullptr || must_stop_ == nullptr || sync_timer_ == nullptr ||
        full_timer_ == nullptr) {
        return false;
    }
    open_after_sync();
    return event_add(must_stop_, nullptr) == 0;
}

void DnsServer::open_after_sync() {
    if (board_.is_sync_pending() || event_add(has_datagram_, nullptr) != 0) {
        event_add(sync_timer_, &kSyncPoll);
    } else {
        evconnlistener_enable(tcp_);
    }
}

DnsServer::~DnsServer() {
    if (thread_.is_joinable()) {
        const std::uint64_t one = 1;
        static_cast<void>(write(stop_.get(), &one, sizeof one) == sizeof one);
        thread_.join();
    }
    while (!clients_.empty()) {
        end(clients_.begin()->first);
    }
    for (event* const each : {has_datagram_, must_stop_, sync_timer_, full_timer_}) {
        if (each != nullptr) {
            event_free(each);
        }
    }
    if (tcp_ != nullptr) {
        evconnlistener_free(tcp_);
    }
    if (base_ != nullptr) {
        event_base_free(base_);
    }
}

void DnsServer::serve_udp() {
    std::array<std::uint8_t, kQueryBytesMax> buffer{};
    Datagram datagram(buffer);
    const ssize_t count = recvmsg(udp_.get(), &datagram.header, 0);
    if (count < 0) {
        return;
    }
    DnsBytes bytes =
        answer({buffer.data(), static_cast<std::size_t>(count)}, endpoint_of(datagram.peer), true);
    if (!bytes.empty()) {
        datagram.answer_with(bytes);
        sendmsg(udp_.get(), &datagram.header, MSG_DONTWAIT | MSG_NOSIGNAL);
    }
}

void DnsServer::accept(int fd) {
    bufferevent* const client = bufferevent_socket_new(base_, fd, BEV_OPT_CLOSE_ON_FREE);
    if (client == nullptr) {
        const OwnedFd refused(fd);
        return;
    }
    clients_[client] = os_now();
    if (clients_.size() == kTcpClientsMax) {
        evconnlistener_disable(tcp_);
        event_active(full_timer_, EV_TIMEOUT, 0);
    }
    const auto serve = [](bufferevent* from, void* self) {
        static_cast<DnsServer*>(self)->serve_tcp(from);
    };
    const auto has_ended = [](bufferevent* from, short what, void* self) {
        // Some clients close their own direction, and wait for the answer.
        if ((what & BEV_EVENT_EOF) == 0 || evbuffer_get_length(bufferevent_get_output(from)) == 0) {
            static_cast<DnsServer*>(self)->end(from);
        }
    };
    bufferevent_setcb(client, serve, serve, has_ended, this);
    bufferevent_set_timeouts(client, &kTcpIdleMax, &kTcpIdleMax);
    bufferevent_setwatermark(client, EV_READ, 0, 2 + kQueryBytesMax);
    bufferevent_enable(client, EV_READ);
}

void DnsServer::end(bufferevent* client) {
    clients_.erase(client);
    bufferevent_free(client);
    event_del(full_timer_);
    evconnlistener_enable(tcp_);
}

void DnsServer::make_room() {
    const auto is_earlier = [](const auto& a, const auto& b) { return a.second < b.second; };
    const auto [client, idle_since] = *std::ranges::min_element(clients_, is_earlier);
    pollfd waiting{evconnlistener_get_fd(tcp_), POLLIN, 0};
    if (os_now() >= idle_since + kTcpIdleMin && ::poll(&waiting, 1, 0) == 1) {
        end(client);
    } else {
        event_add(full_timer_, &kTcpFullPoll);
    }
}

// Over TCP, a two-byte length precedes each message. A client may pipeline queries, but the next is
// read only when the previous answer is sent, so that answers can't pile up in the agent.
void DnsServer::serve_tcp(bufferevent* client) {
    evbuffer* const input = bufferevent_get_input(client);
    if (evbuffer_get_length(bufferevent_get_output(client)) > 0) {
        return;
    }
    std::array<std::uint8_t, 2> head{};
    evbuffer_copyout(input, head.data(), head.size());
    const std::size_t size = std::size_t{head[0]} * 256 + head[1];
    const bool is_valid = size <= kQueryBytesMax;
    const bool is_whole = evbuffer_get_length(input) >= 2 + size;
    if (is_valid && !is_whole && (bufferevent_get_enabled(client) & EV_READ) != 0) {
        return;  // Wait for the rest of the query.
    }
    DnsBytes bytes;
    if (is_valid && is_whole) {
        clients_[client] = os_now();
        std::vector<std::uint8_t> question(2 + size);
        evbuffer_remove(input, question.data(), question.size());
        bytes = answer(std::span(question).subspan(2), peer_of(bufferevent_getfd(client)), false);
    }
    if (bytes.empty()) {
        end(client);
        return;
    }
    const std::array<std::uint8_t, 2> length{static_cast<std::uint8_t>(bytes.size() >> 8U),
                                             static_cast<std::uint8_t>(bytes.size() & 0xffU)};
    bufferevent_write(client, length.data(), length.size());
    bufferevent_write(client, bytes.data(), bytes.size());
}

DnsBytes DnsServer::answer(std::span<const std::uint8_t> query,
                           const std::optional<Endpoint>& client,
                           bool is_udp) {
    const auto snapshot = board_.latest();
    if (!snapshot) {
        return {};
    }
    const InitialSyncState sync =
        snapshot->lacks_cluster() ? InitialSyncState::Overdue : snapshot->initial_sync;
    if (zone_) {
        zone_->update(*snapshot->view, sync);
    } else {
        zone_ = std::make_unique<DnsZone>(cluster_, *snapshot->view, snapshot->service_uses.get(),
                                          sync);
    }
    const auto parsed = parse_dns_query(query);
    std::size_t bytes_max = kTcpBytesMax;
    if (is_udp) {
        const std::size_t accepted = parsed ? parsed->udp_length.value_or(kUdpBytesMin) : 0;
        const bool is_loopback = client && client->is_loopback();
        bytes_max =
            std::clamp(accepted, kUdpBytesMin, is_loopback ? kLoopbackUdpBytesMax : kUdpBytesMax);
    }
    const bool wants_all =
        client && parsed && followers_.detect_follower(os_now(), *client, *parsed);
    const auto source = [&](const Endpoint& to) {
        return client ? sources_.find(os_now(), *client, to) : std::nullopt;
    };
    return zone_->answer(query, bytes_max, wants_all ? DnsClient() : source, random_);
}

}  // namespace memberd
