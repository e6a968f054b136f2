#include "membership/local_api/value_reader.hpp"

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

Document ValueReader::value() {
    return tree_of_acceptable(skip());
}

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

}  // namespace memberd::local
