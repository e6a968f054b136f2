#include "membership/servers/dns/dns_message.hpp"

#include <algorithm>
#include <arpa/nameser.h>
#include <array>

namespace memberd {
namespace {

constexpr std::size_t kHeaderBytes = 12;
constexpr std::size_t kLabelBytesMax = 63;
constexpr std::size_t kDnsNameBytesMax = 255;
constexpr std::size_t kOptBytes = 11;
constexpr std::uint16_t kInternet = 1;
constexpr std::uint16_t kOpt = 41;
constexpr std::uint32_t kTtlSeconds = 1;
constexpr std::uint16_t kNameOfQuestion = 0xc000 | kHeaderBytes;  // a compression pointer
constexpr std::uint32_t kDnssecOk = 0x8000;  // the DO bit, in the TTL of an OPT record

char lower(std::uint8_t byte) {
    return static_cast<char>(byte >= 'A' && byte <= 'Z' ? byte | 0x20 : byte);
}

// Reads the OPT record (RFC 6891), if there is one. Returns what is wrong with it.
DnsCode read_edns(ns_msg& message, DnsQuery& query) {
    DnsCode code = DnsCode::NoError;
    ns_rr record;
    for (int i = 0; i < ns_msg_count(message, ns_s_ar); ++i) {
        if (ns_parserr(&message, ns_s_ar, i, &record) != 0 ||
            (record.type == kOpt && query.udp_length)) {
            return DnsCode::FormatError;
        }
        if (record.type == kOpt) {
            query.udp_length = record.rr_class;
            query.is_dnssec_ok = (record.ttl & kDnssecOk) != 0;
            code = (record.ttl >> 16U & 0xffU) == 0 ? DnsCode::NoError : DnsCode::BadVersion;
        }
    }
    return code;
}

// Reads the only question. Returns why the server can't answer it.
DnsCode read_question(const ns_msg& message, DnsQuery& query) {
    const std::uint8_t* const begin = ns_msg_base(message) + kHeaderBytes;
    std::array<std::uint8_t, NS_MAXCDNAME> name{};
    const int size =
        ns_name_unpack(ns_msg_base(message), ns_msg_end(message), begin, name.data(), name.size());
    if (ns_msg_count(message, ns_s_qd) != 1 || size < 0) {
        return DnsCode::FormatError;
    }
    std::uint8_t* label = name.data();
    for (; *label != 0; label += 1 + *label) {
        std::string& text = query.name.emplace_back(*label, '\0');
        std::transform(label + 1, label + 1 + *label, text.begin(), lower);
    }
    // ns_initparse() has checked that a type and a class follow the name.
    query.question.assign(name.data(), label + 1);
    query.question.insert(query.question.end(), begin + size, begin + size + NS_QFIXEDSZ);
    query.type = static_cast<std::uint16_t>(ns_get16(begin + size));
    return ns_get16(begin + size + 2) == kInternet ? DnsCode::NoError : DnsCode::Refused;
}

// The size without the padding that some clients append, which ns_initparse() would refuse.
int unpadded_size(std::span<const std::uint8_t> bytes) {
    int size = kHeaderBytes;
    for (const ns_sect section : {ns_s_qd, ns_s_an, ns_s_ns, ns_s_ar}) {
        const auto count = static_cast<int>(ns_get16(&bytes[4 + 2 * std::size_t{section}]));
        size += std::max(
            0, ns_skiprr(bytes.data() + size, bytes.data() + bytes.size(), section, count));
    }
    return size;
}

}  // namespace

std::optional<DnsQuery> parse_dns_query(std::span<const std::uint8_t> bytes) {
    // A malformed query gets an answer too, so this reads the header without ns_initparse().
    constexpr unsigned kIsAnswer = 0x80;
    if (bytes.size() < kHeaderBytes || (bytes[2] & kIsAnswer) != 0) {
        return std::nullopt;
    }
    DnsQuery query;
    query.id = static_cast<std::uint16_t>(ns_get16(bytes.data()));
    query.opcode = static_cast<std::uint8_t>(bytes[2] >> 3U & 15U);
    query.wants_recursion = (bytes[2] & 1U) != 0;
    query.code = DnsCode::FormatError;
    if (ns_msg message; ns_initparse(bytes.data(), unpadded_size(bytes), &message) == 0) {
        const DnsCode of_edns = read_edns(message, query);
        const DnsCode of_question = read_question(message, query);
        query.code = of_edns == DnsCode::NoError ? of_question : of_edns;
    }
    query.code = query.opcode == ns_o_query ? query.code : DnsCode::NotImplemented;
    return query;
}

std::optional<DnsName> dns_name(std::string_view text) {
    DnsName name(1);
    for (const char c : text) {
        if (c == '.') {
            name.emplace_back();
        } else {
            name.back() += lower(static_cast<std::uint8_t>(c));
        }
    }
    const bool is_valid = std::ranges::all_of(name, [](const std::string& label) {
        return !label.empty() && label.size() <= kLabelBytesMax;
    });
    return is_valid && text.size() + 2 <= kDnsNameBytesMax ? std::optional(name) : std::nullopt;
}

DnsName server_of_zone(const DnsName& zone) {
    DnsName server{"ns"};
    server.append_range(zone);
    return server;
}

DnsAnswer::DnsAnswer(const DnsQuery& query, std::size_t bytes_max)
    : query_(query),
      bytes_max_(bytes_max),
      bytes_(kHeaderBytes),
      code_(query.code) {
    bytes_.append_range(query.question);
    if (query.udp_length) {
        bytes_max_ -= kOptBytes;
    }
}

void DnsAnswer::put16(std::size_t number) {
    bytes_.push_back(static_cast<std::uint8_t>(number >> 8U & 0xffU));
    bytes_.push_back(static_cast<std::uint8_t>(number & 0xffU));
}

void DnsAnswer::put32(std::uint32_t number) {
    put16(number >> 16U);
    put16(number & 0xffffU);
}

void DnsAnswer::put_name(const DnsName& name) {
    for (const std::string& label : name) {
        bytes_.push_back(static_cast<std::uint8_t>(label.size()));
        bytes_.append_range(label);
    }
    bytes_.push_back(0);
}

// Writes a DNS record's type, class and TTL, and a data length that end_record() fills in.
void DnsAnswer::put_header(std::uint16_t type) {
    put16(type);
    put16(kInternet);
    put32(kTtlSeconds);
    put16(0);
}

bool DnsAnswer::end_record(std::size_t start, std::size_t data) {
    if (bytes_.size() > bytes_max_) {
        bytes_.resize(start);
        return false;
    }
    const std::size_t length = bytes_.size() - data;
    bytes_[data - 2] = static_cast<std::uint8_t>(length >> 8U);
    bytes_[data - 1] = static_cast<std::uint8_t>(length & 0xffU);
    return true;
}

void DnsAnswer::put_address(const Endpoint& address) {
    bytes_.insert(bytes_.end(), address.ip.begin() + (address.is_ipv4() ? 12 : 0),
                  address.ip.end());
}

void DnsAnswer::add_address(const Endpoint& address) {
    const std::size_t start = bytes_.size();
    put16(kNameOfQuestion);
    put_header(address.is_ipv4() ? dns_type::kA : dns_type::kAaaa);
    const std::size_t data = bytes_.size();
    put_address(address);
    end_record(start, data) ? ++answers_ : is_truncated_ = true;
}

void DnsAnswer::add_service(std::uint16_t weight, std::uint16_t port, const DnsName& target) {
    const std::size_t start = bytes_.size();
    put16(kNameOfQuestion);
    put_header(dns_type::kSrv);
    const std::size_t data = bytes_.size();
    put16(0);  // All have the same priority.
    put16(weight);
    put16(port);
    put_name(target);
    end_record(start, data) ? ++answers_ : is_truncated_ = true;
}

void DnsAnswer::add_name(std::uint16_t type, const DnsName& target) {
    const std::size_t start = bytes_.size();
    put16(kNameOfQuestion);
    put_header(type);
    const std::size_t data = bytes_.size();
    put_name(target);
    end_record(start, data) ? ++answers_ : is_truncated_ = true;
}

void DnsAnswer::put_authority(const DnsName& zone, std::uint32_t serial) {
    DnsName person{"hostmaster"};
    person.append_range(zone);
    put_name(server_of_zone(zone));
    put_name(person);
    put32(serial);
    for (const std::uint32_t duration : {60U, 10U, 60U, kTtlSeconds}) {
        put32(duration);  // refresh, retry, expire, and the TTL of a denial
    }
}

void DnsAnswer::add_authority(const DnsName& zone, std::uint32_t serial) {
    const std::size_t start = bytes_.size();
    put16(kNameOfQuestion);
    put_header(dns_type::kSoa);
    const std::size_t data = bytes_.size();
    put_authority(zone, serial);
    end_record(start, data) ? ++answers_ : is_truncated_ = true;
}

void DnsAnswer::deny(const DnsName& zone, std::uint32_t serial) {
    const std::size_t start = bytes_.size();
    put_name(zone);
    put_header(dns_type::kSoa);
    const std::size_t data = bytes_.size();
    put_authority(zone, serial);
    authorities_ = end_record(start, data) ? 1 : 0;
}

void DnsAnswer::add_target_address(const DnsName& target, const Endpoint& address) {
    const std::size_t start = bytes_.size();
    put_name(target);
    put_header(address.is_ipv4() ? dns_type::kA : dns_type::kAaaa);
    const std::size_t data = bytes_.size();
    put_address(address);
    additional_ = static_cast<std::uint16_t>(additional_ + (end_record(start, data) ? 1 : 0));
}

DnsBytes DnsAnswer::finish() {
    const auto code = static_cast<unsigned>(code_);
    if (query_.udp_length) {
        constexpr std::size_t kUdpLengthMax = 1232;
        bytes_.push_back(0);
        put16(kOpt);
        put16(kUdpLengthMax);
        put32((code >> 4U) << 24U | (query_.is_dnssec_ok ? kDnssecOk : 0));
        put16(0);
        ++additional_;
    }
    constexpr unsigned kAnswer = 0x8000;
    constexpr unsigned kAuthoritative = 0x0400;
    constexpr unsigned kTruncated = 0x0200;
    constexpr unsigned kRecursionAsked = 0x0100;
    const bool is_ours = code_ == DnsCode::NoError || code_ == DnsCode::NameUnknown;
    const unsigned flags = kAnswer | unsigned{query_.opcode} << 11U |
                           (is_ours ? kAuthoritative : 0) | (is_truncated_ ? kTruncated : 0) |
                           (query_.wants_recursion ? kRecursionAsked : 0) | (code & 15U);
    DnsBytes header;
    header.swap(bytes_);
    for (const std::size_t number :
         {std::size_t{query_.id}, std::size_t{flags},
          std::size_t{query_.question.empty() ? 0U : 1U}, std::size_t{answers_},
          std::size_t{authorities_}, std::size_t{additional_}}) {
        put16(number);
    }
    std::ranges::copy(bytes_, header.begin());
    return header;
}

}  // namespace memberd
