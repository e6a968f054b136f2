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
class ValueReader {
  public:
    // The bytes must outlive the reader.
    explicit ValueReader(MessageView acceptable) : rest_(acceptable) {}

    [[nodiscard]] bool is_array() const;
    [[nodiscard]] bool is_map() const;
    [[nodiscard]] bool is_text() const;

    // The same Document as Document::from_msgpack() makes, several times faster. That function lets
    // each map grow entry by entry, and an ordered map that grows copies all that it holds, such as
    // a member's instances. Here each map and array gets its size first.
    Document value();
    // Steps into an array or a map, and returns the number of its elements or entries.
    std::uint64_t enter();
    // Requires a string, such as the key of a map.
    std::string_view text();
    // Returns the bytes of the next `count` values, without decoding them.
    MessageView skip(std::uint64_t count = 1);

  private:
    Document scalar(std::uint64_t head);
    Document array(std::uint64_t count);
    Document map(std::uint64_t count);
    std::uint64_t number(std::size_t size);
    MessageView pop_bytes(std::size_t size);

    MessageView rest_;
};

Document tree_of_acceptable(MessageView bytes);

}  // namespace memberd::local
