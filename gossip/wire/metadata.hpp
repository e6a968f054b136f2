// The metadata of a member: what it says about itself, such as its address and tags.
//
// Members compare metadata by its bytes, so they forward a peer's metadata without re-encoding it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/members/member.hpp"
#include "gossip/wire/cordon.hpp"
#include "gossip/wire/endpoint.hpp"
#include "gossip/wire/keyring_report.hpp"
#include "gossip/wire/msgpack.hpp"
#include "gossip/wire/transport.hpp"

namespace memberd {

struct Metadata {
    std::string name;
    std::uint64_t instance = 0;  // the boot id
    Endpoint endpoint;
    std::string zone;
    std::uint32_t weight_milli = 1000;  // thousandths
    Health health = Health::Ready;
    bool restarting = false;  // it has announced a restart, so observers ignore its silence
    std::vector<std::pair<std::string, std::string>> tags;  // sorted by key, keys distinct
    std::uint32_t key_id = 0;                               // of the encryption key in use; 0: none
    std::vector<std::uint32_t> accepted_keys = {};          // ids; empty: none
    std::string trouble = {};  // what is wrong, such as "loses many packets"; usually empty
    // The configured weight, if `weight_milli` differs from it to even out shares of keys; else 0.
    std::uint32_t set_weight_milli = 0;
    std::vector<Cordon> cordons = {};  // those that this member announces
    // Whether the member can save a new encryption key. Nothing: it uses no keys.
    std::optional<bool> takes_keys = {};
    // True for an embedded member, whose one process both gossips and runs its services. So if its
    // address refuses connections, peers know that all its service instances have ended.
    bool is_program = false;
    // The member's state in key rotations. Nothing: it uses no keys.
    std::optional<KeyringReport> keyring = {};
    // Changes when the member's machine reboots. Its highest bit is set; 0: unknown.
    std::uint64_t machine_boot = 0;
    // The member's version of memberd, such as "1.2.0", for operators and for the seed that admits
    // it. Empty if the metadata has no room left.
    std::string version = {};

    bool operator==(const Metadata&) const = default;
};

// Metadata that points into the bytes that it was read from.
struct MetadataView {
    std::string_view name;
    std::uint64_t instance = 0;
    Endpoint endpoint;
    std::string_view zone;
    std::uint32_t weight_milli = 0;
    Health health = Health::Ready;
    bool restarting = false;
    Bytes tags;  // for wire::read_tags()
    std::uint32_t tag_count = 0;
    std::uint32_t key_id = 0;
    Bytes accepted_keys;  // four bytes each
    std::string_view trouble;
    std::uint32_t set_weight_milli = 0;
    Bytes cordons;  // for read_cordons()
    std::optional<bool> takes_keys;
    bool is_program = false;
    Bytes keyring;  // for read_keyring_report()
    std::uint64_t machine_boot = 0;
    std::string_view version;
};

// Appends the encoded metadata to the buffer (PROTOCOL.md, "Metadata"). Requires
// is_valid(metadata).
void encode_metadata(const Metadata& metadata, std::vector<std::uint8_t>& buffer);
// True if the metadata is within the limits of messages.hpp.
bool is_valid(const Metadata& metadata);
// True if any version would fit into this encoded metadata, which has none.
bool has_room_for_version(Bytes encoded);

// Reads and checks one member's metadata without allocation. Returns false, and fails the reader,
// if it is invalid. Accepts elements that a later version has added at the end. They stay part of
// the bytes, so members of both versions get the same hash.
bool read_metadata(wire::Reader& reader, MetadataView& metadata);

// Returns nothing unless the bytes are exactly one member's valid metadata.
std::optional<Metadata> decode_metadata(Bytes bytes);

// The key of a member: the XXH3 hash of its name. Digests, sync and the observer rings use it.
std::uint64_t name_key(std::string_view name);

}  // namespace memberd
