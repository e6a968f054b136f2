// Finds out which of some addresses accepts TCP connections, without waiting, and without the
// server's program noticing.
//
// A probe must stay unnoticed because many servers log a connection that closes without data, and
// MariaDB blocks the client's machine after 100 of them.
#pragma once

#include <chrono>
#include <optional>
#include <span>
#include <vector>

#include "detector/base/owned_fd.hpp"
#include "detector/base/time.hpp"
#include "gossip/wire/endpoint.hpp"

namespace memberd {

// Call this before connect(), and close the socket as soon as it is connected. The kernel then
// sends a reset instead of the handshake's last ACK, so the server's program never accepts the
// connection. HAProxy's checks do the same. If the kernel can't delay the ACK, the program sees a
// connection that ends at once.
void stay_unseen(int socket);

// One connection attempt to each address. Meant for addresses on this machine and in its pods.
class ConnectRound {
  public:
    // An address that hasn't answered within this time counts as refusing.
    static constexpr Duration kTimeout = std::chrono::milliseconds(250);

    // `addresses` are in the order of preference.
    ConnectRound(Instant now, std::span<const Endpoint> addresses);

    // Collects the answers so far. Returns true once winner() is final.
    bool advance(Instant now);

    // The most preferred address that has accepted.
    [[nodiscard]] std::optional<Endpoint> winner() const;

  private:
    struct Attempt {
        Endpoint address;
        std::optional<OwnedFd> socket = {};  // until the address has answered
        bool has_accepted = false;
    };

    std::vector<Attempt> attempts_;
    Instant ends_;
};

}  // namespace memberd
