#include "gossip/wire/msgpack.hpp"

#include <algorithm>
#include <bit>

#include <msgpack.hpp>

#include "gossip/members/utf8.hpp"

namespace memberd::wire {
namespace {

constexpr std::uint8_t kFloat32 = 0xca;
constexpr std::uint8_t kFloat64 = 0xcb;

// The byte length of the first character; 0 if it is a control character or invalid UTF-8.
std::size_t plain_length(std::string_view text) {
    const auto first = static_cast<std::uint8_t>(text.front());
    return first < 0x20 || first == 0x7f ? 0 : utf8_length(text);
}

}  // namespace

bool is_plain_text(std::string_view text) {
    while (!text.empty()) {
        const std::size_t length = plain_length(text);
        if (length == 0) {
            return false;
        }
        text.remove_prefix(length);
    }
    return true;
}

std::string plain_text(std::string_view text, std::size_t max_bytes) {
    std::string plain;
    while (!text.empty()) {
        if (text.starts_with("\x1b[")) {  // a colour, such as ESC[31m
            text.remove_prefix(std::min(text.size(), text.find_first_not_of("0123456789;", 2)));
            text.remove_prefix(std::min<std::size_t>(text.size(), 1));
            continue;
        }
        const std::size_t length = plain_length(text);
        const bool is_byte = length == 0 && static_cast<std::uint8_t>(text.front()) >= 0x80;
        const std::string_view shown = length > 0 ? text.substr(0, length) : is_byte ? "?" : " ";
        if (plain.size() + shown.size() > max_bytes) {
            break;
        }
        plain += shown;
        text.remove_prefix(std::max<std::size_t>(length, 1));
    }
    plain.erase(plain.find_last_not_of(' ') + 1);
    return plain;
}

enum class Reader::Type : std::uint8_t {
    Other,
    Nil,
    Boolean,
    Unsigned,
    Text,
    Binary,
    Array
};

// Stops the parser at the first value, or at the header of an array or a map.
struct Reader::FirstValue : msgpack::null_visitor {
    Type type = Type::Other;
    std::uint64_t number = 0;  // the value, the length or the count

    bool stop_at(Type found, std::uint64_t value) {
        type = found;
        number = value;
        return false;
    }

    bool visit_nil() { return stop_at(Type::Nil, 0); }

    bool visit_boolean(bool value) { return stop_at(Type::Boolean, value ? 1 : 0); }

    bool visit_positive_integer(std::uint64_t value) { return stop_at(Type::Unsigned, value); }

    bool visit_str(const char*, std::uint32_t size) { return stop_at(Type::Text, size); }

    bool visit_bin(const char*, std::uint32_t size) { return stop_at(Type::Binary, size); }

    bool start_array(std::uint32_t count) { return stop_at(Type::Array, count); }

    bool start_map(std::uint32_t) { return stop_at(Type::Other, 0); }
};

namespace {

// Receives the header that the packer writes for a value. Its first byte names the form.
struct ShortestHeader {
    std::uint8_t first = 0;
    std::size_t size = 0;

    void write(const char* bytes, std::size_t count) {
        first = static_cast<std::uint8_t>(*bytes);
        size = count;
    }
};

// The parser allocates a few bytes for each level that it enters.
struct DepthLimit : msgpack::null_visitor {
    std::size_t count_max = 0;  // Each value takes a byte or more.
    int depth = 0;

    bool start_array(std::uint32_t count) {
        return (++depth <= kDepthMax || count == 0) && count <= count_max;
    }

    bool start_map(std::uint32_t count) { return start_array(count); }

    bool end_array() { return --depth >= 0; }

