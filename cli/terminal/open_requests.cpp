#include "cli/terminal/open_requests.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <cstring>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <span>
#include <sys/socket.h>

#include "membership/os/netlink.hpp"

namespace memberd::ctl {
namespace {

constexpr std::uint32_t kOpenStates = 1U << 1U | 1U << 8U;  // ESTABLISHED and CLOSE_WAIT
// A connection whose client sent data last counts as an open request for at most this long, because
// some protocols end with a client's message that gets no answer.
constexpr std::uint32_t kAnswerMsMax = 30'000;
// If a connection last sent and received in the same kernel tick, its request may or may not have
// been answered. It then counts as open for only this long.
constexpr std::uint32_t kUnclearMsMax = 1'000;

bool waits_for_answer(const tcp_info& info) {
    if (info.tcpi_bytes_received == 0) {
        return false;
    }
    if (info.tcpi_unacked > 0 || info.tcpi_notsent_bytes > 0) {
        return true;
    }
    const bool has_answered = info.tcpi_bytes_acked > 1;
    const std::uint32_t limit =
        !has_answered || info.tcpi_last_data_recv < info.tcpi_last_data_sent ? kAnswerMsMax
        : info.tcpi_last_data_recv == info.tcpi_last_data_sent               ? kUnclearMsMax
                                                                             : 0;
    return info.tcpi_last_data_recv < limit;
}

// The connection that one message of the kernel describes.
bool is_open_request(const nlmsghdr& header, const std::set<std::uint16_t>& ports) {
    const auto* const socket = static_cast<const inet_diag_msg*>(NLMSG_DATA(&header));
    if (!ports.contains(ntohs(socket->id.idiag_sport))) {
        return false;
    }
    auto length = static_cast<int>(header.nlmsg_len - NLMSG_LENGTH(sizeof *socket));
    const auto* part = reinterpret_cast<const rtattr*>(socket + 1);
    for (; RTA_OK(part, length); part = RTA_NEXT(part, length)) {
        if (part->rta_type == INET_DIAG_INFO) {
            tcp_info info{};  // Older kernels fill only the first fields.
            std::memcpy(&info, RTA_DATA(part),
                        std::min<std::size_t>(sizeof info, RTA_PAYLOAD(part)));
            return waits_for_answer(info);
        }
    }
    return false;
}

std::string client_text(const nlmsghdr& header) {
    const auto* const socket = static_cast<const inet_diag_msg*>(NLMSG_DATA(&header));
    std::array<char, INET6_ADDRSTRLEN> text{};
    inet_ntop(socket->idiag_family, socket->id.idiag_dst, text.data(), text.size());
    std::string address = text.data();
    if (address.contains('.')) {
        address.erase(0, address.rfind(':') + 1);  // An IPv6 socket writes IPv4 as ::ffff:a.b.c.d.
    }
    return address + " to port " + std::to_string(ntohs(socket->id.idiag_sport));
}

void add_clients(std::uint8_t family,
                 const std::set<std::uint16_t>& ports,
                 std::vector<std::string>& clients) {
    inet_diag_req_v2 question{};
    question.sdiag_family = family;
    question.sdiag_protocol = IPPROTO_TCP;
    question.idiag_ext = 1U << (INET_DIAG_INFO - 1U);
    question.idiag_states = kOpenStates;
    // A netlink error only lowers the count of open requests, so that a drain can't wait for ever.
    static_cast<void>(netlink_dump(NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY,
                                   std::as_bytes(std::span(&question, 1)),
                                   [&](const nlmsghdr& message) {
                                       if (is_open_request(message, ports)) {
                                           clients.push_back(client_text(message));
                                       }
                                       return true;
                                   }));
}

}  // namespace

std::vector<std::string> waiting_clients(const std::set<std::uint16_t>& ports) {
    std::vector<std::string> clients;
    add_clients(AF_INET, ports, clients);
    add_clients(AF_INET6, ports, clients);
    return clients;
}

}  // namespace memberd::ctl
