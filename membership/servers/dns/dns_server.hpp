// The agent's DNS server, over UDP and TCP. It answers from the latest snapshot, on a thread of its
// own. dns_zone.hpp says which names there are.
//
// While the agent's initial sync is pending, the server leaves queries in the kernel's queues.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "detector/base/random.hpp"
#include "detector/base/result.hpp"
#include "membership/addons/status/snapshot.hpp"
#include "membership/base/thread.hpp"
#include "membership/os/bound_socket.hpp"
#include "membership/servers/dns/dns_followers.hpp"
#include "membership/servers/dns/dns_sources.hpp"
#include "membership/servers/dns/dns_zone.hpp"

struct bufferevent;
struct evconnlistener;
struct event;
struct event_base;

namespace memberd {

class DnsServer {
  public:
    struct Settings {
        Endpoint bind;
        std::string cluster;
        std::uint64_t seed = 0;  // for the order of the answers
    };

    // `board` must outlive the server.
    static Result<std::unique_ptr<DnsServer>> start(const Settings& settings,
                                                    const SnapshotBoard& board);

    DnsServer(const DnsServer&) = delete;
    DnsServer& operator=(const DnsServer&) = delete;
    ~DnsServer();

    [[nodiscard]] const Endpoint& bound() const { return bound_; }

  private:
    DnsServer(const Settings& settings, const SnapshotBoard& board, OwnedFd udp, OwnedFd stop);

    bool listen(OwnedFd tcp);
    void open_after_sync();
    void serve_udp();
    void accept(int fd);
    void serve_tcp(bufferevent* client);
    void end(bufferevent* client);
    void make_room();
    DnsBytes answer(std::span<const std::uint8_t> query,
                    const std::optional<Endpoint>& client,
                    bool is_udp);

    std::string cluster_;
    const SnapshotBoard& board_;
    OwnedFd udp_;
    OwnedFd stop_;
    Endpoint bound_;
    Random random_;
    std::unique_ptr<DnsZone> zone_;
    DnsFollowers followers_;
    DnsSources sources_{DnsSources::Network()};

    event_base* base_;
    event* has_datagram_ = nullptr;
    event* must_stop_ = nullptr;
    event* sync_timer_ = nullptr;
    event* full_timer_ = nullptr;  // Pending while no further TCP client is accepted.
    evconnlistener* tcp_ = nullptr;
    // TCP connections, each with the time of its last query, or else of its start.
    std::map<bufferevent*, Instant> clients_;
    Thread thread_;
};

}  // namespace memberd
