// The IP address and port where a member listens.
//
// Only numeric addresses: membership/os/resolver.hpp resolves names. IPv4 addresses are stored
// in their IPv6-mapped form, so that both kinds compare and hash in the same way.
#pragma once

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "detector/base/random.hpp"

namespace memberd {

struct Endpoint {
    std::array<std::uint8_t, 16> ip{};  // network order; ::ffff:a.b.c.d for IPv4
    std::uint16_t port = 0;

    auto operator<=>(const Endpoint&) const = default;

    // True if a peer can connect to this endpoint: a unicast address, and a port other than 0. That
    // includes 240.0.0.0/4, which some Kubernetes clusters give to pods.
    [[nodiscard]] bool is_usable() const;
    [[nodiscard]] bool is_ipv4() const;
    [[nodiscard]] bool is_loopback() const;
    [[nodiscard]] bool is_wildcard() const;
};

// "192.0.2.1:7747" or "[2001:db8::1]:7747", in the standard form of RFC 5952.
std::string to_string(const Endpoint& endpoint);
// "192.0.2.1" or "2001:db8::1".
std::string ip_text(const Endpoint& endpoint);

// As in messages: 16 bytes for the IP address, 2 for the port.
inline constexpr std::size_t kEndpointBytes = 18;
std::array<std::uint8_t, kEndpointBytes> to_bytes(const Endpoint& endpoint);
// Requires kEndpointBytes bytes.
Endpoint endpoint_of(std::span<const std::uint8_t> bytes);

// Requires the 4 bytes of an IPv4 address, or the 16 of an IPv6 address.
Endpoint endpoint_at_ip(std::span<const std::uint8_t> ip, std::uint16_t port = 0);

// Reads "192.0.2.1" or "2001:db8::1".
std::optional<Endpoint> parse_ip(std::string_view text, std::uint16_t port = 0);

// Reads "192.0.2.1:7747" or "[2001:db8::1]:7747". Nothing for a host name, no port, or port 0.
std::optional<Endpoint> parse_endpoint(std::string_view text);

// A host and a port as text. The host may be a name.
struct HostPort {
    std::string host;
    std::uint16_t port = 0;

    bool operator==(const HostPort&) const = default;
};

// Splits "HOST:PORT" or "[HOST]:PORT". The host may be empty, the port 0. Nothing without a port.
std::optional<HostPort> split_host_port(std::string_view text);

struct EndpointHash {
    std::size_t operator()(const Endpoint& endpoint) const {
        std::uint64_t words[2];
        static_assert(sizeof words == sizeof endpoint.ip);
        __builtin_memcpy(words, endpoint.ip.data(), sizeof words);
        return static_cast<std::size_t>(mix64(words[0] ^ mix64(words[1] ^ endpoint.port)));
    }
};

}  // namespace memberd
