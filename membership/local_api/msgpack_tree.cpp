#include "membership/local_api/msgpack_tree.hpp"

#include <algorithm>
#include <bit>
#include <cstdint>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

namespace memberd::local {

bool ValueReader::is_array() const {
    return (rest_.front() & 0xf0U) == 0x90 || rest_.front() == 0xdc || rest_.front() == 0xdd;
}

bool ValueReader::is_map() const {
    return (rest_.front() & 0xf0U) == 0x80 || rest_.front() == 0xde || rest_.front() == 0xdf;
}

bool ValueReader::is_text() const {
    return (rest_.front() & 0xe0U) == 0xa0 || (rest_.front() >= 0xd9 && rest_.front() <= 0xdb);
}

std::uint64_t ValueReader::enter() {
    const std::uint64_t head = number(1);
    return head < 0xa0 ? head & 0x0f : number(head % 2 == 0 ? 2 : 4);
}

MessageView ValueReader::skip(std::uint64_t count) {
    const MessageView before = rest_;
    for (; count > 0; --count) {
        if (is_text()) {
            text();
        } else if (is_map()) {
            count += 2 * enter();
        } else if (is_array()) {
            count += enter();
        } else if (const std::uint64_t head = number(1); head >= 0xca && head <= 0xd3) {
            pop_bytes(std::size_t{1} << (head & 3U));  // The low bits give a number's size.
        }
    }
    return before.first(before.size() - rest_.size());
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
        const auto same = std::find_if(entries.begin(), entries.end(),
                                       [key](const auto& each) { return each.first == key; });
        if (same == entries.end()) {
            entries.emplace_back(key, value());
        } else {
            same->second = value();
        }
    }
    return result;
}

// NOLINTEND(misc-no-recursion)

std::string_view ValueReader::text() {
    const std::uint64_t head = number(1);
    const MessageView bytes =
        pop_bytes(head < 0xc0 ? head & 0x1f : number(std::size_t{1} << (head - 0xd9)));
    return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

std::uint64_t ValueReader::number(std::size_t size) {
    std::uint64_t result = 0;
    for (const std::uint8_t byte : pop_bytes(size)) {
        result = result << 8U | byte;
    }
    return result;
}

MessageView ValueReader::pop_bytes(std::size_t size) {
    const MessageView bytes = rest_.first(size);
    rest_ = rest_.subspan(size);
    return bytes;
}

Document tree_of_acceptable(MessageView bytes) {
    return ValueReader(bytes).value();
}

}  // namespace memberd::local
