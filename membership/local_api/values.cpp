#include "membership/local_api/values.hpp"

#include <string>

#include "membership/local_api/msgpack_tree.hpp"

namespace memberd::local {

Document as_document(PackedValue value) {
    return tree_of_acceptable(value.bytes);
}

std::optional<std::string_view> text_in(const Document& value) {
    const auto* const text = value.get_ptr<const std::string*>();
    return text == nullptr ? std::nullopt : std::optional<std::string_view>(*text);
}

std::optional<std::string_view> text_in(PackedValue value) {
    ValueReader reader(value.bytes);
    return reader.is_text() ? std::optional(reader.text()) : std::nullopt;
}

const Document::array_t* elements_in(const Document& value) {
    return value.get_ptr<const Document::array_t*>();
}

std::optional<std::vector<PackedValue>> elements_in(PackedValue value) {
    ValueReader reader(value.bytes);
    if (!reader.is_array()) {
        return std::nullopt;
    }
    std::vector<PackedValue> elements(reader.enter());
    for (PackedValue& element : elements) {
        element.bytes = reader.skip();
    }
    return elements;
}

const Document::object_t* entries_in(const Document& value) {
    return value.get_ptr<const Document::object_t*>();
}

std::optional<PackedEntries> entries_in(PackedValue value) {
    ValueReader reader(value.bytes);
    if (!reader.is_map()) {
        return std::nullopt;
    }
    PackedEntries entries(reader.enter());
    for (auto& [key, each] : entries) {
        key = reader.text();
        each.bytes = reader.skip();
    }
    return entries;
}

}  // namespace memberd::local
