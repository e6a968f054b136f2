// Reads and writes MessagePack for messages between members. Safe for bytes from unknown senders.
//
// msgpack-c knows the format. This file adds one rule: except in skip(), the reader accepts a value
// only in the form that the writer gives it, which is the shortest. So equal values have equal
// bytes, and members can compare hashes of bytes. The reader works in place, and builds no tree by
// the lengths that a sender claims. After the first error, all further calls fail.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/wire/transport.hpp"

namespace memberd::wire {

// True for valid UTF-8 without control characters (below 0x20, and 0x7f). Names, zones and tags
// must be like this. Empty text is allowed.
bool is_plain_text(std::string_view text);
// Converts a program's output to such text: no colours, one line, at most `max_bytes`.
std::string plain_text(std::string_view text, std::size_t max_bytes);

// The deepest nesting that the reader accepts when it skips an unknown value.
inline constexpr int kDepthMax = 8;

class Reader {
  public:
    explicit Reader(Bytes bytes) : bytes_(bytes) {}

    // After an error, these return zero or empty values. So it is enough to check ok() at the end.
    std::uint64_t unsigned_integer(std::uint64_t max);
    bool boolean();
    // Text of at most max_bytes that is_plain_text() accepts.
    std::string_view text(std::size_t max_bytes);
    Bytes binary(std::size_t max_bytes);
    std::uint32_t array(std::uint32_t max_count);
    // If the next value is nil, skips it and returns true. Else returns false.
    bool nil();
    // Skips one value of any type and form, and returns its bytes. Fails if it is nested deeper
    // than kDepthMax. O(bytes).
    Bytes skip();

    void fail() { ok_ = false; }

    [[nodiscard]] bool ok() const { return ok_; }

    [[nodiscard]] bool at_end() const { return position_ == bytes_.size(); }

    [[nodiscard]] std::size_t position() const { return position_; }

    // The bytes that were read since the position `start`.
    [[nodiscard]] Bytes since(std::size_t start) const {
        return bytes_.subspan(start, position_ - start);
    }

  private:
    enum class Type : std::uint8_t;
    struct FirstValue;

    // Reads a value of this type, and returns its number, length or count. If the next value has
    // another type or form, or exceeds `max`, reads nothing.
    template <Type type>
    std::optional<std::uint64_t> pop(std::uint64_t max);
    // The same, but any other value is an error, and gives 0.
    template <Type type>
    std::uint64_t require(std::uint64_t max);

    Bytes bytes_;
    std::size_t position_ = 0;
    bool ok_ = true;
};

// Appends values in the form that the reader accepts.
class Writer {
  public:
    explicit Writer(std::vector<std::uint8_t>& buffer) : buffer_(buffer) {}

    void unsigned_integer(std::uint64_t value);
    void boolean(bool value);
    void text(std::string_view value);
    void binary(Bytes value);
    void array(std::size_t count);
    // Maps and floating-point numbers occur only in the local API, never between members.
    void map(std::size_t count);
    void real(double value);
    void nil();
    // Appends values that are encoded already.
    void raw(Bytes bytes);

  private:
    std::vector<std::uint8_t>& buffer_;
};

}  // namespace memberd::wire
