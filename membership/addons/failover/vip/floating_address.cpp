#include "membership/addons/failover/vip/floating_address.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <linux/filter.h>
#include <linux/if_packet.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netinet/icmp6.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "detector/base/number.hpp"
#include "membership/addons/failover/vip/reset_connections.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/os/own_addresses.hpp"

namespace memberd::failover {
namespace {

// The kernel may remove an expired address up to a second late.
constexpr Duration kKernelDelay = std::chrono::seconds(1);
// Another machine has given up the address if it answers none of so many ARP requests.
constexpr int kUnansweredProbesMax = 6;
constexpr std::uint16_t kEtherArp = 0x0806;
constexpr std::uint16_t kEtherIp = 0x0800;

// The request for one address, as the kernel wants it: a header, then attributes.
struct AddressRequest {
    nlmsghdr header{};
    ifaddrmsg address{};
    std::array<std::uint8_t, 128> attributes{};

    void add(std::uint16_t type, const void* data, std::size_t size) {
        const std::size_t begin = NLMSG_ALIGN(header.nlmsg_len) - sizeof header - sizeof address;
        rtattr attribute{};
        attribute.rta_type = type;
        attribute.rta_len = static_cast<std::uint16_t>(RTA_LENGTH(size));
        std::memcpy(&attributes.at(begin), &attribute, sizeof attribute);
        std::memcpy(&attributes.at(begin + RTA_LENGTH(0)), data, size);
        header.nlmsg_len = static_cast<std::uint32_t>(sizeof header + sizeof address + begin +
                                                      RTA_ALIGN(attribute.rta_len));
    }
};

std::vector<std::uint8_t> hardware_address(const std::string& interface) {
    ifreq request{};
    interface.copy(request.ifr_name, IFNAMSIZ - 1);
    const OwnedFd socket(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    const bool good = ::ioctl(socket.get(), SIOCGIFHWADDR, &request) == 0 &&
                      request.ifr_hwaddr.sa_family == ARPHRD_ETHER;
    const auto* const bytes = reinterpret_cast<const std::uint8_t*>(request.ifr_hwaddr.sa_data);
    return good ? std::vector<std::uint8_t>(bytes, bytes + 6) : std::vector<std::uint8_t>();
}

// True for a local MAC. Linux answers ARP on all its interfaces in a network, which is no conflict.
bool is_of_this_machine(const std::vector<std::uint8_t>& hardware) {
    auto* const all = ::if_nameindex();
    if (all == nullptr) {
        return false;
    }
    bool is_found = false;
    for (const auto* each = all; each->if_index != 0 && !is_found; ++each) {
        is_found = hardware_address(each->if_name) == hardware;
    }
    ::if_freenameindex(all);
    return is_found;
}

// Where the parts of an ARP packet begin.
constexpr std::size_t kArpHardware = 8;  // of the sender
constexpr std::size_t kArpSender = 14;
constexpr std::size_t kArpTarget = 24;
using ArpPacket = std::array<std::uint8_t, 28>;

// A socket that receives only ARP packets whose sender claims this address.
int open_arp_socket(const std::vector<std::uint8_t>& address) {
    const int result = ::socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    std::uint32_t number = 0;
    std::memcpy(&number, address.data(), sizeof number);
    std::array<sock_filter, 4> program{{{BPF_LD | BPF_W | BPF_ABS, 0, 0, kArpSender},
                                        {BPF_JMP | BPF_JEQ | BPF_K, 0, 1, ntohl(number)},
                                        {BPF_RET | BPF_K, 0, 0, sizeof(ArpPacket)},
                                        {BPF_RET | BPF_K, 0, 0, 0}}};
    const sock_fprog filter{static_cast<std::uint16_t>(program.size()), program.data()};
    sockaddr_ll all{};
    all.sll_family = AF_PACKET;
    all.sll_protocol = htons(kEtherArp);
    if (result >= 0 &&
        ::setsockopt(result, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) == 0) {
        // If this fails, a duplicate address goes unnoticed.
        static_cast<void>(::bind(result, reinterpret_cast<const sockaddr*>(&all), sizeof all));
    }
    return result;
}

}  // namespace

Result<FloatingAddress> FloatingAddress::open(const std::string& text) {
    const std::size_t slash = text.find('/');
    // In a systemd unit, '%' is special.
    const std::size_t at = text.find_first_of("@%", slash);
    FloatingAddress result;
    const Error wrong{
        ErrorCode::BadInput,
        "--vip must be ADDRESS/BITS@INTERFACE, such as 10.0.0.9/24@eth0, not '" + text + "'"};
    if (at == std::string::npos || at + 1 == text.size()) {
        return wrong;
    }
    result.text_ = text.substr(0, slash);
    const bool is_v6 = result.text_.contains(':');
    result.bytes_.resize(is_v6 ? 16 : 4);
    result.bits_ = parse_number<std::uint8_t>(text.substr(slash + 1, at - slash - 1)).value_or(0);
    if (::inet_pton(is_v6 ? AF_INET6 : AF_INET, result.text_.c_str(), result.bytes_.data()) != 1 ||
        result.bits_ == 0 || result.bits_ > result.bytes_.size() * 8) {
        return wrong;
    }
    result.interface_ = text.substr(at + 1);
    result.netlink_.reset(::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE));
    result.neighbours_.reset(is_v6 ? ::socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_ICMPV6)
                                   : open_arp_socket(result.bytes_));
    if (!result.neighbours_) {
        return Error{ErrorCode::System, "--vip needs root, or CAP_NET_ADMIN and CAP_NET_RAW"};
    }
    const Status good = result.check();
    if (!good && good.error().code != ErrorCode::NotFound) {
        return good.error();
    }
    // Tests the permission to change addresses, by a harmless delete on the invalid interface 0.
    const Status removed = result.change(RTM_DELADDR, 0, 0);
    if (!removed && removed.error().code != ErrorCode::NotFound) {
        return removed.error();
    }
    return result;
}

