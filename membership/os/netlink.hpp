// Asks the kernel for a list, such as its sockets or addresses: see netlink(7).
//
// libmnl would save few lines, and each program with memberd::member would have to link it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <linux/netlink.h>
#include <span>

namespace memberd {

// Returns false to end the list early.
using OnNetlinkMessage = std::function<bool(const nlmsghdr&)>;

// Sends a request of this `protocol` and `type`, and calls `on_message` for each entry. Returns 0
// if the list was complete, else an errno: ECANCELED if `on_message` ended it, and EAGAIN if the
// list changed meanwhile, so that an entry may be missing.
[[nodiscard]] int netlink_dump(int protocol,
                               std::uint16_t type,
                               std::span<const std::byte> body,
                               const OnNetlinkMessage& on_message);

}  // namespace memberd
