#include "membership/os/netlink.hpp"

#include <array>
#include <cerrno>
#include <cstring>
#include <sys/socket.h>
#include <vector>

#include "detector/base/owned_fd.hpp"

namespace memberd {
namespace {

// NLMSG_DONE begins with an error number, like NLMSG_ERROR. It is the only sign that a dump has
// failed after it began, for example because the kernel has no module for the protocol.
int error_in_last_message(const nlmsghdr& message) {
    int number = 0;
    if (message.nlmsg_len >= NLMSG_LENGTH(sizeof number)) {
        std::memcpy(&number, NLMSG_DATA(&message), sizeof number);
    }
    return number < 0 ? -number : 0;
}

}  // namespace

int netlink_dump(int protocol,
                 std::uint16_t type,
                 std::span<const std::byte> body,
                 const OnNetlinkMessage& on_message) {
    nlmsghdr header{};
    std::vector<std::byte> request(sizeof header + body.size());
    header.nlmsg_len = static_cast<std::uint32_t>(request.size());
    header.nlmsg_type = type;
    header.nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
    std::memcpy(request.data(), &header, sizeof header);
    std::memcpy(request.data() + sizeof header, body.data(), body.size());
    const OwnedFd kernel(::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, protocol));
    if (kernel.get() < 0 || ::send(kernel.get(), request.data(), request.size(), 0) < 0) {
        return errno;
    }
    alignas(nlmsghdr) std::array<std::uint8_t, 32768> answer{};
    bool has_changed = false;
    while (true) {
        const ssize_t size = ::recv(kernel.get(), answer.data(), answer.size(), 0);
        if (size <= 0) {
            return size < 0 ? errno : EPROTO;
        }
        auto left = static_cast<std::uint32_t>(size);
        for (const auto* message = reinterpret_cast<const nlmsghdr*>(answer.data());
             NLMSG_OK(message, left); message = NLMSG_NEXT(message, left)) {
            has_changed = has_changed || (message->nlmsg_flags & NLM_F_DUMP_INTR) != 0;
            if (message->nlmsg_type == NLMSG_DONE || message->nlmsg_type == NLMSG_ERROR) {
                const int number = error_in_last_message(*message);
                return number == 0 && has_changed ? EAGAIN : number;
            }
            if (message->nlmsg_type >= NLMSG_MIN_TYPE && !on_message(*message)) {
                return ECANCELED;
            }
        }
    }
}

}  // namespace memberd
