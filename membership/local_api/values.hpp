// Gives the reader of fields.hpp the same access to a value of a Document and to one that is still
// MessagePack. So a struct is read straight from the agent's message.
#pragma once

#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "membership/document.hpp"
#include "membership/msgpack_scan.hpp"

namespace memberd::local {

// One whole value within bytes that is_acceptable() has checked, or that PageJoiner has joined.
struct PackedValue {
    MessageView bytes;
};

using PackedEntries = std::vector<std::pair<std::string_view, PackedValue>>;

inline const Document& as_document(const Document& value) {
    return value;
}

Document as_document(PackedValue value);

// Each returns nothing if the value has another type. The results point into the value.
std::optional<std::string_view> text_in(const Document& value);
std::optional<std::string_view> text_in(PackedValue value);
const Document::array_t* elements_in(const Document& value);
std::optional<std::vector<PackedValue>> elements_in(PackedValue value);
const Document::object_t* entries_in(const Document& value);
std::optional<PackedEntries> entries_in(PackedValue value);

}  // namespace memberd::local
