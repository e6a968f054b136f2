// Reads DNS queries and writes answers (RFC 1035, 2782 and 6891), as far as a small authoritative
// server needs it.
//
// The C library parses the queries. It has no functions that write an answer, and ldns can't
// truncate one, is over 20 times slower, and would add 2 MiB to each agent.
//
// Safe on any input. No answer exceeds the caller's size limit.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/wire/endpoint.hpp"

namespace memberd {

using DnsBytes = std::vector<std::uint8_t>;
// The labels of a name, such as {"web", "service", "prod"}.
using DnsName = std::vector<std::string>;

enum class DnsCode : std::uint8_t {
    NoError = 0,
    FormatError = 1,
    ServerFailure = 2,  // SERVFAIL
    NameUnknown = 3,    // NXDOMAIN
    NotImplemented = 4,
    Refused = 5,
    BadVersion = 16,  // of EDNS
};

namespace dns_type {
inline constexpr std::uint16_t kA = 1;
inline constexpr std::uint16_t kNs = 2;
inline constexpr std::uint16_t kSoa = 6;
inline constexpr std::uint16_t kPtr = 12;
inline constexpr std::uint16_t kAaaa = 28;
inline constexpr std::uint16_t kSrv = 33;
inline constexpr std::uint16_t kAny = 255;
}  // namespace dns_type

struct DnsQuery {
    std::uint16_t id = 0;
    std::uint8_t opcode = 0;
    bool wants_recursion = false;
    DnsCode code = DnsCode::NoError;  // why it can't be answered
    DnsName name;                     // in lower case
    std::uint16_t type = 0;
    DnsBytes question;                        // as it was asked, to be repeated in the answer
    std::optional<std::uint16_t> udp_length;  // if it has EDNS: the longest answer over UDP
    bool is_dnssec_ok = false;                // the DO bit, which the answer repeats (RFC 3225)
};

// Returns nothing for a message that the server must ignore: one that is too short, or a response.
std::optional<DnsQuery> parse_dns_query(std::span<const std::uint8_t> bytes);

// "Web.Service.Prod" -> {"web", "service", "prod"}. Returns nothing if it is no DNS name.
std::optional<DnsName> dns_name(std::string_view text);

// The server of a zone, as its SOA record and its NS record name it.
DnsName server_of_zone(const DnsName& zone);

class DnsAnswer {
  public:
    // `bytes_max` is the longest message that may be sent, at least 512.
    DnsAnswer(const DnsQuery& query, std::size_t bytes_max);

    void set_code(DnsCode code) { code_ = code; }

    [[nodiscard]] DnsCode code() const { return code_; }

    // Add a record to the answer section; its name is the one in the question. If it doesn't fit,
    // the answer is marked as truncated, and the client asks again over TCP.
    void add_address(const Endpoint& address);  // A or AAAA; the port doesn't matter
    void add_service(std::uint16_t weight, std::uint16_t port, const DnsName& target);
    void add_name(std::uint16_t type, const DnsName& target);  // NS or PTR
    void add_authority(const DnsName& zone, std::uint32_t serial);

    [[nodiscard]] bool has_answers() const { return answers_ > 0 || is_truncated_; }

    // A record didn't fit, so further ones needn't be tried.
    [[nodiscard]] bool is_truncated() const { return is_truncated_; }

    // Call these after all answers. deny() adds the SOA record for negative caching. A target's
    // address is left out if it doesn't fit.
    void deny(const DnsName& zone, std::uint32_t serial);
    void add_target_address(const DnsName& target, const Endpoint& address);

    DnsBytes finish();

  private:
    void put16(std::size_t number);
    void put32(std::uint32_t number);
    void put_name(const DnsName& name);
    void put_header(std::uint16_t type);
    void put_address(const Endpoint& address);
    void put_authority(const DnsName& zone, std::uint32_t serial);
    // Writes the length before the record's data, or removes the record if it doesn't fit.
    bool end_record(std::size_t start, std::size_t data);

    const DnsQuery& query_;
    std::size_t bytes_max_;
    DnsBytes bytes_;
    DnsCode code_;
    bool is_truncated_ = false;
    std::uint16_t answers_ = 0;
    std::uint16_t authorities_ = 0;
    std::uint16_t additional_ = 0;
};

}  // namespace memberd
