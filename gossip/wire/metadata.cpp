#include "gossip/wire/metadata.hpp"

#include <algorithm>

#include <xxhash.h>

#include "gossip/wire/elements.hpp"
#include "gossip/wire/messages.hpp"

namespace memberd {
namespace {

constexpr std::uint32_t kMetadataElements = 8;

std::uint64_t from_big_endian(Bytes bytes) {
    std::uint64_t value = 0;
    for (const std::uint8_t byte : bytes) {
        value = value << 8U | byte;
    }
    return value;
}

void add_big_endian(std::vector<std::uint8_t>& bytes, std::uint64_t value, std::size_t size) {
    while (size-- > 0) {
        bytes.push_back(static_cast<std::uint8_t>(value >> (8 * size)));
    }
}

// The optional fields of a member's metadata follow its tags, and are recognised by type, not by
// position. A binary of four bytes is the id of the encryption key in use.
constexpr std::size_t kKeyIdBytes = 4;
constexpr std::array<std::uint8_t, 2> kKeyIdHead{0xc4, kKeyIdBytes};

std::uint32_t key_id_of(Bytes element) {
    if (element.size() != kKeyIdHead.size() + kKeyIdBytes ||
        !std::equal(kKeyIdHead.begin(), kKeyIdHead.end(), element.begin())) {
        return 0;
    }
    return static_cast<std::uint32_t>(from_big_endian(element.subspan(kKeyIdHead.size())));
}

// An optional metadata field lists the accepted encryption keys if it is a binary with a count byte
// and that many key ids. Returns the ids; empty for any other field.
Bytes accepted_keys_in(Bytes element) {
    constexpr std::size_t kHead = 3;
    const bool is_list = element.size() > kHead && element[0] == kKeyIdHead[0] && element[2] > 0 &&
                         element.size() == kHead + kKeyIdBytes * element[2];
    return is_list ? element.subspan(kHead) : Bytes();
}

// The only optional metadata field that is a text tells operators what is wrong with the member.
// Returns that text; empty for any other field.
std::string_view text_of(Bytes element) {
    wire::Reader reader(element);
    const std::string_view text = reader.text(kTroubleBytesMax);
    return reader.ok() ? text : std::string_view();
}

// The configured weight is the only number after the tags.
std::uint32_t set_weight_in(Bytes element) {
    wire::Reader reader(element);
    const std::uint64_t weight = reader.unsigned_integer(kWeightMilliMax);
    return reader.ok() ? static_cast<std::uint32_t>(weight) : 0;
}

// The cordons are the only array after the tags.
bool is_array(Bytes element) {
    wire::Reader reader(element);
    reader.array(kCordonCountMax);
    return reader.ok();
}

// A nil among the metadata's optional fields marks a member that is embedded in an application.
bool is_nil(Bytes element) {
    return wire::Reader(element).nil();
}

// A bool among the metadata's optional fields says whether the member can save new encryption keys.
std::optional<bool> bool_in(Bytes element) {
    wire::Reader reader(element);
    const bool value = reader.boolean();
    return reader.ok() ? std::optional(value) : std::nullopt;
}

// The id of the machine's boot is an optional metadata field: a binary of 8 bytes. Its highest bit
// is set, to tell it from a keyring report, which is a binary that begins with the byte 0.
constexpr std::size_t kMachineBootBytes = 8;
constexpr std::uint64_t kMachineBootMark = std::uint64_t{1} << 63U;

std::uint64_t machine_boot_in(Bytes element) {
    const std::uint64_t boot = from_big_endian(wire::Reader(element).binary(kMachineBootBytes));
    return (boot & kMachineBootMark) != 0 ? boot : 0;
}

// memberd's version is encoded as a binary that begins with 'v'. It can't be a text, because peers
// read any optional text field as `trouble`, and show it to operators as a fault.
constexpr std::uint8_t kVersionMark = 'v';
constexpr std::size_t kVersionBytesMax = 64;

std::string_view version_in(Bytes element) {
    const Bytes bytes = wire::Reader(element).binary(kVersionBytesMax);
    const auto is_printable = [](std::uint8_t byte) { return byte > ' ' && byte <= '~'; };
    return !bytes.empty() && bytes[0] == kVersionMark && std::ranges::all_of(bytes, is_printable)
               ? std::string_view(reinterpret_cast<const char*>(bytes.data()) + 1, bytes.size() - 1)
               : std::string_view();
}

void write_keys(wire::Writer& writer, const Metadata& metadata) {
    std::vector<std::uint8_t> bytes;
    add_big_endian(bytes, metadata.key_id, kKeyIdBytes);
    writer.binary(bytes);
    if (!metadata.accepted_keys.empty()) {
        bytes = {static_cast<std::uint8_t>(metadata.accepted_keys.size())};
        for (const std::uint32_t id : metadata.accepted_keys) {
            add_big_endian(bytes, id, kKeyIdBytes);
        }
        writer.binary(bytes);
    }
}

void write_metadata(const Metadata& metadata,
                    std::string_view version,
                    std::vector<std::uint8_t>& buffer) {
    wire::Writer writer(buffer);
    const std::size_t key_elements = metadata.key_id == 0             ? 0
                                     : metadata.accepted_keys.empty() ? 1
                                                                      : 2;
    writer.array(kMetadataElements + key_elements + (metadata.trouble.empty() ? 0 : 1) +
                 (metadata.set_weight_milli == 0 ? 0 : 1) + (metadata.cordons.empty() ? 0 : 1) +
                 (metadata.takes_keys ? 1 : 0) + (metadata.is_program ? 1 : 0) +
                 (metadata.keyring ? 1 : 0) + (metadata.machine_boot == 0 ? 0 : 1) +
                 (version.empty() ? 0 : 1));
    writer.text(metadata.name);
    writer.unsigned_integer(metadata.instance);
    writer.binary(to_bytes(metadata.endpoint));
    writer.text(metadata.zone);
    writer.unsigned_integer(metadata.weight_milli);
    writer.unsigned_integer(static_cast<std::uint8_t>(metadata.health));
    writer.boolean(metadata.restarting);
    writer.array(2 * metadata.tags.size());
    for (const auto& [key, value] : metadata.tags) {
        writer.text(key);
        writer.text(value);
    }
    if (metadata.key_id != 0) {
        write_keys(writer, metadata);
    }
    if (!metadata.trouble.empty()) {
        writer.text(metadata.trouble);
    }
    if (metadata.set_weight_milli != 0) {
        writer.unsigned_integer(metadata.set_weight_milli);
    }
    if (!metadata.cordons.empty()) {
        write_cordons(writer, metadata.cordons);
    }
    if (metadata.takes_keys) {
        writer.boolean(*metadata.takes_keys);
    }
    if (metadata.is_program) {
        writer.nil();
    }
    if (metadata.keyring) {
        write_keyring_report(writer, *metadata.keyring);
    }
    if (metadata.machine_boot != 0) {
        std::vector<std::uint8_t> boot;
        add_big_endian(boot, metadata.machine_boot, kMachineBootBytes);
        writer.binary(boot);
    }
    if (!version.empty()) {
        std::vector<std::uint8_t> marked(1 + version.size(), kVersionMark);
        std::ranges::copy(version, marked.begin() + 1);
        writer.binary(marked);
    }
}

}  // namespace

void encode_metadata(const Metadata& metadata, std::vector<std::uint8_t>& buffer) {
    const std::size_t start = buffer.size();
    write_metadata(metadata, metadata.version, buffer);
    // Metadata that is too large omits the version, so that the tags may use all the room.
    if (buffer.size() - start > kMetadataBytesMax) {
        buffer.resize(start);
        write_metadata(metadata, "", buffer);
    }
}

bool is_valid(const Metadata& metadata) {
    std::vector<std::uint8_t> bytes;
    encode_metadata(metadata, bytes);
    const std::optional<Metadata> decoded = decode_metadata(bytes);
    return decoded && decoded->cordons == metadata.cordons;  // The decoder skips invalid cordons.
}

bool has_room_for_version(Bytes encoded) {
    // The binary has a head of two bytes, and a 16th element adds two to the head of the array.
    constexpr std::size_t kFieldHeadBytesMax = 4;
    return encoded.size() + kFieldHeadBytesMax + kVersionBytesMax <= kMetadataBytesMax;
}

bool read_metadata(wire::Reader& reader, MetadataView& metadata) {
    const std::size_t start = reader.position();
    const std::uint32_t appended = wire::read_head(reader, kMetadataElements);
    metadata.name = wire::read_name(reader);
    metadata.instance = wire::read_instance(reader);
    wire::read_element(reader, metadata.endpoint);
    metadata.zone = reader.text(kZoneBytesMax);
    metadata.weight_milli = static_cast<std::uint32_t>(reader.unsigned_integer(kWeightMilliMax));
    metadata.health =
        static_cast<Health>(reader.unsigned_integer(static_cast<std::uint8_t>(Health::Unhealthy)));
    metadata.restarting = reader.boolean();
    const std::size_t tags_start = reader.position();
    metadata.tag_count = wire::read_tags(reader, [](std::string_view, std::string_view) {});
    metadata.tags = reader.since(tags_start);
    for (std::uint32_t i = 0; i < appended && reader.ok(); ++i) {
        const Bytes element = reader.skip();
        if (const std::uint32_t id = key_id_of(element)) {
            metadata.key_id = id;
        } else if (const Bytes accepted = accepted_keys_in(element); !accepted.empty()) {
            metadata.accepted_keys = accepted;
        } else if (const std::string_view text = text_of(element); !text.empty()) {
            metadata.trouble = text;
        } else if (const std::uint32_t weight = set_weight_in(element)) {
            metadata.set_weight_milli = weight;
        } else if (is_array(element)) {
            metadata.cordons = element;
        } else if (const auto takes_keys = bool_in(element)) {
            metadata.takes_keys = takes_keys;
        } else if (is_nil(element)) {
            metadata.is_program = true;
        } else if (is_keyring_report(element)) {
            metadata.keyring = element;
        } else if (const std::uint64_t boot = machine_boot_in(element)) {
            metadata.machine_boot = boot;
        } else if (const std::string_view version = version_in(element); !version.empty()) {
            metadata.version = version;
        }
    }
    if (reader.since(start).size() > kMetadataBytesMax) {
        reader.fail();
    }
    return reader.ok();
}

std::optional<Metadata> decode_metadata(Bytes bytes) {
    wire::Reader reader(bytes);
    MetadataView view;
    if (!read_metadata(reader, view) || !reader.at_end()) {
        return std::nullopt;
    }
    Metadata metadata{std::string(view.name),
                      view.instance,
                      view.endpoint,
                      std::string(view.zone),
                      view.weight_milli,
                      view.health,
                      view.restarting,
                      {},
                      view.key_id,
                      {},
                      std::string(view.trouble),
                      view.set_weight_milli,
                      read_cordons(view.cordons).value_or(std::vector<Cordon>()),
                      view.takes_keys,
                      view.is_program,
                      read_keyring_report(view.keyring),
                      view.machine_boot,
                      std::string(view.version)};
    for (std::size_t at = 0; at < view.accepted_keys.size(); at += kKeyIdBytes) {
        const Bytes id = view.accepted_keys.subspan(at, kKeyIdBytes);
        metadata.accepted_keys.push_back(static_cast<std::uint32_t>(from_big_endian(id)));
    }
    wire::Reader tags(view.tags);
    metadata.tags.reserve(view.tag_count);
    wire::read_tags(tags, [&](auto key, auto value) { metadata.tags.emplace_back(key, value); });
    return metadata;
}

std::uint64_t name_key(std::string_view name) {
    return XXH3_64bits(name.data(), name.size());
}

}  // namespace memberd
