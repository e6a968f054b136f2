#include "membership/local_api/msgpack_tree.hpp"

#include <algorithm>
#include <bit>
#include <cstdint>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

namespace memberd::local {

MessageView ValueReader::skip(std::uint64_t count) {
    ValueReader ahead = *this;  // The compiler keeps a copy in registers.
    for (; count > 0; --count) {
        if (ahead.is_text()) {
            ahead.text();
        } else if (ahead.is_map()) {
            count += 2 * ahead.enter();
        } else if (ahead.is_array()) {
            count += ahead.enter();
        } else if (const std::uint64_t head = ahead.number(1); head >= 0xca && head <= 0xd3) {
            ahead.pop_bytes(std::size_t{1} << (head & 3U));  // The low bits give a number's size.
        }
    }
    return pop_bytes(rest_.size() - ahead.rest_.size());
}

// NOLINTBEGIN(misc-no-recursion): a message is at most kDepthMax deep
Document ValueReader::value() {
    if (is_text()) {
        return std::string(text());
    }
    return is_map() ? map(enter()) : is_array() ? array(enter()) : scalar(number(1));
}

Document ValueReader::scalar(std::uint64_t head) {
    if (head < 0x80) {
        return head;
    }
    if (head >= 0xe0) {
        return static_cast<std::int64_t>(head) - 0x100;
    }
    if (head >= 0xd0) {
        const std::size_t size = std::size_t{1} << (head - 0xd0);
        const std::size_t unused_bits = 64 - 8 * size;
        const auto value = static_cast<std::int64_t>(number(size) << unused_bits) >> unused_bits;
        // Some libraries write positive numbers in a signed form. All callers expect them unsigned.
        return value < 0 ? Document(value) : Document(static_cast<std::uint64_t>(value));
    }
    if (head >= 0xcc) {
        return number(std::size_t{1} << (head - 0xcc));
    }
    if (head == 0xcb) {
        return std::bit_cast<double>(number(8));
    }
    if (head == 0xca) {
        return static_cast<double>(std::bit_cast<float>(static_cast<std::uint32_t>(number(4))));
    }
    return head == 0xc0 ? Document() : Document(head == 0xc3);
}

Document ValueReader::array(std::uint64_t count) {
    Document result(Document::value_t::array);
    auto& elements = result.get_ref<Document::array_t&>();
    elements.reserve(count);
    while (elements.size() < count) {
        elements.push_back(value());
    }
    return result;
}

Document ValueReader::map(std::uint64_t count) {
    Document result(Document::value_t::object);
    auto& entries = result.get_ref<Document::object_t&>();
    entries.reserve(count);
    for (; count > 0; --count) {
        const std::string_view key = text();
        const auto same =
            std::ranges::find_if(entries, [key](const auto& each) { return each.first == key; });
        if (same == entries.end()) {
            entries.emplace_back(key, value());
        } else {
            same->second = value();
        }
    }
    return result;
}

// NOLINTEND(misc-no-recursion)

Document tree_of_acceptable(MessageView bytes) {
    return ValueReader(bytes).value();
}

}  // namespace memberd::local
