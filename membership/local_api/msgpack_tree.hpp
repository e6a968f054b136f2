// Reads MessagePack that is_acceptable() has checked, with all its lengths, types and its depth.
//
// With the SAX parser of nlohmann-json, memberctl needed over a tenth longer in large clusters.
// msgpack-c would be a further package for each user of the client library.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "membership/document.hpp"
#include "membership/msgpack_scan.hpp"

namespace memberd::local {

// Reads one value after the other. Each function requires that there is a next value.
// The small ones are inline, because they run for each value of a long list.
class ValueReader {
  public:
    // The bytes must outlive the reader.
    explicit ValueReader(MessageView acceptable) : rest_(acceptable) {}

    [[nodiscard]] bool is_array() const {
        return (rest_.front() & 0xf0U) == 0x90 || rest_.front() == 0xdc || rest_.front() == 0xdd;
    }

    [[nodiscard]] bool is_map() const {
        return (rest_.front() & 0xf0U) == 0x80 || rest_.front() == 0xde || rest_.front() == 0xdf;
    }

    [[nodiscard]] bool is_text() const {
        return (rest_.front() & 0xe0U) == 0xa0 || (rest_.front() >= 0xd9 && rest_.front() <= 0xdb);
    }

    // The same Document as Document::from_msgpack() makes, several times faster. That function lets
    // each map grow entry by entry, and an ordered map that grows copies all that it holds, such as
    // a member's instances. Here each map and array gets its size first.
    Document value();

    // Steps into an array or a map, and returns the number of its elements or entries.
    std::uint64_t enter() {
        const std::uint64_t head = number(1);
        return head < 0xa0 ? head & 0x0f : number(head % 2 == 0 ? 2 : 4);
    }

    // Requires a string, such as the key of a map.
    std::string_view text() {
        const std::uint64_t head = number(1);
        const MessageView bytes =
            pop_bytes(head < 0xc0 ? head & 0x1f : number(std::size_t{1} << (head - 0xd9)));
        return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
    }

    // Returns the bytes of the next `count` values, without decoding them.
    MessageView skip(std::uint64_t count = 1);

  private:
    Document scalar(std::uint64_t head);
    Document array(std::uint64_t count);
    Document map(std::uint64_t count);

    std::uint64_t number(std::size_t size) {
        std::uint64_t result = 0;
        for (const std::uint8_t byte : pop_bytes(size)) {
            result = result << 8U | byte;
        }
        return result;
    }

    MessageView pop_bytes(std::size_t size) {
        const MessageView bytes = rest_.first(size);
        rest_ = rest_.subspan(size);
        return bytes;
    }

    MessageView rest_;
};

Document tree_of_acceptable(MessageView bytes);

}  // namespace memberd::local