std::string FloatingAddress::id() const {
    const bool is_v6 = bytes_.size() == 16;
    std::array<char, INET6_ADDRSTRLEN> text{};
    ::inet_ntop(is_v6 ? AF_INET6 : AF_INET, bytes_.data(), text.data(), INET6_ADDRSTRLEN);
    const bool is_link_local = is_v6 ? bytes_[0] == 0xfe && (bytes_[1] & 0xc0) == 0x80
                                     : bytes_[0] == 169 && bytes_[1] == 254;
    return text.data() + (is_link_local ? '%' + interface_ : "");
}

Status FloatingAddress::check() const {
    if (::if_nametoindex(interface_.c_str()) == 0) {
        return Error{ErrorCode::NotFound, "there is no network interface '" + interface_ + "'"};
    }
    // A virtual IP that a supervisor has added has a short lifetime. One with a long lifetime is
    // the machine's own.
    if (held_on_ == 0 && lifetime_of_address(bytes_) > kLeaseTtl) {
        return Error{ErrorCode::BadInput,
                     "this machine has " + text_ + " for itself, and --vip needs another address"};
    }
    return Status();
}

std::string FloatingAddress::weakness() const {
    ifreq request{};
    interface_.copy(request.ifr_name, IFNAMSIZ - 1);
    if (::ioctl(netlink_.get(), SIOCGIFFLAGS, &request) != 0) {
        return "";  // check() says why.
    }
    const auto flags = static_cast<unsigned>(request.ifr_flags);
    return (flags & IFF_UP) == 0        ? "the network interface " + interface_ + " is down"
           : (flags & IFF_RUNNING) == 0 ? "the cable of " + interface_ + " is out"
                                        : "";
}

