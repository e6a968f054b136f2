// Looks whether registered programs listen, and where. An instance is ready when and where others
// can reach it, whatever its program says.
//
// The kernel tells nobody that a program has begun to listen. So this asks: when a program
// registers, soon again and then ever less often, and every 2 s once it listens. One question
// serves all programs.
//
// A socket counts as the program's if it belongs to the program's user or to root, as that of a
// proxy does. Sockets of other users never count.
//
// The loop reads only a bounded part of /proc in each pass. Until the search for a program's own
// sockets has found one, all sockets of its user count as its own.
//
// Nobody may ever listen on the port of a program: a firewall can send its packets to another port,
// and some programs need no socket of the kernel. So after 10 s without a listener, the program
// counts as ready.
//
// The kernel says nothing about the sockets of another network. If the program has told its
// addresses there, as in a pod, this connects to the port at the member's address, where a
// container engine may publish it, and at the program's. The first of these that accepts is
// announced. For any other program whose sockets can't be seen, nothing is changed.
#pragma once

#include <cstddef>
#include <functional>
#include <vector>

#include "detector/time.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/member/services/registered_service.hpp"
#include "membership/os/listening_sockets.hpp"
#include "membership/os/own_addresses.hpp"

namespace memberd {

class ListenProbe {
  public:
    // How long a program may take until it listens.
    static constexpr Duration kStartMax = std::chrono::seconds(10);

    // Others reach this machine at `member`. Looks at the port of a program that has just
    // registered or has got another port, and at no other.
    void begin(Instant now, const Endpoint& member, RegisteredService& registered);
    // For a program that an earlier run of the agent has registered.
    void resume(Instant now, const Endpoint& member, RegisteredService& registered);

    // Call this in each pass of the loop. Looks at all ports if it is time. Calls `tell` for each
    // instance that others must see differently now.
    void advance(Instant now,
                 const Endpoint& member,
                 std::vector<RegisteredService>& all,
                 const std::function<void(const RegisteredService&)>& tell);

    [[nodiscard]] Instant next_deadline() const { return next_; }

    // What all instances share in one pass of the loop.
    struct Pass {
        std::size_t steps = 0;                // of SocketSearch
        std::vector<OwnAddress> addresses{};  // of this machine; read when first needed
    };

  private:
    void poll(Instant now, const Endpoint& member, RegisteredService& registered);

    Instant next_ = kNever;
    Pass pass_;
};

}  // namespace memberd
