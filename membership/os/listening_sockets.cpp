#include "membership/os/listening_sockets.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <span>
#include <sstream>
#include <string>
#include <string_view>
#include <sys/socket.h>
#include <sys/stat.h>

#include "detector/base/number.hpp"
#include "membership/base/classic_stream.hpp"
#include "membership/os/netlink.hpp"
#include "membership/os/own_addresses.hpp"
#include "membership/os/tcp_connections.hpp"

namespace memberd {
namespace {

// As the kernel numbers the states of sockets.
constexpr std::uint32_t kListens = 1U << 10;
constexpr std::uint32_t kUnconnected = 1U << 7;

constexpr std::string_view kListensInTable = "0A";
constexpr std::string_view kUnconnectedInTable = "07";

constexpr std::size_t kSocketsReadMax = 16'384;

// The kernel writes each 32 bits of an address as one number, in the byte order of the machine.
std::optional<Endpoint> address_in_table(std::string_view hexadecimal) {
    const std::size_t colon = hexadecimal.find(':');
    if (colon != 8 && colon != 32) {
        return std::nullopt;
    }
    std::array<std::uint8_t, 16> ip{};
    for (std::size_t i = 0; i < colon; i += 8) {
        const auto word = leading_number<std::uint32_t>(hexadecimal.substr(i, 8), 16).value_or(0);
        std::memcpy(ip.data() + i / 2, &word, sizeof word);
    }
    return endpoint_at_ip(
        std::span(ip).first(colon / 2),
        leading_number<std::uint16_t>(hexadecimal.substr(colon + 1), 16).value_or(0));
}

// An IPv6 socket that takes no IPv4.
bool is_only_ipv6(const nlmsghdr& message) {
    const auto* const body = static_cast<const std::uint8_t*>(NLMSG_DATA(&message));
    auto left = static_cast<int>(NLMSG_PAYLOAD(&message, sizeof(inet_diag_msg)));
    for (const auto* part =
             reinterpret_cast<const rtattr*>(body + NLMSG_ALIGN(sizeof(inet_diag_msg)));
         RTA_OK(part, left); part = RTA_NEXT(part, left)) {
        if (part->rta_type == INET_DIAG_SKV6ONLY) {
            return *static_cast<const std::uint8_t*>(RTA_DATA(part)) != 0;
        }
    }
    return false;
}

// Callers take the wildcard for all addresses, also IPv4. So an IPv6-only socket is listed once for
// each IPv6 address instead.
void add_ipv6_addresses(ListeningSocket socket,
                        std::span<const OwnAddress> addresses,
                        std::vector<ListeningSocket>& all) {
    const std::uint16_t port = socket.address.port;
    socket.address.ip[15] = 1;  // localhost
    all.push_back(socket);
    for (const OwnAddress& own : addresses) {
        if (!own.address.is_ipv4() && can_be_reached(own.address)) {
            socket.address = own.address;
            socket.address.port = port;
            all.push_back(socket);
        }
    }
}

ListeningSocket read_socket(const nlmsghdr& message, bool is_tcp) {
    inet_diag_msg socket{};
    std::memcpy(&socket, NLMSG_DATA(&message), sizeof socket);
    return {own_end_of(socket), socket.idiag_inode, socket.idiag_uid, is_tcp};
}

template <typename Part>
void append_bytes(std::vector<std::byte>& bytes, const Part& part) {
    for (const std::byte byte : std::as_bytes(std::span(&part, 1))) {
        bytes.push_back(byte);
    }
}

constexpr std::size_t port_filter_bytes(std::size_t ports) {
    return (5 * ports + 2 * (ports - 1)) * sizeof(inet_diag_bc_op);
}

// A filter that the kernel runs on each socket, so that sockets on other ports cost little: a
// binary search in `ports`, which are sorted and not empty. An operation jumps by `yes` or `no`
// bytes. A jump to the end of the request, at `end`, accepts the socket; one beyond it rejects it.
void append_port_filter(std::vector<std::byte>& request,
                        std::span<const std::uint16_t> ports,
                        std::size_t end) {
    const auto add = [&request](std::uint8_t code, std::uint8_t yes, std::size_t no) {
        append_bytes(request, inet_diag_bc_op{code, yes, static_cast<std::uint16_t>(no)});
    };
    const auto compare = [&add](std::uint8_t code, std::uint16_t port, std::size_t no) {
        add(code, 8, no);
        add(0, 0, port);
    };
    if (ports.size() == 1) {
        compare(INET_DIAG_BC_S_GE, ports.front(), end - request.size() + 4);
        compare(INET_DIAG_BC_S_LE, ports.front(), end - request.size() + 4);
        add(INET_DIAG_BC_JMP, 4, end - request.size());
        return;
    }
    const std::span<const std::uint16_t> upper = ports.subspan(ports.size() / 2);
    compare(INET_DIAG_BC_S_GE, upper.front(), 8 + port_filter_bytes(upper.size()));
    append_port_filter(request, upper, end);
    append_port_filter(request, ports.first(ports.size() / 2), end);
}

std::vector<std::byte> request_for_ports(const std::set<std::uint16_t>& ports,
                                         int family,
                                         bool is_tcp) {
    inet_diag_req_v2 body{};
    body.sdiag_family = static_cast<std::uint8_t>(family);
    body.sdiag_protocol = is_tcp ? IPPROTO_TCP : IPPROTO_UDP;
    body.idiag_states = is_tcp ? kListens : kUnconnected;
    std::vector<std::byte> request;
    append_bytes(request, body);
    if (ports.empty()) {
        return request;
    }
    const std::size_t filter_bytes = port_filter_bytes(ports.size());
    append_bytes(request, rtattr{static_cast<std::uint16_t>(RTA_LENGTH(filter_bytes)),
                                 INET_DIAG_REQ_BYTECODE});
    append_port_filter(request, std::vector(ports.begin(), ports.end()),
                       request.size() + filter_bytes);
    return request;
}

// Adds the sockets of one protocol. The kernel's text tables take 20 ms on a machine with 24 GB of
// memory, however few connections there are. So this asks for these sockets alone. Returns false if
// the kernel can't answer that.
bool add_listening(const std::set<std::uint16_t>& ports,
                   int family,
                   bool is_tcp,
                   std::vector<ListeningSocket>& all) {
    std::vector<OwnAddress> own;
    const auto add = [&](const nlmsghdr& message) {
        const ListeningSocket found = read_socket(message, is_tcp);
        if (found.address.is_wildcard() && is_only_ipv6(message)) {
            if (own.empty()) {
                own = own_addresses();
            }
            add_ipv6_addresses(found, own, all);
        } else {
            all.push_back(found);
        }
        return all.size() <= kSocketsReadMax;
    };
    const int error = netlink_dump(NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY,
                                   request_for_ports(ports, family, is_tcp), add);
    if (error == ENOENT && !is_tcp) {  // Many kernels lack the module udp_diag.
        Classic<std::ifstream> table(family == AF_INET ? "/proc/self/net/udp"
                                                       : "/proc/self/net/udp6");
        const std::vector<ListeningSocket> found = sockets_in_table(table, ports, is_tcp);
        all.insert(all.end(), found.begin(), found.end());
        return true;
    }
    return error == 0;
}

// No `ports` stands for all.
std::optional<std::vector<ListeningSocket>> sockets_on(const std::set<std::uint16_t>& ports) {
    std::vector<ListeningSocket> all;
    for (const int family : {AF_INET, AF_INET6}) {
        for (const bool is_tcp : {true, false}) {
            if (!add_listening(ports, family, is_tcp, all)) {
                return std::nullopt;
            }
        }
    }
    std::ranges::stable_sort(
        all, [](const auto& a, const auto& b) { return a.address.port < b.address.port; });
    return all;
}

}  // namespace

std::optional<std::vector<ListeningSocket>> listening_sockets(
    const std::set<std::uint16_t>& ports) {
    return ports.empty() ? std::vector<ListeningSocket>() : sockets_on(ports);
}

std::optional<std::vector<ListeningSocket>> all_listening_sockets() {
    return sockets_on({});
}

std::vector<ListeningSocket> sockets_in_table(std::istream& table,
                                              const std::set<std::uint16_t>& ports,
                                              bool is_tcp) {
    const std::string_view state = is_tcp ? kListensInTable : kUnconnectedInTable;
    std::vector<ListeningSocket> found;
    std::string line;
    std::getline(table, line);  // the names of the columns
    for (std::size_t i = 0; i < kSocketsReadMax && std::getline(table, line); ++i) {
        std::array<std::string, 10> columns;
        Classic<std::istringstream> words(line);
        for (std::string& column : columns) {
            words >> column;
        }
        if (is_tcp && columns[3] != state) {
            break;  // The kernel lists these first. There may be many thousand connections.
        }
        const auto address = address_in_table(columns[1]);
        if (address && (ports.empty() || ports.contains(address->port)) && columns[3] == state) {
            found.push_back(
                {*address, std::strtoull(columns[9].c_str(), nullptr, 10),
                 static_cast<std::uint32_t>(std::strtoul(columns[7].c_str(), nullptr, 10)),
                 is_tcp});
        }
    }
    return found;
}

// Compares network namespaces by the inode number of /proc/PID/net/tcp, which any user may read.
bool is_in_this_network(pid_t process) {
    struct stat own{};

    struct stat other{};

    const std::string table = "/proc/" + std::to_string(process) + "/net/tcp";
    return ::stat("/proc/self/net/tcp", &own) == 0 && ::stat(table.c_str(), &other) == 0 &&
           own.st_ino == other.st_ino;
}

}  // namespace memberd
