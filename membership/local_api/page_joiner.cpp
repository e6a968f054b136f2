#include "membership/local_api/page_joiner.hpp"

#include <algorithm>
#include <utility>

#include "membership/local_api/page_writer.hpp"

namespace memberd::local {
namespace {

constexpr std::uint8_t kArray32 = 0xdd;
constexpr std::uint8_t kMap32 = 0xdf;

}  // namespace

std::optional<ReplyStatus> read_reply_head(std::uint64_t request_id, ValueReader& reader) {
    const auto is_next = [&reader](std::uint64_t number) {
        const Document value = reader.value();
        return value.is_number_unsigned() && value.get<std::uint64_t>() == number;
    };
    if (!reader.is_array() || reader.enter() < 4 || !is_next(kApiVersion) || !is_next(request_id)) {
        return std::nullopt;
    }
    const Document status = reader.value();
    for (const ReplyStatus known : {ReplyStatus::Ok, ReplyStatus::More, ReplyStatus::Error}) {
        if (status.is_string() && status.get_ref<const std::string&>() == to_string(known)) {
            return known;
        }
    }
    return std::nullopt;
}

void PageJoiner::Part::extend(ValueReader& reader) {
    const bool is_array = reader.is_array();
    if (!is_array || !count) {
        pieces.clear();
    }
    const std::uint64_t value_count = is_array ? reader.enter() : 1;
    const MessageView values = reader.skip(value_count);
    pieces.emplace_back(values.begin(), values.end());
    count = is_array ? std::optional(count.value_or(0) + value_count) : std::nullopt;
}

void PageJoiner::Part::write(MessageBytes& bytes) const {
    if (count) {
        append_header(bytes, kArray32, *count, 4);
    }
    std::size_t size = bytes.size();
    for (const MessageBytes& piece : pieces) {
        size += piece.size();
    }
    bytes.reserve(size);
    for (const MessageBytes& piece : pieces) {
        bytes.insert(bytes.end(), piece.begin(), piece.end());
    }
}

PageJoiner::Part& PageJoiner::part(std::string_view key) {
    const auto found =
        std::ranges::find_if(parts_, [key](const Part& each) { return each.key == key; });
    return found != parts_.end() ? *found : parts_.emplace_back(Part{std::string(key)});
}

std::optional<ReplyStatus> PageJoiner::add(std::uint64_t request_id, MessageView message) {
    ValueReader reader(message);
    const auto status = is_acceptable(message) ? read_reply_head(request_id, reader) : std::nullopt;
    if (!status) {
        return std::nullopt;
    }
    if (is_map_ != reader.is_map() || status == ReplyStatus::Error) {
        parts_.clear();
    }
    is_map_ = reader.is_map();
    for (std::uint64_t left = is_map_ ? reader.enter() : 1; left > 0; --left) {
        part(is_map_ ? reader.text() : "").extend(reader);
    }
    return status;
}

// A value that exceeds a page arrives as pieces of JSON text, so it has to be converted.
void PageJoiner::restore_large_values() {
    const auto found =
        std::ranges::find_if(parts_, [](const Part& each) { return each.key == kWholeKey; });
    if (found == parts_.end()) {
        return;
    }
    MessageBytes pieces;
    found->write(pieces);
    parts_.erase(found);
    Document values;
    values[kWholeKey] = tree_of_acceptable(pieces);
    restore_whole_values(values);
    for (const auto& [key, value] : values.items()) {
        part(key) = {key, {Document::to_msgpack(value)}};
    }
}

MessageBytes PageJoiner::finish() {
    restore_large_values();
    MessageBytes bytes;
    if (is_map_) {
        append_header(bytes, kMap32, parts_.size(), 4);
    }
    for (const Part& each : std::exchange(parts_, {})) {
        if (is_map_) {
            Document::to_msgpack(each.key, bytes);
        }
        each.write(bytes);
    }
    return bytes;
}

}  // namespace memberd::local