Status FloatingAddress::hold(Instant now, Instant deadline) {
    const auto left =
        std::chrono::floor<std::chrono::seconds>(deadline - now - kKernelDelay).count();
    if (left < 1) {
        return Status();
    }
    if (const Status good = check(); !good) {
        return good.error();
    }
    const unsigned number = ::if_nametoindex(interface_.c_str());
    if (number != held_on_) {
        remove();  // The old interface may still exist, with another name.
        held_on_ = number;
        ask_for_others();
    }
    Status result =
        change(RTM_NEWADDR, NLM_F_CREATE | NLM_F_REPLACE, static_cast<std::uint32_t>(left));
    if (result) {
        announce();
        follow_other();
    }
    return result;
}

void FloatingAddress::end_idle_connections() const {
    if (held_on_ != 0) {
        reset_connections(bytes_, Connections::Idle);
    }
}

void FloatingAddress::drop() {
    if (held_on_ != 0) {
        reset_connections(bytes_, Connections::All);
        remove();
    }
}

void FloatingAddress::drop_of_other() {
    if (check()) {
        held_on_ = ::if_nametoindex(interface_.c_str());
        drop();
    }
}

bool FloatingAddress::is_present() const {
    return lifetime_of_address(bytes_) > Duration::zero();
}

void FloatingAddress::remove() {
    if (held_on_ != 0) {
        [[maybe_unused]] const Status ignored = change(RTM_DELADDR, 0, 0);
        held_on_ = 0;
        other_.clear();
    }
}

Status FloatingAddress::change(std::uint16_t type,
                               std::uint16_t flags,
                               std::uint32_t seconds_left) const {
    const bool is_v6 = bytes_.size() == 16;
    AddressRequest request;
    request.header.nlmsg_type = type;
    request.header.nlmsg_flags = static_cast<std::uint16_t>(NLM_F_REQUEST | NLM_F_ACK | flags);
    request.header.nlmsg_len = sizeof request.header + sizeof request.address;
    request.address.ifa_family = is_v6 ? AF_INET6 : AF_INET;
    request.address.ifa_prefixlen = bits_;
    request.address.ifa_index = held_on_;
    request.add(IFA_LOCAL, bytes_.data(), bytes_.size());
    request.add(IFA_ADDRESS, bytes_.data(), bytes_.size());
    if (type == RTM_NEWADDR) {
        // An IPv6 virtual IP is added as deprecated, so outgoing connections don't use it and break
        // when it moves. It gets no prefix route, which would expire while other addresses need it.
        const ifa_cacheinfo life{is_v6 ? 0 : seconds_left, seconds_left, 0, 0};
        request.add(IFA_CACHEINFO, &life, sizeof life);
        const std::uint32_t address_flags = is_v6 ? IFA_F_NODAD | IFA_F_NOPREFIXROUTE : 0;
        request.add(IFA_FLAGS, &address_flags, sizeof address_flags);
    }
    std::array<std::uint8_t, 1024> answer{};
    int error = 0;
    if (::send(netlink_.get(), &request, request.header.nlmsg_len, 0) < 0 ||
        ::recv(netlink_.get(), answer.data(), answer.size(), 0) <
            static_cast<ssize_t>(sizeof(nlmsghdr) + sizeof(nlmsgerr))) {
        error = errno;
    } else {
        nlmsgerr told{};
        std::memcpy(&told, &answer[sizeof(nlmsghdr)], sizeof told);
        error = -told.error;
    }
    if (error == 0) {
        return Status();
    }
    const bool is_missing = error == EADDRNOTAVAIL || error == ENODEV;
    return Error{is_missing ? ErrorCode::NotFound : ErrorCode::System,
                 "the address " + text_ + " can't be changed (" +
                     std::generic_category().message(error) + ")"};
}

void FloatingAddress::announce() const {
    const std::vector<std::uint8_t> hardware = hardware_address(interface_);
    if (!hardware.empty()) {
        // For IPv4 a gratuitous ARP request, which updates the neighbours' caches.
        bytes_.size() == 16 ? announce_v6(hardware) : ask_v4(hardware, bytes_);
    }
}

