// Finds the byte ranges of values in MessagePack that is_acceptable() has checked. nlohmann-json
// gives no ranges, and msgpack-c would be a further package for users of the client library.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "membership/local_api/msgpack_tree.hpp"

namespace memberd::local {

// Reads one value after the other. Each function requires that there is a next value.
class ValueReader {
  public:
    // The bytes must outlive the reader.
    explicit ValueReader(MessageView acceptable) : rest_(acceptable) {}

    [[nodiscard]] bool is_array() const;
    [[nodiscard]] bool is_map() const;

    Document value();
    // Steps into an array or a map, and returns the number of its elements or entries.
    std::uint64_t enter();
    // Requires a string, such as the key of a map.
    std::string_view text();
    // Returns the bytes of the next `count` values, without decoding them.
    MessageView skip(std::uint64_t count = 1);

  private:
    [[nodiscard]] bool is_text() const;
    std::uint64_t number(std::size_t size);
    MessageView pop_bytes(std::size_t size);

    MessageView rest_;
};

}  // namespace memberd::local
