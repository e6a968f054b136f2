#include "membership/os/own_addresses.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <tuple>
#include <unistd.h>

#include "gossip/zmq/socket_address.hpp"
#include "membership/os/bound_socket.hpp"
#include "membership/os/netlink.hpp"

namespace memberd {
namespace {

constexpr std::uint32_t kForEver = 0xffffffff;  // as a lifetime
// An address with a shorter lifetime is taken for a virtual IP, because DHCP leases are longer.
constexpr std::uint32_t kPassingSeconds = 60;

// An address with the facts that decide its rank.
struct Listed {
    OwnAddress own;
    std::uint32_t created = 0;  // in hundredths of a second since the boot
    std::uint32_t seconds_left = 0;
    bool is_usable = false;  // duplicate address detection has finished
};

// Lower is better. With IPv4, a leased address ranks first, because a static one beside it is
// probably a virtual IP. With IPv6, a static address ranks first, because each router leases the
// machine one more.
int rank_of(const OwnAddress& own, std::uint32_t flags, std::uint32_t seconds_left) {
    const bool is_v4 = own.address.is_ipv4();
    const bool is_leased = seconds_left != kForEver;
    if ((flags & IFA_F_DEPRECATED) != 0 || (!is_v4 && (flags & IFA_F_TEMPORARY) != 0) ||
        seconds_left <= kPassingSeconds) {
        return 3;
    }
    if (!is_leased &&
        (own.network_bits == (is_v4 ? 32 : 128) || (is_v4 && (flags & IFA_F_SECONDARY) != 0))) {
        return 2;  // A secondary address.
    }
    return is_leased == is_v4 ? 0 : 1;
}

Listed read_address(const nlmsghdr* message) {
    const auto* const head = static_cast<const ifaddrmsg*>(NLMSG_DATA(message));
    const bool is_v4 = head->ifa_family == AF_INET;
    Listed listed;
    listed.own.interface = head->ifa_index;
    listed.own.network_bits = head->ifa_prefixlen;
    std::uint32_t flags = head->ifa_flags;
    ifa_cacheinfo life{};
    bool has_local = false;
    auto left = static_cast<int>(IFA_PAYLOAD(message));
    for (rtattr* part = IFA_RTA(NLMSG_DATA(message)); RTA_OK(part, left);
         part = RTA_NEXT(part, left)) {
        const auto* const data = static_cast<const std::uint8_t*>(RTA_DATA(part));
        if (part->rta_type == IFA_CACHEINFO) {
            std::memcpy(&life, data, sizeof life);
        } else if (part->rta_type == IFA_FLAGS) {
            std::memcpy(&flags, data, sizeof flags);
        } else if (part->rta_type == IFA_LOCAL || (part->rta_type == IFA_ADDRESS && !has_local)) {
            // On a point-to-point link, IFA_ADDRESS is the peer's address.
            has_local = part->rta_type == IFA_LOCAL;
            listed.own.address = endpoint_at_ip({data, is_v4 ? 4U : 16U});
        }
    }
    listed.own.rank = rank_of(listed.own, flags, life.ifa_valid);
    listed.own.is_lasting = life.ifa_valid == kForEver && listed.own.rank < 3;
    listed.created = life.cstamp;
    listed.seconds_left = life.ifa_valid;
    listed.is_usable =
        (flags & (IFA_F_TENTATIVE | IFA_F_DADFAILED)) == 0 || (flags & IFA_F_OPTIMISTIC) != 0;
    return listed;
}

// The kernel's list. Empty after an error, because callers would take a partial list for complete.
std::vector<Listed> all_addresses() {
    constexpr int kTries = 3;
    const ifaddrmsg any{};
    std::vector<Listed> all;
    int error = EAGAIN;
    for (int i = 0; i < kTries && error == EAGAIN; ++i) {
        all.clear();
        error = netlink_dump(NETLINK_ROUTE, RTM_GETADDR, std::as_bytes(std::span(&any, 1)),
                             [&all](const nlmsghdr& message) {
                                 all.push_back(read_address(&message));
                                 return true;
                             });
    }
    return error == 0 || error == EAGAIN ? all : std::vector<Listed>();
}

}  // namespace

bool OwnAddress::shares_network(const OwnAddress& other) const {
    if (interface != other.interface || address.is_ipv4() != other.address.is_ipv4()) {
        return false;
    }
    // Compare the two networks by the shorter prefix, because one address may be a /32 or /128.
    int bits = std::min(network_bits, other.network_bits);
    for (std::size_t i = address.is_ipv4() ? 12 : 0; bits > 0; ++i, bits -= 8) {
        const auto mask = static_cast<std::uint8_t>(bits >= 8 ? 0xff : 0xff << (8 - bits));
        if (((address.ip.at(i) ^ other.address.ip.at(i)) & mask) != 0) {
            return false;
        }
    }
    return true;
}

std::vector<OwnAddress> own_addresses() {
    std::vector<Listed> all = all_addresses();
    std::erase_if(all, [](const Listed& each) { return !each.is_usable; });
    std::ranges::stable_sort(all, [](const Listed& a, const Listed& b) {
        return std::tuple(a.own.interface, a.own.rank, a.created) <
               std::tuple(b.own.interface, b.own.rank, b.created);
    });
    std::vector<OwnAddress> addresses;
    std::ranges::transform(all, std::back_inserter(addresses),
                           [](const Listed& each) { return each.own; });
    return addresses;
}

std::vector<OwnAddress> FirstRanks::apply(std::vector<OwnAddress> own) {
    for (OwnAddress& each : own) {
        each.rank = ranks_.try_emplace(each.address.ip, each.rank).first->second;
    }
    std::ranges::stable_sort(own, [](const OwnAddress& a, const OwnAddress& b) {
        return std::tuple(a.interface, a.rank) < std::tuple(b.interface, b.rank);
    });
    return own;
}

std::optional<Endpoint> better_address(const Endpoint& present, std::span<const OwnAddress> own) {
    const auto known = std::ranges::find_if(
        own, [&present](const OwnAddress& each) { return each.address.ip == present.ip; });
    if (known == own.end()) {
        return std::nullopt;
    }
    const auto better = std::ranges::find_if(own, [known](const OwnAddress& each) {
        return each.rank < known->rank && each.shares_network(*known) &&
               can_be_reached(each.address);
    });
    return better == own.end() ? std::nullopt : std::optional(better->address);
}

Duration lifetime_of_address(std::span<const std::uint8_t> address) {
    std::uint32_t longest = 0;
    for (const Listed& each : all_addresses()) {
        const Endpoint& own = each.own.address;
        if (own.is_ipv4() == (address.size() == 4) &&
            std::equal(address.rbegin(), address.rend(), own.ip.rbegin())) {
            longest = std::max(longest, each.seconds_left);
        }
    }
    return std::chrono::seconds(longest);
}

// Connecting a UDP socket only looks up the route.
std::optional<Endpoint> address_towards(const Endpoint& other) {
    const SocketAddress to = socket_address(other);
    const OwnedFd probe(::socket(to.storage.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    if (::connect(probe.get(), reinterpret_cast<const sockaddr*>(&to.storage), to.size) != 0) {
        return std::nullopt;
    }
    Endpoint own = bound_endpoint(probe.get());
    own.port = 0;
    return own;
}

bool is_own_address(const Endpoint& address) {
    return is_among(address, own_addresses());
}

// The whole network 127.0.0.0/8 is on each machine, though its list has only 127.0.0.1.
bool is_among(const Endpoint& address, std::span<const OwnAddress> own) {
    return address.is_loopback() || std::ranges::any_of(own, [&](const OwnAddress& each) {
               return each.address.ip == address.ip;
           });
}

bool can_be_reached(const Endpoint& address) {
    const bool is_link_local = address.is_ipv4()
                                   ? address.ip[12] == 169 && address.ip[13] == 254
                                   : address.ip[0] == 0xfe && (address.ip[1] & 0xc0) == 0x80;
    Endpoint with_port = address;
    with_port.port = 1;
    return with_port.is_usable() && !address.is_loopback() && !is_link_local;
}

// Recognises the bridges of containers and virtual machines by their usual names, because the
// machine can't tell whether other machines have a route to such a network.
bool is_only_for_guests(std::string_view interface) {
    constexpr std::array<std::string_view, 7> kNames{"docker", "virbr",   "lxcbr",     "lxdbr",
                                                     "podman", "incusbr", "cni-podman"};
    constexpr std::string_view kDockerNetwork = "br-";  // then the first 12 digits of its id
    const auto digits_after = [interface](std::string_view name, std::string_view digits) {
        return interface.starts_with(name) && interface.size() > name.size() &&
               interface.find_first_not_of(digits, name.size()) == std::string_view::npos;
    };
    return std::ranges::any_of(
               kNames, [&](std::string_view name) { return digits_after(name, "0123456789"); }) ||
           (digits_after(kDockerNetwork, "0123456789abcdef") &&
            interface.size() == kDockerNetwork.size() + 12);
}

bool is_only_for_guests(const Endpoint& address) {
    for (const OwnAddress& own : own_addresses()) {
        std::array<char, IF_NAMESIZE> name{};
        if (own.address.ip == address.ip && if_indextoname(own.interface, name.data()) != nullptr) {
            return is_only_for_guests(std::string_view(name.data()));
        }
    }
    return false;
}

bool is_public(const Endpoint& address) {
    const auto& ip = address.ip;
    // RFC 1918, RFC 6598 for networks of providers, and 240.0.0.0/4, which the internet doesn't
    // route. For IPv6, RFC 4193.
    const bool is_private = address.is_ipv4()
                                ? ip[12] == 10 || (ip[12] == 172 && (ip[13] & 0xf0) == 16) ||
                                      (ip[12] == 192 && ip[13] == 168) ||
                                      (ip[12] == 100 && (ip[13] & 0xc0) == 64) || ip[12] >= 240
                                : (ip[0] & 0xfe) == 0xfc;
    return can_be_reached(address) && !is_private;
}

std::optional<OwnAddress> address_for(std::span<const Endpoint> others,
                                      std::span<const OwnAddress> own) {
    for (const Endpoint& other : others) {
        const auto source = address_towards(other);
        const auto way = std::ranges::find_if(own, [&source](const OwnAddress& each) {
            return source && each.address.ip == source->ip;
        });
        if (way == own.end()) {
            continue;
        }
        const auto best = std::ranges::find_if(own, [&](const OwnAddress& each) {
            return each.shares_network(*way) && can_be_reached(each.address);
        });
        if (best != own.end()) {
            return *best;
        }
    }
    return std::nullopt;
}

}  // namespace memberd
