#include "gossip/wire/keyring_report.hpp"

#include "gossip/wire/elements.hpp"

namespace memberd {
namespace {

constexpr std::uint32_t kReportElements = 7;
constexpr std::uint64_t kReportBeganMsMax = INT64_MAX / 1'000'000;  // fits in nanoseconds

void write_report_ids(wire::Writer& writer, const std::vector<std::uint32_t>& ids) {
    writer.array(ids.size());
    for (const std::uint32_t id : ids) {
        writer.unsigned_integer(id);
    }
}

std::vector<std::uint32_t> read_report_ids(wire::Reader& reader, std::uint32_t count_max) {
    std::vector<std::uint32_t> ids(reader.array(count_max));
    for (std::uint32_t& id : ids) {
        id = wire::read_u32(reader);
    }
    return ids;
}

}  // namespace

// A member's key rotation state is encoded as a binary that begins with a zero. Peers tell the
// optional fields of the metadata apart by type, and would misread a plain array as cordons.
void write_keyring_report(wire::Writer& writer, const KeyringReport& report) {
    std::vector<std::uint8_t> bytes{0};
    wire::Writer inner(bytes);
    inner.array(kReportElements);
    inner.unsigned_integer(report.next);
    inner.unsigned_integer(report.began_ms);
    inner.boolean(report.is_ready);
    inner.unsigned_integer(report.ended);
    inner.boolean(report.shares_folder);
    write_report_ids(inner, report.retired);
    write_report_ids(inner, report.forgotten);
    writer.binary(bytes);
}

bool is_keyring_report(Bytes element) {
    const Bytes bytes = wire::Reader(element).binary(kMetadataBytesMax);
    return bytes.size() > kReportElements && bytes[0] == 0;
}

std::optional<KeyringReport> read_keyring_report(Bytes element) {
    if (!is_keyring_report(element)) {
        return std::nullopt;
    }
    wire::Reader reader(wire::Reader(element).binary(kMetadataBytesMax).subspan(1));
    if (reader.array(kElementCountMax) < kReportElements) {
        return std::nullopt;
    }
    KeyringReport report;
    report.next = wire::read_u32(reader);
    report.began_ms = reader.unsigned_integer(kReportBeganMsMax);
    report.is_ready = reader.boolean();
    report.ended = wire::read_u32(reader);
    report.shares_folder = reader.boolean();
    report.retired = read_report_ids(reader, kReportRetiredMax);
    report.forgotten = read_report_ids(reader, kReportForgottenMax);
    return reader.ok() ? std::optional(report) : std::nullopt;
}

}  // namespace memberd
