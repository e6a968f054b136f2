// Finds out whether and where registered programs listen. An instance is ready only once other
// members can reach it, whatever its program says.
//
// The kernel sends no notification when a program begins to listen, so this class polls: at the
// registration, then with backoff, and every 2 s once the program listens. One query serves all
// programs.
//
// The agent attributes a socket to the program only if it belongs to the program's user or, like a
// proxy's, to root. Otherwise any local user could redirect the program's requests.
//
// So as not to stall, the agent reads a bounded part of /proc in each iteration. Until it has found
// one of a program's own sockets, it attributes all sockets of that user to the program.
//
// A working program may never have a listening socket: a firewall can redirect its port, or it may
// bypass the kernel. So after 10 s without a listener, the program counts as ready. But one that
// listens on no port at all is probably still starting, and stays so while another instance serves.
//
// The kernel doesn't list the sockets of another network namespace. If the program has stated its
// addresses there, as in a pod, this class connects to the port at the member's address, where a
// container engine may publish it, and at the program's addresses. It announces the first that
// accepts. Any other program whose sockets can't be seen keeps its state.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <vector>

#include "detector/base/time.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/addons/services/registry/registered_service.hpp"
#include "membership/os/listening_sockets.hpp"
#include "membership/os/own_addresses.hpp"

namespace memberd {

class ListenProbe {
  public:
    // A program that hasn't listened within this time counts as ready anyway.
    static constexpr Duration kStartMax = std::chrono::seconds(10);

    // Probes only the port of a program that has just registered or changed its port. `member` is
    // this machine's advertised address.
    void begin(Instant now, const Endpoint& member, RegisteredService& registered);
    // For a program that an earlier run of the agent has registered.
    void resume(Instant now, const Endpoint& member, RegisteredService& registered);

    // Call this in each iteration. Probes all ports when that is due, and calls `announce` for each
    // instance whose announcement must change.
    void advance(Instant now,
                 const Endpoint& member,
                 std::vector<RegisteredService>& all,
                 const std::function<void(const RegisteredService&)>& announce);

    [[nodiscard]] Instant next_deadline() const { return next_; }

    // What all instances share in one iteration of the loop.
    struct Pass {
        std::size_t steps = 0;                // of SocketSearch
        std::vector<OwnAddress> addresses{};  // of this machine; read when first needed
        std::optional<std::vector<ListeningSocket>> sockets{};  // on all ports; likewise
    };

  private:
    void poll(Instant now, const Endpoint& member, RegisteredService& registered);

    Instant next_ = kNever;
    Pass pass_;
};

}  // namespace memberd
