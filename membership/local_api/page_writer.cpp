#include "membership/local_api/page_writer.hpp"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>

#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/print_json.hpp"

namespace memberd::local {
namespace {

// Upper limits: for the array header, version, request id and status of a reply, with the header of
// its map; and for the header of an array.
constexpr std::size_t kPageHeadBytes = 32;
constexpr std::size_t kArrayHeadBytes = 5;
// Each page repeats a value up to this size. A larger one is only in the first.
constexpr std::size_t kRepeatedBytesMax = std::size_t{16} * 1024;
constexpr std::size_t kPieceBytes = std::size_t{32} * 1024;
// A value above this size travels in pieces if the first page has no room for all values.
constexpr std::size_t kLargeValueBytes = kMessageBytesMax / 3;

void append_bytes(MessageBytes& bytes, MessageView more) {
    bytes.insert(bytes.end(), more.begin(), more.end());
}

void add_whole_value(const std::string& key, const Document& value, Document& pieces) {
    const std::string text = ascii_json(value);
    for (std::size_t at = 0; at < text.size(); at += kPieceBytes) {
        pieces.push_back(
            Document::array({key, text.substr(at, kPieceBytes), at + kPieceBytes >= text.size()}));
    }
}

}  // namespace

MessageBytes readable_bytes(const Document& value) {
    MessageBytes bytes = Document::to_msgpack(value);
    if (bytes.size() > kMessageBytesMax || is_acceptable(bytes)) {
        return bytes;  // The caller splits a value that is too large.
    }
    return Document::to_msgpack(parse_json(compact_json(value)));
}

void append_header(MessageBytes& bytes, std::uint8_t type, std::size_t count, int count_bytes) {
    bytes.push_back(type);
    for (int shift = 8 * (count_bytes - 1); shift >= 0; shift -= 8) {
        bytes.push_back(static_cast<std::uint8_t>(count >> shift & 0xff));
    }
}

PageWriter::PageWriter(std::uint64_t request_id,
                       const Document& document,
                       std::string_view array_key)
    : request_id_(request_id),
      is_map_(document.is_object()) {
    std::vector<std::pair<std::size_t, const Document*>> arrays;
    const auto add_field = [&](std::string_view key, const Document& value) {
        if (value.is_array()) {
            arrays.emplace_back(fields_.size(), &value);
        }
        fields_.push_back({is_map_ ? Document::to_msgpack(key) : MessageBytes(),
                           value.is_array() ? MessageBytes() : readable_bytes(value),
                           value.is_array()});
        fields_.back().is_repeated =
            !value.is_array() && fields_.back().value.size() <= kRepeatedBytesMax;
    };
    std::vector<std::string> keys;  // of `fields_`
    for (auto item = document.begin(); is_map_ && item != document.end(); ++item) {
        if (item.key() != array_key) {
            add_field(keys.emplace_back(item.key()), *item);
        }
    }
    // The last two fields, which are still missing, need little room in the first page.
    constexpr std::size_t kReserveBytes = 128;
    Document pieces = Document::array();
    for (std::size_t i = keys.size(); i-- > 0 && page_bytes() + kReserveBytes > kMessageBytesMax;) {
        if (fields_[i].value.size() > kLargeValueBytes) {
            fields_[i].value = Document::to_msgpack(Document());
            add_whole_value(keys[i], document[keys[i]], pieces);
        }
    }
    if (!pieces.empty()) {
        add_field(kWholeKey, pieces);
    }
    if (!is_map_ || !array_key.empty()) {
        add_field(array_key, is_map_ ? document.at(std::string(array_key)) : document);
    }
    is_too_large_ = page_bytes() > kMessageBytesMax || fields_.size() > kMapEntriesMax;
    for (const auto& [field, elements] : arrays) {
        for (const Document& element : *elements) {
            append_to(field, readable_bytes(element));
        }
    }
}

void PageWriter::add(const Document& element) {
    encoded_.clear();
    Document::to_msgpack(element, encoded_);
    add_encoded(encoded_);
}

void PageWriter::add_encoded(MessageView element) {
    append_to(fields_.size() - 1, element);
}

void PageWriter::append_to(std::size_t field, MessageView element) {
    if (!is_too_large_ && page_bytes() + element.size() > kMessageBytesMax) {
        end_page(ReplyStatus::More);
        is_too_large_ = page_bytes() + element.size() > kMessageBytesMax;
    }
    if (!is_too_large_) {
        append_bytes(fields_[field].value, element);
        ++fields_[field].count;
    }
}

std::size_t PageWriter::page_bytes() const {
    std::size_t bytes = kPageHeadBytes;
    for (const Field& field : fields_) {
        bytes += field.key.size() + field.value.size() + (field.is_array ? kArrayHeadBytes : 0);
    }
    return bytes;
}

void PageWriter::end_page(ReplyStatus status) {
    const auto is_sent = [](const Field& field) { return field.is_array || !field.value.empty(); };
    MessageBytes page = encode(Reply{request_id_, status, {}});
    page.pop_back();  // the nil, which stands for the payload
    page.reserve(page_bytes());
    if (is_map_) {
        const auto count = static_cast<std::size_t>(std::ranges::count_if(fields_, is_sent));
        if (count < 16) {
            page.push_back(static_cast<std::uint8_t>(0x80 | count));
        } else {
            append_header(page, 0xde, count, 2);
        }
    }
    for (Field& field : fields_) {
        if (is_sent(field)) {
            append_bytes(page, field.key);
        }
        if (field.is_array) {
            append_header(page, 0xdd, std::exchange(field.count, 0), 4);
        }
        append_bytes(page, field.value);
        if (!field.is_repeated) {
            field.value.clear();
        }
    }
    pages_.push_back(std::move(page));
}

std::vector<MessageBytes> PageWriter::finish() {
    if (is_too_large_) {
        return {encode(Reply{request_id_, ReplyStatus::Error,
                             error_payload("limit", "a part of the answer is too large to send")})};
    }
    end_page(ReplyStatus::Ok);
    return std::move(pages_);
}

void restore_whole_values(Document& whole) {
    const auto is_piece = [](const Document& piece) {
        return piece.is_array() && piece.size() >= 3 && piece[0].is_string() &&
               piece[1].is_string() && piece[2].is_boolean();
    };
    const auto found = whole.find(kWholeKey);
    if (found == whole.end() || !found->is_array() || !std::ranges::all_of(*found, is_piece) ||
        (!found->empty() && found->back()[2] == false)) {
        return;
    }
    const Document pieces = std::move(*found);
    whole.erase(found);
    std::string text;
    for (const Document& piece : pieces) {
        text += piece[1].get_ref<const std::string&>();
        if (piece[2] == true) {
            if (Document value = parse_json(std::exchange(text, {})); !value.is_discarded()) {
                whole[piece[0].get<std::string>()] = std::move(value);
            }
        }
    }
}

}  // namespace memberd::local
