#include "membership/addons/services/registry/listen_probe.hpp"

#include <algorithm>
#include <iterator>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>

#include "membership/os/own_addresses.hpp"

namespace memberd {
namespace {

constexpr Duration kListenPollMin = std::chrono::milliseconds(20);
constexpr Duration kListenPollMax = std::chrono::seconds(2);
constexpr int kListenPollsPerAge = 10;
constexpr std::size_t kSearchStepsInPass = 2048;
// A socket of root on a program's port may be a container engine's proxy for the program, or the
// reason why the program can't bind. It counts as the program's listener only after this time, by
// which a program that can't bind has usually exited.
constexpr Duration kRootCountsAfter = std::chrono::seconds(1);

// Start timeouts are rounded up to a multiple of this, so that programs that began together become
// ready in one announcement.
constexpr Duration kStartTimeoutStep = std::chrono::milliseconds(250);

using Sockets = std::span<const ListeningSocket>;

bool is_probed(const RegisteredService& registered) {
    return registered.port.number != 0 && registered.status.listens.empty() &&
           registered.status.pod.empty() && !registered.has_ended();
}

std::uint32_t user_of(pid_t process) {
    struct stat info{};

    return ::stat(("/proc/" + std::to_string(process)).c_str(), &info) == 0 ? info.st_uid
                                                                            : UINT32_MAX;
}

// Of the sockets on a program's port, keeps those of its user and of root (the agent can't always
// see a socket's process). Any other local user could otherwise redirect the program's requests, or
// make it unhealthy. Returns true if the kept sockets have changed.
bool keep_trusted_sockets(Sockets sockets, pid_t process, ProbedPort& port) {
    const std::uint32_t user = user_of(process);
    std::vector<ListeningSocket> trusted;
    std::ranges::copy_if(sockets, std::back_inserter(trusted), [&](const ListeningSocket& socket) {
        return socket.user == user || socket.user == port.user || socket.user == 0;
    });
    if (trusted == port.sockets) {
        return false;
    }
    port.user = user;
    port.sockets = std::move(trusted);
    // Skip searching /proc for the program's own sockets if all on its port have the program's
    // user, and the same address and protocol.
    const bool are_alike = std::ranges::all_of(port.sockets, [&](const ListeningSocket& socket) {
        const ListeningSocket& first = port.sockets.front();
        return socket.user == user && socket.address == first.address &&
               socket.is_tcp == first.is_tcp;
    });
    port.search = are_alike ? SocketSearch() : SocketSearch(process, port.sockets);
    return true;
}

void classify_sockets(ProbedPort& port) {
    port.own.clear();
    port.of_proxies.clear();
    const auto is_seen = [&](const ListeningSocket& socket) {
        return port.search.has_found(socket);
    };
    const bool are_seen = std::ranges::any_of(port.sockets, is_seen);
    const auto is_own = [&](const ListeningSocket& socket) {
        return are_seen ? is_seen(socket) : socket.user == port.user;
    };
    const bool uses_udp = std::ranges::any_of(port.sockets, [&](const ListeningSocket& socket) {
        return !socket.is_tcp && is_own(socket);
    });
    for (const ListeningSocket& socket : port.sockets) {
        if (is_own(socket)) {
            port.own.push_back(socket.address);
        } else if (socket.is_tcp || uses_udp) {
            port.of_proxies.push_back(socket.address);
        }
    }
}

// If the machine doesn't have its advertised address, NAT maps that to one of its own. The agent
// can't tell to which, so a socket on any of them counts as reachable.
std::vector<Endpoint> with_nat_address(std::vector<Endpoint> addresses,
                                       const Endpoint& member,
                                       ListenProbe::Pass& pass) {
    const auto may_be_nat_target = [&member](const Endpoint& address) {
        return !address.is_loopback() && !address.is_wildcard() && address.ip != member.ip;
    };
    if (std::ranges::none_of(addresses, may_be_nat_target)) {
        return addresses;
    }
    if (pass.addresses.empty()) {
        pass.addresses = own_addresses();
    }
    if (!is_among(member, pass.addresses)) {
        addresses.push_back(member);
    }
    return addresses;
}

// The addresses at which the program takes requests. Its own sockets come first, because two
// programs may use the same port at different addresses. Proxies count only if other members can
// reach none of its own sockets.
std::vector<Endpoint> served_addresses(Instant now,
                                       const Endpoint& member,
                                       const ProbedPort& port,
                                       ListenProbe::Pass& pass) {
    std::vector<Endpoint> addresses = with_nat_address(port.own, member, pass);
    const bool needs_proxy = addresses.empty() ? now >= port.begun_at + kRootCountsAfter
                                               : reachable_address(addresses, member) == nullptr;
    if (needs_proxy) {
        addresses.insert(addresses.end(), port.of_proxies.begin(), port.of_proxies.end());
        return with_nat_address(std::move(addresses), member, pass);
    }
    return addresses;
}

// When a program counts as ready without listening.
Instant start_ends(const ProbedPort& port) {
    const Instant ends = port.silent_since + ListenProbe::kStartMax;
    return ends +
           (kStartTimeoutStep - ends.time_since_epoch() % kStartTimeoutStep) % kStartTimeoutStep;
}

// True if the program's processes certainly listen on no port. The agent may not read the files of
// another user's process, and then goes by the sockets of that user. Nothing: no time in this pass.
std::optional<bool> listens_nowhere(pid_t process, ListenProbe::Pass& pass) {
    if (pass.steps >= kSearchStepsInPass) {
        return std::nullopt;
    }
    if (!pass.sockets) {
        pass.sockets = all_listening_sockets();
    }
    if (!pass.sockets) {
        pass.steps = kSearchStepsInPass;  // Don't ask the kernel again for each program.
        return false;
    }
    if (::access(("/proc/" + std::to_string(process) + "/fd").c_str(), R_OK) != 0) {
        return std::ranges::none_of(*pass.sockets, [user = user_of(process)](const auto& socket) {
            return socket.user == user;
        });
    }
    SocketSearch search(process, *pass.sockets);
    pass.steps += search.advance(kSearchStepsInPass);
    return search.is_done() && std::ranges::none_of(*pass.sockets, [&](const auto& socket) {
               return search.has_found(socket);
           });
}

// Records where an instance listens. Returns true if the member must announce the instance again.
bool update_listeners(Instant now,
                      const Endpoint& member,
                      Sockets sockets,
                      RegisteredService& registered,
                      ListenProbe::Pass& pass) {
    ProbedPort& port = registered.port;
    InstanceStatus& status = registered.status;
    if (keep_trusted_sockets(sockets, registered.owner.pid, port) || !port.search.is_done()) {
        pass.steps +=
            port.search.advance(kSearchStepsInPass - std::min(pass.steps, kSearchStepsInPass));
        classify_sockets(port);
    }
    std::optional<std::vector<Endpoint>> seen = served_addresses(now, member, port, pass);
    const bool had_no_port = status.has_no_port;
    if (!seen->empty()) {
        status.has_listened = true;
        status.has_no_port = false;
        port.silent_since = now;
    } else if (!status.has_listened && now >= start_ends(port)) {
        seen.reset();
        // A check that has passed proves that something serves the port, such as another's proxy.
        const bool is_served = status.check.problem && !status.check.is_rejected();
        status.has_no_port =
            !is_served && listens_nowhere(registered.owner.pid, pass).value_or(had_no_port);
    }
    return std::exchange(status.seen, seen) != seen || status.has_no_port != had_no_port;
}

Instant next_check(Instant now, const RegisteredService& registered) {
    const InstanceStatus& status = registered.status;
    if (!registered.port.search.is_done()) {
        return now + kListenPollMin;
    }
    if (!status.seen || !status.seen->empty()) {
        return now + kListenPollMax;
    }
    const Duration age = now - registered.port.silent_since;
    const Instant next = now + std::clamp(age / kListenPollsPerAge, kListenPollMin, kListenPollMax);
    const Instant ends = start_ends(registered.port);
    return now < ends ? std::min(next, ends) : next;
}

// The addresses at which other machines may reach a program that has a network of its own. Those of
// the member's IP version come first.
std::vector<Endpoint> pod_addresses(const Endpoint& member, const RegisteredService& registered) {
    if (registered.addresses.empty() || registered.offered.port == 0) {
        return {};
    }
    // Don't probe a pod's addresses if this machine is behind NAT: a connection from here wouldn't
    // show that other machines can reach the pod.
    const std::vector<OwnAddress> own = own_addresses();
    if (!is_among(member, own)) {
        return {};
    }
    std::vector<Endpoint> pod;
    for (Endpoint address : registered.addresses) {
        if (!can_be_reached(address)) {
            continue;
        }
        if (is_among(address, own)) {
            return {};  // The program shares the agent's network.
        }
        address.port = registered.offered.port;
        if (const auto way = address_towards(address); way && !is_only_for_guests(*way)) {
            pod.push_back(address);
        }
    }
    std::stable_partition(pod.begin(), pod.end(), [&member](const Endpoint& address) {
        return address.is_ipv4() == member.is_ipv4();
    });
    return pod;
}

bool needs_pod_probe(const RegisteredService& registered) {
    const InstanceStatus& status = registered.status;
    return !status.pod.empty() && status.lacks_address() && !registered.has_ended() &&
           (!status.seen || status.seen->empty());
}

// Like update_listeners(), for a program in a pod.
bool probe_pod(Instant now, const Endpoint& member, RegisteredService& registered) {
    ProbedPort& port = registered.port;
    InstanceStatus& status = registered.status;
    const auto before = status.seen;
    status.seen.reset();
    if (!status.has_listened && now < start_ends(port)) {
        status.seen.emplace();
    }
    if (!port.round && now >= port.next_round) {
        std::vector<Endpoint> addresses{{member.ip, port.number}};
        addresses.insert(addresses.end(), status.pod.begin(), status.pod.end());
        port.round = std::make_shared<ConnectRound>(now, addresses);
    }
    if (port.round && port.round->advance(now)) {
        if (const auto winner = std::exchange(port.round, nullptr)->winner()) {
            // Store the member's IP as the wildcard, so that the instance follows a change of IP.
            status.seen =
                std::vector{winner->ip == member.ip ? Endpoint{.port = port.number} : *winner};
            status.has_listened = true;
        }
        port.next_round = next_check(now, registered);
    }
    return status.seen != before;
}

Instant next_step_in_pod(Instant now, const ProbedPort& port) {
    return port.round ? now + kListenPollMin : port.next_round;
}

}  // namespace

void ListenProbe::begin(Instant now, const Endpoint& member, RegisteredService& registered) {
    if (registered.port.number != registered.offered.port) {
        registered.port = {};
        registered.port.begun_at = registered.port.silent_since = now;
        registered.status.seen.reset();
        registered.status.has_listened = registered.status.has_no_port = false;
        poll(now, member, registered);
    } else if (needs_pod_probe(registered)) {  // The registration may have changed `listens`.
        next_ = now;
    }
}

void ListenProbe::resume(Instant now, const Endpoint& member, RegisteredService& registered) {
    const bool was_starting = std::exchange(registered.status.seen, std::nullopt).has_value();
    registered.port.begun_at = registered.port.silent_since = was_starting ? now : now - kStartMax;
    poll(now, member, registered);
}

void ListenProbe::poll(Instant now, const Endpoint& member, RegisteredService& registered) {
    const pid_t process = registered.owner.pid;
    const bool is_visible = process != 0 && is_in_this_network(process);
    registered.status.pod =
        is_visible ? std::vector<Endpoint>() : pod_addresses(member, registered);
    if (is_visible || !registered.status.pod.empty()) {
        registered.port.number = registered.offered.port;
    }
    if (needs_pod_probe(registered)) {
        probe_pod(now, member, registered);
        next_ = std::min(next_, next_step_in_pod(now, registered.port));
    }
    if (is_probed(registered)) {
        if (const auto sockets = listening_sockets({registered.port.number})) {
            update_listeners(now, member, *sockets, registered, pass_);
        }
        next_ = std::min(next_, next_check(now, registered));
    }
}

void ListenProbe::advance(Instant now,
                          const Endpoint& member,
                          std::vector<RegisteredService>& all,
                          const std::function<void(const RegisteredService&)>& announce) {
    pass_ = {};
    if (now < next_) {
        return;
    }
    next_ = kNever;
    std::set<std::uint16_t> ports;
    for (const RegisteredService& registered : all) {
        if (is_probed(registered)) {
            ports.insert(registered.port.number);
        }
    }
    const auto sockets = ports.empty() ? std::nullopt : listening_sockets(ports);
    for (RegisteredService& registered : all) {
        if (needs_pod_probe(registered)) {
            if (probe_pod(now, member, registered)) {
                announce(registered);
            }
            next_ = std::min(next_, next_step_in_pod(now, registered.port));
        }
        if (!is_probed(registered)) {
            continue;
        }
        if (sockets) {
            const auto [first, last] = std::equal_range(
                sockets->begin(), sockets->end(),
                ListeningSocket{.address = {.port = registered.port.number}},
                [](const auto& a, const auto& b) { return a.address.port < b.address.port; });
            if (update_listeners(now, member, Sockets(first, last), registered, pass_)) {
                announce(registered);
            }
        } else if (registered.status.is_starting() && now >= start_ends(registered.port)) {
            // Presume a starting program ready after its timeout even if the agent can't list the
            // listening sockets: any user can open so many that the listing fails.
            registered.status.seen.reset();
            registered.status.has_no_port = false;
            announce(registered);
        }
        next_ = std::min(next_, next_check(now, registered));
    }
}

}  // namespace memberd
