#include "cli/terminal/open_requests.hpp"

#include "membership/os/tcp_connections.hpp"

namespace memberd::ctl {
namespace {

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

}  // namespace

std::vector<std::string> waiting_clients(const std::set<std::uint16_t>& ports) {
    std::vector<std::string> clients;
    // A netlink error only lowers the count of open requests, so that a drain can't wait for ever.
    for_each_tcp_connection(kTcpEstablished | kTcpCloseWait, [&](const TcpConnection& each) {
        const std::uint16_t port = own_end_of(each.socket).port;
        if (ports.contains(port) && waits_for_answer(each.info)) {
            clients.push_back(ip_text(other_end_of(each.socket)) + " to port " +
                              std::to_string(port));
        }
    });
    return clients;
}

}  // namespace memberd::ctl