// Sends an ARP probe (RFC 5227), which any machine that has the address answers.
void FloatingAddress::ask_for_others() {
    const std::vector<std::uint8_t> hardware = hardware_address(interface_);
    if (hardware.empty() || bytes_.size() != 4) {
        return;
    }
    ArpPacket old{};
    while (::recv(neighbours_.get(), old.data(), old.size(), MSG_DONTWAIT) >= 0) {
    }
    ask_v4(hardware, {0, 0, 0, 0});
}

// Repeats the ARP probe during an address conflict, to notice when the other machine lets go.
void FloatingAddress::follow_other() {
    if (other_.empty()) {
        return;
    }
    if (++unanswered_ > kUnansweredProbesMax) {
        other_.clear();
    } else {
        ask_v4(hardware_address(interface_), {0, 0, 0, 0});
    }
}

std::string FloatingAddress::take_message() {
    ArpPacket packet{};
    while (held_on_ != 0 && bytes_.size() == 4 &&
           ::recv(neighbours_.get(), packet.data(), packet.size(), MSG_DONTWAIT) ==
               static_cast<ssize_t>(packet.size())) {
        const std::vector<std::uint8_t> hardware(packet.begin() + kArpHardware,
                                                 packet.begin() + kArpSender);
        const std::string name = fmt::format("{:02x}", fmt::join(hardware, ":"));
        if (name == other_) {
            unanswered_ = 0;
        } else if (other_.empty() && hardware != hardware_address(interface_) &&
                   !is_of_this_machine(hardware)) {
            other_ = name;
            unanswered_ = 0;
            return fmt::format(
                "another machine has {} too, so clients may reach that one: its hardware address "
                "is {}",
                text_, name);
        }
    }
    return "";
}

void FloatingAddress::ask_v4(const std::vector<std::uint8_t>& hardware,
                             const std::vector<std::uint8_t>& sender) const {
    ArpPacket packet{};
    const std::array<std::uint16_t, 2> kinds{htons(ARPHRD_ETHER), htons(kEtherIp)};
    std::memcpy(packet.data(), kinds.data(), 4);
    packet[4] = 6;
    packet[5] = 4;
    packet[7] = ARPOP_REQUEST;
    std::ranges::copy(hardware, packet.begin() + kArpHardware);
    std::ranges::copy(sender, packet.begin() + kArpSender);
    std::ranges::copy(bytes_, packet.begin() + kArpTarget);
    sockaddr_ll all_hosts{};
    all_hosts.sll_family = AF_PACKET;
    all_hosts.sll_protocol = htons(kEtherArp);
    all_hosts.sll_ifindex = static_cast<int>(held_on_);
    all_hosts.sll_halen = 6;
    std::fill_n(std::begin(all_hosts.sll_addr), 6, std::uint8_t{255});
    ::sendto(neighbours_.get(), packet.data(), packet.size(), MSG_DONTWAIT,
             reinterpret_cast<const sockaddr*>(&all_hosts), sizeof all_hosts);
}

// An unsolicited neighbour advertisement to all nodes.
void FloatingAddress::announce_v6(const std::vector<std::uint8_t>& hardware) const {
    std::array<std::uint8_t, 32> packet{};
    packet[0] = ND_NEIGHBOR_ADVERT;
    packet[4] = 0x20;  // It overrides what the neighbours know.
    std::ranges::copy(bytes_, packet.begin() + 8);
    packet[24] = ND_OPT_TARGET_LINKADDR;
    packet[25] = 1;
    std::ranges::copy(hardware, packet.begin() + 26);
    sockaddr_in6 all_hosts{};
    all_hosts.sin6_family = AF_INET6;
    all_hosts.sin6_scope_id = held_on_;
    ::inet_pton(AF_INET6, "ff02::1", &all_hosts.sin6_addr);
    const int hops = 255;  // Neighbours ignore any other number.
    ::setsockopt(neighbours_.get(), IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &hops, sizeof hops);
    ::sendto(neighbours_.get(), packet.data(), packet.size(), MSG_DONTWAIT,
             reinterpret_cast<const sockaddr*>(&all_hosts), sizeof all_hosts);
}

}  // namespace memberd::failover
