#include "membership/local_api/msgpack_tree.hpp"

#include <cstdint>
#include <functional>
#include <numeric>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "gossip/members/utf8.hpp"

namespace memberd::local {
namespace {

// A SAX handler that refuses what LOCAL_API.md section 1 doesn't allow.
struct SaxCheck {
    // Each value takes a byte or more. So counts that add up to more than the message's size are
    // refused before any memory is reserved for them.
    std::size_t values_left = 0;
    std::size_t levels_left = kDepthMax;
    std::size_t map_entries_max = kMapEntriesMax;

    bool null() { return true; }

    bool boolean(bool) { return true; }

    bool number_integer(std::int64_t) { return true; }

    bool number_unsigned(std::uint64_t) { return true; }

    bool number_float(double, const std::string&) { return true; }

    // The JSON library would throw when it prints invalid UTF-8.
    bool string(const std::string& text) {
        return is_utf8({reinterpret_cast<const std::uint8_t*>(text.data()), text.size()});
    }

    bool key(const std::string& text) { return string(text); }

    bool binary(const Document::binary_t&) { return false; }

    bool start_array(std::size_t count) {
        const bool fits = count <= values_left && levels_left > 0;
        values_left -= count;
        --levels_left;
        return fits;
    }

    bool start_object(std::size_t count) { return count <= map_entries_max && start_array(count); }

    bool end_array() { return ++levels_left > 0; }

    bool end_object() { return end_array(); }

    bool parse_error(std::size_t, const std::string&, const Document::exception&) { return false; }
};

// Builds the document as well.
class SaxTree : public SaxCheck {
  public:
    // The root must outlive this object.
    SaxTree(const SaxCheck& limits, Document& root) : SaxCheck(limits), slot_(&root) {}

    bool null() { return put(nullptr); }

    bool boolean(bool value) { return put(value); }

    bool number_integer(std::int64_t value) {
        return value < 0 ? put(value) : put(static_cast<std::uint64_t>(value));
    }

    bool number_unsigned(std::uint64_t value) { return put(value); }

    bool number_float(double value, const std::string&) { return put(value); }

    bool string(std::string& text) { return SaxCheck::string(text) && put(std::move(text)); }

    bool key(const std::string& text) {
        slot_ = &(*open_.back())[text];
        return SaxCheck::key(text);
    }

    bool start_array(std::size_t count) {
        return SaxCheck::start_array(count) && enter<Document::array_t>(count);
    }

    bool start_object(std::size_t count) {
        return SaxCheck::start_object(count) && enter<Document::object_t>(count);
    }

    bool end_array() {
        open_.pop_back();
        return SaxCheck::end_array();
    }

    bool end_object() { return end_array(); }

  private:
    bool put(Document value) {
        if (!open_.empty() && open_.back()->is_array()) {
            slot_ = &open_.back()->emplace_back();
        }
        *slot_ = std::move(value);
        return true;
    }

    template <typename Container>
    bool enter(std::size_t count) {
        put(Container());
        open_.emplace_back(slot_)->template get_ref<Container&>().reserve(count);
        return true;
    }

    std::vector<Document*> open_;  // the arrays and maps around the next value
    Document* slot_;
};

template <typename Handler>
bool parse_msgpack(MessageView bytes, Handler handler) {
    return Document::sax_parse(bytes.data(), bytes.data() + bytes.size(), &handler,
                               Document::input_format_t::msgpack);
}

}  // namespace

bool is_utf8(MessageView text) {
    if (std::accumulate(text.begin(), text.end(), 0U, std::bit_or<>()) < 0x80) {
        return true;  // Most text is ASCII, and this loop has no branch for each byte.
    }
    std::string_view rest(reinterpret_cast<const char*>(text.data()), text.size());
    while (!rest.empty()) {
        const std::size_t length = utf8_length(rest);
        if (length == 0) {
            return false;
        }
        rest.remove_prefix(length);
    }
    return true;
}

bool is_acceptable(MessageView bytes) {
    return bytes.size() <= kMessageBytesMax && parse_msgpack(bytes, SaxCheck{bytes.size()});
}

std::optional<Document> tree_if_acceptable(MessageView bytes) {
    std::optional<Document> tree(std::in_place);
    if (bytes.size() > kMessageBytesMax || !parse_msgpack(bytes, SaxTree({bytes.size()}, *tree))) {
        tree.reset();
    }
    return tree;
}

Document tree_of_acceptable(MessageView bytes) {
    Document tree;
    parse_msgpack(bytes, SaxTree({bytes.size(), SIZE_MAX, SIZE_MAX}, tree));
    return tree;
}

}  // namespace memberd::local