    bool end_map() { return end_array(); }
};

}  // namespace

template <Reader::Type type>
std::optional<std::uint64_t> Reader::pop(std::uint64_t max) {
    const Bytes rest = bytes_.subspan(position_);
    FirstValue value;
    msgpack::parse(reinterpret_cast<const char*>(rest.data()), rest.size(), value);
    const auto size = static_cast<std::uint32_t>(value.number);
    ShortestHeader header;
    msgpack::packer<ShortestHeader> packer(header);
    type == Type::Unsigned ? packer.pack_uint64(value.number)
    : type == Type::Text   ? packer.pack_str(size)
    : type == Type::Binary ? packer.pack_bin(size)
    : type == Type::Array  ? packer.pack_array(size)
    : type == Type::Nil    ? packer.pack_nil()
                           : packer.pack(size != 0);
    if (!ok_ || value.type != type || value.number > max || rest.front() != header.first) {
        return std::nullopt;
    }
    position_ += header.size + (type == Type::Text || type == Type::Binary ? size : 0);
    return value.number;
}

template <Reader::Type type>
std::uint64_t Reader::require(std::uint64_t max) {
    const std::optional<std::uint64_t> number = pop<type>(max);
    ok_ = number.has_value();
    return number.value_or(0);
}

std::uint64_t Reader::unsigned_integer(std::uint64_t max) {
    return require<Type::Unsigned>(max);
}

bool Reader::boolean() {
    return require<Type::Boolean>(1) != 0;
}

std::string_view Reader::text(std::size_t max_bytes) {
    const std::size_t size = require<Type::Text>(max_bytes);
    const Bytes bytes = since(position_ - size);
    const std::string_view text(reinterpret_cast<const char*>(bytes.data()), bytes.size());
    ok_ = ok_ && is_plain_text(text);
    return ok_ ? text : std::string_view{};
}

Bytes Reader::binary(std::size_t max_bytes) {
    const std::size_t size = require<Type::Binary>(max_bytes);
    return since(position_ - size);
}

std::uint32_t Reader::array(std::uint32_t max_count) {
    return static_cast<std::uint32_t>(require<Type::Array>(max_count));
}

bool Reader::nil() {
    return pop<Type::Nil>(0).has_value();
}

Bytes Reader::skip() {
    const std::size_t start = position_;
    DepthLimit limit{{}, bytes_.size() - position_};
    ok_ = ok_ && msgpack::parse(reinterpret_cast<const char*>(bytes_.data()), bytes_.size(),
                                position_, limit);
    return ok_ ? since(start) : Bytes{};
}

namespace {

// The output of msgpack's packer.
class Sink {
  public:
    explicit Sink(std::vector<std::uint8_t>& buffer) : buffer_(buffer) {}

    void write(const char* data, std::size_t bytes) {
        const auto* first = reinterpret_cast<const std::uint8_t*>(data);
        buffer_.insert(buffer_.end(), first, first + bytes);
    }

  private:
    std::vector<std::uint8_t>& buffer_;
};

using Packer = msgpack::packer<Sink>;

}  // namespace

void Writer::unsigned_integer(std::uint64_t value) {
    Sink sink(buffer_);
    Packer(sink).pack_uint64(value);
}

void Writer::boolean(bool value) {
    Sink sink(buffer_);
    if (value) {
        Packer(sink).pack_true();
    } else {
        Packer(sink).pack_false();
    }
}

void Writer::text(std::string_view value) {
    Sink sink(buffer_);
    const auto bytes = static_cast<std::uint32_t>(value.size());
    Packer(sink).pack_str(bytes).pack_str_body(value.data(), bytes);
}

void Writer::binary(Bytes value) {
    Sink sink(buffer_);
    Packer(sink).pack_bin(static_cast<std::uint32_t>(value.size()));
    raw(value);
}

void Writer::array(std::size_t count) {
    Sink sink(buffer_);
    Packer(sink).pack_array(static_cast<std::uint32_t>(count));
}

void Writer::map(std::size_t count) {
    Sink sink(buffer_);
    Packer(sink).pack_map(static_cast<std::uint32_t>(count));
}

// This encodes the number itself, because some versions of msgpack-c write 1.0 as an integer.
void Writer::real(double value) {
    const auto narrow = static_cast<float>(value);
    const auto wide_bits = std::bit_cast<std::uint64_t>(value);
    const bool is_narrow = std::bit_cast<std::uint64_t>(static_cast<double>(narrow)) == wide_bits;
    const std::uint64_t bits = is_narrow ? std::bit_cast<std::uint32_t>(narrow) : wide_bits;
    buffer_.push_back(is_narrow ? kFloat32 : kFloat64);
    for (int shift = is_narrow ? 24 : 56; shift >= 0; shift -= 8) {
        buffer_.push_back(static_cast<std::uint8_t>(bits >> shift));
    }
}

void Writer::nil() {
    Sink sink(buffer_);
    Packer(sink).pack_nil();
}

void Writer::raw(Bytes bytes) {
    buffer_.insert(buffer_.end(), bytes.begin(), bytes.end());
}

}  // namespace memberd::wire
