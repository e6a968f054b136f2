// Reads the fields and list elements of messages. All decoders of gossip/ share these.
//
// If the bytes break a limit of messages.hpp, the reader fails.
#pragma once

#include <cstdint>
#include <string_view>

#include "gossip/wire/messages.hpp"
#include "gossip/wire/msgpack.hpp"

namespace memberd::wire {

std::uint32_t read_u32(Reader& reader);
std::uint64_t read_u64(Reader& reader);
std::string_view read_name(Reader& reader);      // not empty
std::uint64_t read_instance(Reader& reader);     // not 0
std::uint64_t read_generation(Reader& reader);   // 1 to kGenerationMax
std::uint32_t read_incarnation(Reader& reader);  // at most kIncarnationMax

// Reads the header of an array that has at least `known` elements. Returns how many more it has.
// After reading the known ones, pass that number to skip_appended().
std::uint32_t read_head(Reader& reader, std::uint32_t known);
void skip_appended(Reader& reader, std::uint32_t count);

// Read one element of a list. Return false, and fail the reader, if it is invalid.
bool read_element(Reader& reader, std::string_view& name);
bool read_element(Reader& reader, Endpoint& endpoint);
bool read_element(Reader& reader, SuspicionEntry& entry);
bool read_element(Reader& reader, ListingEntry& entry);
bool read_element(Reader& reader, std::uint64_t& key);  // for SyncItemKind::Wanted
bool read_element(Reader& reader, SyncItem& item);
bool read_element(Reader& reader, Update& update);
bool read_element(Reader& reader, EvidenceItem& item);
bool read_element(Reader& reader, ServiceNewsEntry& entry);

// Reads [key, value, key, value, ...], calls `take` with each pair, and returns their number. The
// keys must ascend, and must not be empty.
std::uint32_t read_tags(Reader& reader, const auto& take) {
    const std::uint32_t texts = reader.array(2 * kTagCountMax);
    if (texts % 2 != 0) {
        reader.fail();
    }
    std::string_view previous;
    for (std::uint32_t i = 0; i < texts && reader.ok(); i += 2) {
        const std::string_view key = reader.text(kTagKeyBytesMax);
        const std::string_view value = reader.text(kTagValueBytesMax);
        key <= previous ? reader.fail() : take(key, value);
        previous = key;
    }
    return texts / 2;
}

// Checks all elements of a list. Returns the list in encoded form.
template <typename Stored, typename Element = Stored>
EncodedList<Stored> read_elements(Reader& reader, std::uint32_t count) {
    const std::size_t start = reader.position();
    Element element{};
    for (std::uint32_t i = 0; i < count && reader.ok(); ++i) {
        read_element(reader, element);
    }
    return {reader.since(start), count};
}

}  // namespace memberd::wire
